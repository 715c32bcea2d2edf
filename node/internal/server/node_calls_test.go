package server_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/httpapi/openapitest"
)

// request makes an HTTP request. The headers are given as pairs of name and value.
func (n *node) request(method, path, body string, headers ...string) (status int, answer []byte) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.Addresses.HTTP+path, strings.NewReader(body))
	testkit.NoError(n.t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := n.web.RoundTrip(req)
	testkit.NoError(n.t, err)
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	testkit.NoError(n.t, err)
	openapitest.Check(n.t, req, resp.StatusCode, resp.Header, answer)
	return resp.StatusCode, answer
}

// http makes a request, and reads the answer into out when that is not nil.
func (n *node) http(method, path, body string, out any, headers ...string) int {
	n.t.Helper()
	status, answer := n.request(method, path, body, headers...)
	n.decode(method+" "+path, answer, out)
	return status
}

func (n *node) decode(request string, answer []byte, out any) {
	n.t.Helper()
	if out != nil {
		if err := json.Unmarshal(answer, out); err != nil {
			n.t.Fatalf("%s: %v: %s", request, err, answer)
		}
	}
}

// resend makes a request, and repeats it as the error advises while the partition has no leader or slows senders down.
// Leaders also move in a healthy cluster, for some seconds after a node has joined.
func (n *node) resend(method, path, body string, out any, headers ...string) (status int) {
	n.t.Helper()
	var answer []byte
	await(n.t, "an answer to "+path, func() bool {
		status, answer = n.request(method, path, body, headers...)
		return status != http.StatusServiceUnavailable && !strings.Contains(string(answer), "publishing is slowed down")
	})
	n.decode(method+" "+path, answer, out)
	return status
}

// must sends a request such as "GET /v1/keys", and retries it if necessary. The test fails unless the request succeeds.
func (n *node) must(request, body string, out any, headers ...string) {
	n.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	var answer json.RawMessage
	if status := n.resend(method, path, body, &answer, headers...); status/100 != 2 {
		n.t.Fatalf("%s: status %d: %s", request, status, answer)
	}
	n.decode(request, answer, out)
}

func (n *node) metrics() string {
	n.t.Helper()
	_, page := n.request("GET", "/metrics", "")
	return string(page)
}

// metric returns the value of a series, or "" if the node has none of that name.
func (n *node) metric(series string) string {
	n.t.Helper()
	_, rest, _ := strings.Cut(n.metrics(), "\n"+series+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// dial returns a Go client for the given addresses. The client is closed when the test ends.
func dial(t testing.TB, addresses string, options ...client.Option) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), addresses, options...)
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// openWork opens a work stream with a credit of 1, and waits for the first response.
func (n *node) openWork(group string) waystationv1.Waystation_WorkClient {
	n.t.Helper()
	n.ensureGroup(group)
	return keyHolder{t: n.t, n: n}.openWorkFor(group)
}

// done returns a settlement that reports the delivery as done.
func done(d *waystationv1.Delivery) *waystationv1.Settlement {
	return &waystationv1.Settlement{
		RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DONE,
	}
}

func (n *node) read(path string, out any) (status int) {
	n.t.Helper()
	return n.resend("GET", path, "", out)
}

type errorResponse struct {
	Error struct {
		Code    string `json:"code"`
		Field   string `json:"field"`
		Message string `json:"message"`
	} `json:"error"`
}

type receipt struct {
	Sequence  string `json:"sequence"`
	Duplicate bool   `json:"duplicate"`
	Differs   bool   `json:"content_differs"`
}

// publish sends content over HTTP and requires a receipt. While the partition has no leader, or
// loses it before the answer, it retries as the error advises, with the same id. It generates an id
// if headers have none.
func (n *node) publish(repo, content string, headers ...string) receipt {
	n.t.Helper()
	const packetID = "Waystation-Packet-Id"
	own := !slices.Contains(headers, packetID)
	if own {
		headers = append(headers, packetID, rand.Text())
	}
	var r receipt
	n.must("POST /v1/repos/"+repo+"/packets", content, &r, headers...)
	if own {
		r.Duplicate = false // an earlier attempt had an unknown outcome
	}
	return r
}

