package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
)

const (
	answerTokens  = 200
	bytesPerToken = 3 // an estimate that depends on the model; lower it if reviews use more tokens than their packets' cost
	probeTimeout  = 30 * time.Second
)

type reviewer struct {
	url, model, key, forge string
	modelJudge, forgeJudge *provider.Judge
}

// handler returns the worker's handler. If the model or the Git server is down, the handler pauses deliveries to all workers of the group.
func (r *reviewer) handler() client.Handler {
	r.modelJudge = &provider.Judge{HoldGroup: true, RefundUnreachable: true, Grace: provider.DefaultGrace, Probe: r.probe}
	r.forgeJudge = &provider.Judge{HoldGroup: true, Grace: provider.DefaultGrace}
	return r.review
}

func (r *reviewer) review(ctx context.Context, d *client.Delivery) error {
	d.SetCost(0) // until the model has accepted the request
	prompt, err := r.prompt(ctx, d)
	if err != nil {
		return err
	}
	var answer bytes.Buffer
	began := time.Now()
	tokens, failure := r.ask(ctx, d.Tenant, prompt, answerTokens, io.MultiWriter(&answer, d.Output()))
	if failure == nil || failure.Status == 0 && failure.Cause != provider.Unreachable {
		d.SetCost(cmp.Or(tokens, d.Cost)) // a broken stream reports no usage
	}
	d.SetResult(answer.Bytes())
	return r.modelJudge.Settle(ctx, d, began, failure)
}

// prompt builds a prompt that contains a diff. The diff covers this push and any older, unreviewed pushes that this push replaces.
// The packet's cost is the number of tokens that are reserved for the review, so the diff is truncated to fit that number.
func (r *reviewer) prompt(ctx context.Context, d *client.Delivery) (string, error) {
	base, head := cmp.Or(d.SupersededMetadata["before"], d.Metadata["before"]), d.Metadata["after"]
	question := fmt.Sprintf("Review the change to %s, branch %s, from %s to %s. Be brief.\n\n", d.RepoID, d.Metadata["branch"], base, head)
	room := (int64(d.Cost)-answerTokens)*bytesPerToken - int64(len(question))
	if base == "" || head == "" || room <= 0 {
		return "", client.Dead(errors.New("a push needs the metadata before and after, and a cost such as 1200"))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s/%s/compare/%s...%s.diff", r.forge, d.RepoID, base, head), nil)
	if err != nil {
		return "", client.Dead(err)
	}
	began := time.Now()
	diff, failure := fetch(req, room)
	if failure != nil {
		failure.Err = fmt.Errorf("get %s: %w", req.URL.Redacted(), failure.Err)
	}
	return question + string(diff), r.forgeJudge.Settle(ctx, d, began, failure)
}

// fetch sends a request to the Git server, and returns the response body. A body that exceeds the limit is truncated.
func fetch(req *http.Request, limit int64) ([]byte, *provider.Failure) {
	resp, failure := provider.Send(http.DefaultClient, req)
	if failure != nil {
		return nil, failure
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		if failure = provider.ReadError(resp, nil); resp.StatusCode == http.StatusNotFound {
			failure.Cause = provider.Unclear // a 404 can mean either a wrong server address or a missing commit
		}
		return nil, failure
	}
	diff, err := io.ReadAll(io.LimitReader(resp.Body, limit))
	if err != nil {
		return nil, &provider.Failure{Err: err}
	}
	return diff, nil
}

// probe reports whether the model answers a trivial prompt that is known to be valid.
// It names no tenant, so that one tenant's quota neither pays for the probe nor makes the model seem down for all.
func (r *reviewer) probe(ctx context.Context, _ *provider.Failure) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, failure := r.ask(ctx, "", "Say OK.", 16, io.Discard)
	return failure == nil
}

// ask copies the model's answer to w as it arrives, and returns the number of tokens that the provider has counted.
// The provider receives the tenant, if there is one, as the request's user.
func (r *reviewer) ask(ctx context.Context, tenant, prompt string, maxTokens int, w io.Writer) (uint32, *provider.Failure) {
	request := map[string]any{
		"model": r.model, "max_tokens": maxTokens, "messages": []map[string]string{{"role": "user", "content": prompt}},
		"stream": true, "stream_options": map[string]bool{"include_usage": true},
	}
	if tenant != "" {
		request["user"] = tenant
	}
	body, err := json.Marshal(request)
	if err != nil {
		return 0, &provider.Failure{Err: err, Cause: provider.Unreachable}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url+"/chat/completions", bytes.NewReader(body))
	if err != nil {
		return 0, &provider.Failure{Err: err, Cause: provider.Unreachable}
	}
	req.Header.Set("Content-Type", "application/json")
	if r.key != "" {
		req.Header.Set("Authorization", "Bearer "+r.key)
	}
	resp, failure := provider.Send(http.DefaultClient, req)
	if failure != nil {
		return 0, failure
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, provider.ReadError(resp, nil)
	}
	return readAnswer(resp, w)
}

func readAnswer(resp *http.Response, w io.Writer) (tokens uint32, failure *provider.Failure) {
	var err error
	answered := false
	failure = new(provider.Answer).Read(resp.Header, resp.Body, func(data []byte) {
		var chunk struct {
			Choices []struct{ Delta struct{ Content string } }
			Usage   struct {
				TotalTokens uint32 `json:"total_tokens"`
			}
		}
		if string(data) != provider.StreamEnd {
			err = cmp.Or(err, json.Unmarshal(data, &chunk))
		}
		for _, c := range chunk.Choices {
			fmt.Fprint(w, c.Delta.Content)
			answered = true
		}
		tokens = max(tokens, chunk.Usage.TotalTokens)
	})
	if !answered {
		err = errors.New("it is not a streamed chat completion: check -url")
	}
	if failure == nil && err != nil {
		failure = &provider.Failure{Err: fmt.Errorf("read answer: %w", err), Billed: answered}
	}
	return tokens, failure
}
