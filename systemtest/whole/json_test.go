package whole

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// jsonClient sends HTTP requests with JSON to random nodes, as a user of curl would.
type jsonClient struct {
	u       *randomUser
	rng     *rand.Rand
	http    *http.Client
	account account
	node    *machine // if not nil, it gets all requests
}

func (u *randomUser) newJSONClient(rng *rand.Rand) *jsonClient {
	return &jsonClient{u, rng, u.cluster.secrets.httpClient(u.cluster.net), u.team, nil}
}

// The method "as" returns a client that uses the given account.
func (w *jsonClient) as(a account) *jsonClient { return &jsonClient{w.u, w.rng, w.http, a, w.node} }

// The method "at" returns a client that uses only the given node.
func (w *jsonClient) at(m *machine) *jsonClient { return &jsonClient{w.u, w.rng, w.http, w.account, m} }

// nextNode returns the node for a request.
func (w *jsonClient) nextNode() *machine { return cmp.Or(w.node, pick(w.rng, w.u.cluster.machines...)) }

// jsonError is the error object of a failed request.
type jsonError struct {
	Code, Field, Message string
}

// open sends one request to a random node. The caller closes the response's body.
func (w *jsonClient) open(ctx context.Context, method, path string, body []byte, headers http.Header) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, w.nextNode().url(path), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, headers)
	w.account.sign(req)
	return w.http.Do(req)
}

// try sends one request. An error means that there was no response, or that the request should be
// retried.
func (w *jsonClient) try(ctx context.Context, method, path string, body []byte, headers http.Header, out any) (status int, err error) {
	resp, err := w.open(ctx, method, path, body, headers)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusTooManyRequests {
		return 0, fmt.Errorf("%s: %.300s", resp.Status, text)
	}
	if resp.StatusCode >= 300 {
		var f struct{ Error jsonError }
		// SQS has its own form of errors. They are expected only at a limit, or from a node whose disk is full.
		mayRefuse := path == "/" && (bytes.Contains(text, []byte("#RequestThrottled")) || w.node != nil && w.node.free.Load() != nil && bytes.Contains(text, []byte(`"__type"`)))
		if !mayRefuse && (json.Unmarshal(text, &f) != nil || f.Error.Code == "" || f.Error.Message == "") {
			w.u.violate("%s %s: %s without an error: %.300s", method, path, resp.Status, text)
		}
		return resp.StatusCode, nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		w.u.violate("%s %s: %v: %.300s", method, path, err, text)
	}
	return resp.StatusCode, nil
}

// request retries a request until it is answered. Any status other than 200 and the given ones is a
// violation.
func (w *jsonClient) request(method, path string, body any, out any, statuses ...int) (status int) {
	b, err := json.Marshal(acceptingLoss(method, path, body))
	if err != nil {
		panic(err)
	}
	if body == nil {
		b = nil
	}
	what := fmt.Sprintf("%s %s %.200s", method, path, b)
	_ = w.u.withTimeout(what, func(ctx context.Context) (err error) {
		for {
			limited, cancel := context.WithTimeout(ctx, callTimeout/3)
			status, err = w.try(limited, method, path, b, http.Header{"Content-Type": {"application/json"}}, out)
			cancel()
			if err == nil || ctx.Err() != nil {
				return err
			}
			sleep(time.Duration(w.rng.IntN(1000)+1) * time.Millisecond)
		}
	})
	for _, s := range append(statuses, 0, http.StatusOK) {
		if s == status {
			return status
		}
	}
	w.u.violate("%s: status %d", what, status)
	return status
}

type jsonReceipt struct {
	Sequence  uint64 `json:",string"`
	Duplicate bool
	Differs   bool `json:"content_differs"`
}

// httpPublishLoop publishes packets with ids over HTTP. It resends all unanswered packets, and some
// answered ones.
func (u *randomUser) httpPublishLoop(rng *rand.Rand) {
	w := u.newJSONClient(rng)
	for u.pause(rng, 5*time.Second) {
		p := u.randomPacket(rng, pick(rng, u.repos...))
		p.send.PacketID, p.send.Metadata = p.key, lowerCased(p.send.Metadata)
		u.ledger.recordSend(p, "")
		w.post(p, p.send.Content, false)
		if chance(rng, 5) {
			w.post(p, p.send.Content, false)
		}
		if chance(rng, 10) {
			w.post(p, append([]byte("other"), p.send.Content...), true)
		}
	}
}

// post sends a packet until it is answered.
func (w *jsonClient) post(p *sentPacket, content []byte, differs bool) {
	s := &p.send
	h, want := headersOf(s), http.StatusOK
	if differs && chance(w.rng, 2) {
		h.Set("Waystation-First-Wins", "true")
	} else if differs {
		want = http.StatusConflict
	}
	var r jsonReceipt
	_ = w.u.withTimeout("post "+p.key, func(ctx context.Context) error {
		for {
			limited, cancel := context.WithTimeout(ctx, time.Minute)
			status, err := w.try(limited, "POST", "/v1/repos/"+s.RepoID+"/packets", content, h, &r)
			cancel()
			if err == nil && status != want {
				w.u.violate("%s: status %d", p, status)
			}
			if err == nil || ctx.Err() != nil {
				return err
			}
			sleep(time.Duration(w.rng.IntN(1000)+1) * time.Millisecond)
		}
	})
	if r.Sequence > 0 {
		w.u.ledger.recordReceipt(p, client.Receipt{Sequence: r.Sequence})
		if r.Differs != differs {
			w.u.violate("%s: content_differs is %v", p, r.Differs)
		}
	}
}

// headersOf returns the HTTP headers that carry a packet's fields when the request's body is the raw content.
func headersOf(s *client.Packet) http.Header {
	h := http.Header{"Waystation-Priority": {s.Priority.String()}, "Content-Type": {"text/plain"}}
	for name, value := range map[string]any{
		"Packet-Id": s.PacketID, "Kind": s.Kind, "Time-To-Live": s.TimeToLive, "Deliver-After": s.DeliverAfter,
		"Cost": s.Cost, "Unordered": s.Unordered, "Id-By-Content": s.IDByContent, "First-Wins": s.FirstWins,
	} {
		if !reflect.ValueOf(value).IsZero() {
			h.Set("Waystation-"+name, fmt.Sprint(value))
		}
	}
	for name, value := range s.Metadata {
		h.Set("Waystation-Meta-"+name, value)
	}
	return h
}

// lowerCased converts the metadata names to lower case, as the node does when they are sent in HTTP headers.
func lowerCased(metadata map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range metadata {
		out[strings.ToLower(name)] = value
	}
	return out
}

var mayDestroy = regexp.MustCompile(`^/v1/(groups|namespaces|limits)/[^/]+(/seek)?$`)

// acceptingLoss adds a yes to a change of settings or a seek, because the ledgers expect its effects.
func acceptingLoss(method, path string, body any) any {
	fields, ok := body.(map[string]any)
	if !ok || method != "POST" || !mayDestroy.MatchString(path) {
		return body
	}
	accepting := map[string]any{"accept_loss": true}
	maps.Copy(accepting, fields)
	return accepting
}