type delivery struct {
	RepoID      string `json:"repo_id"`
	Sequence    string `json:"sequence"`
	Content     []byte `json:"content"`
	Attempt     int    `json:"attempt"`
	LeaseToken  string `json:"lease_token"`
	LeaseMs     int    `json:"lease_ms"`
	Redelivered bool   `json:"redelivered"`
}

// ensureGroup creates a group for all packets, unless it exists.
func (n *node) ensureGroup(group string) {
	n.t.Helper()
	if n.read("/v1/groups/"+group+"/settings", nil) == http.StatusNotFound {
		n.resend("POST", "/v1/groups", fmt.Sprintf(`{"name":%q}`, group), nil) // a concurrent or repeated request is refused
	}
}

// createAndPull pulls over gRPC. If the group is missing, it creates the group for all packets, and pulls again.
func (n *node) createAndPull(ctx context.Context, q *waystationv1.PullRequest) (*waystationv1.PullResponse, error) {
	list, err := n.rpc.Pull(ctx, q)
	if status.Code(err) != codes.NotFound {
		return list, err
	}
	_, err = n.rpc.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: q.GetGroup()})
	if err != nil && status.Code(err) != codes.InvalidArgument { // another worker may have been faster
		return nil, err
	}
	return n.rpc.Pull(ctx, q)
}

// pull pulls over HTTP. It creates a missing group.
func (n *node) pull(group, body string) []delivery {
	n.t.Helper()
	n.ensureGroup(group)
	var out struct {
		Deliveries []delivery `json:"deliveries"`
	}
	n.must("POST /v1/groups/"+group+"/pull", body, &out)
	return out.Deliveries
}

// take pulls until it has the given number of packets, possibly from several partitions. more holds
// additional fields for each request.
func (n *node) take(group string, want int, more string) (got []delivery) {
	n.t.Helper()
	await(n.t, fmt.Sprintf("%d packets for %s", want, group), func() bool {
		got = append(got, n.pull(group, fmt.Sprintf(`{"max":%d,"wait_ms":5000%s}`, want-len(got), more))...)
		return len(got) >= want
	})
	return got
}

// operate changes the cluster, and retries as the error advises while the lack of a leader prevents
// the change or hides its outcome.
func (n *node) operate(do func(context.Context) error) (err error) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	await(n.t, "a leader to change the cluster", func() bool {
		err = do(ctx)
		return status.Code(err) != codes.Unavailable
	})
	return err
}

func (d *delivery) settle(n *node, group, outcome string, out any) int {
	n.t.Helper()
	return n.resend("POST", "/v1/groups/"+group+"/settle", d.settlement(outcome), out)
}

// settlement returns the body of a request that settles d.
func (d *delivery) settlement(outcome string) string {
	return fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":%q}]}`, d.RepoID, d.Sequence, d.LeaseToken, outcome)
}

// failOne pulls a packet of a group, rejects it, and returns its number.
func (n *node) failOne(group string) uint64 {
	n.t.Helper()
	list, err := n.createAndPull(n.t.Context(), &waystationv1.PullRequest{Group: group, Max: 1, WaitMs: 30_000})
	if err != nil || len(list.GetDeliveries()) != 1 {
		n.t.Fatalf("pull: %v, %v", list, err)
	}
	d := list.GetDeliveries()[0]
	answer, err := n.rpc.Settle(n.t.Context(), &waystationv1.SettleRequest{Group: group, Settlements: []*waystationv1.Settlement{{
		RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DEAD,
	}}})
	if err != nil || answer.GetResults()[0].GetError() != nil {
		n.t.Fatalf("settle: %v, %v", answer, err)
	}
	return d.GetSequence()
}

// pullNow returns the packets that a group delivers without waiting.
func (n *node) pullNow(group string) []*waystationv1.Delivery {
	n.t.Helper()
	list, err := n.createAndPull(n.t.Context(), &waystationv1.PullRequest{Group: group, Max: 10})
	testkit.NoError(n.t, err)
	return list.GetDeliveries()
}
