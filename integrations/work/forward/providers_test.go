package forward

import (
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
)

func says(err error, text string) bool { return strings.Contains(fmt.Sprint(err), text) }

func TestOnlyACompleteStreamIsAResult(t *testing.T) {
	for _, responses := range []map[string]fakemodel.Response{fakemodel.Complete, fakemodel.FailedStreams} {
		for name, r := range responses {
			url := service(t, r.ServeHTTP)
			for _, live := range []bool{false, true} {
				var next string
				f := forwarder(t, url, func(c *Config) {
					c.Fallback, c.StreamOutput = url, live
					c.Next = func(_ *client.Delivery, body []byte) error { next = string(body); return nil }
				})
				for _, h := range []client.Handler{f.Handler(), f.Fallback} {
					d, want := delivery(), r.Body
					if r.Reason != "" {
						want = ""
					}
					if err := h(within(t), d); IsServiceDown(err) != (want == "") || !says(err, r.Reason) || string(d.Result()) != want || next != want {
						t.Errorf("%s: %v, result %q, next %q", name, err, d.Result(), next)
					}
				}
			}
		}
	}
}

func TestLateAndCompressedErrorsAreFound(t *testing.T) {
	late := fakemodel.FailedStreams["vLLM"]
	late.Body = "data: " + strings.Repeat("x", 2<<20) + "\n\n" + late.Body
	for encoding, wrap := range map[string]func(io.Writer) io.Writer{
		"identity": func(w io.Writer) io.Writer { return w },
		"gzip":     func(w io.Writer) io.Writer { return gzip.NewWriter(w) },
		"deflate":  func(w io.Writer) io.Writer { return zlib.NewWriter(w) },
		"zstd":     func(w io.Writer) io.Writer { return testkit.Must(zstd.NewWriter(w)) },
	} {
		for _, r := range []fakemodel.Response{late, fakemodel.TooLarge["OpenAI"]} {
			var body strings.Builder
			w := wrap(&body)
			testkit.Must(io.WriteString(w, r.Body))
			if c, ok := w.(io.Closer); ok {
				testkit.NoError(t, c.Close())
			}
			r.Body = body.String()
			err := forwarder(t, service(t, func(w http.ResponseWriter, req *http.Request) {
				w.Header().Set("Content-Encoding", encoding)
				r.ServeHTTP(w, req)
			}), nil).Handler()(within(t), delivery())
			if !says(err, r.Reason) {
				t.Errorf("%s, %d: %v", encoding, r.Status, err)
			}
		}
	}
}

func TestALonePacketOutlastsAnOutage(t *testing.T) {
	for name, r := range fakemodel.Outages {
		for _, hold := range []bool{false, true} {
			h := forwarder(t, service(t, r.ServeHTTP), func(c *Config) { c.HoldGroup = hold }).Handler()
			for i := range 6 {
				if err := h(within(t), delivery()); !says(err, "no attempt is charged") || says(err, "is held") != (hold && i == 0) {
					t.Errorf("%s, request %d: %v", name, i, err)
				}
			}
		}
	}
}

func TestARequestThatCanNeverFitIsDead(t *testing.T) {
	for name, r := range fakemodel.TooLarge {
		err := forwarder(t, service(t, r.ServeHTTP), func(c *Config) { c.HoldGroup = true }).Handler()(within(t), delivery())
		if !client.IsDead(err) || !says(err, r.Reason) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOneAttemptIsOneRequest(t *testing.T) {
	for _, content := range []string{"diff", ""} {
		var requests atomic.Int32
		h := forwarder(t, service(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Idempotency-Key") == "" || r.Header.Get("Content-Length") != fmt.Sprint(len(content)) {
				t.Errorf("%s with %v", r.Method, r.Header)
			}
			if requests.Add(1) > 1 {
				panic(http.ErrAbortHandler)
			}
		}), nil).Handler()
		d := delivery()
		d.Content, d.Metadata = []byte(content), map[string]string{"header:x-idempotency-key": "a webhook's"}
		testkit.NoError(t, h(within(t), d))
		if err := h(within(t), d); requests.Load() != 2 || !says(err, "no attempt is charged") {
			t.Errorf("%q: %d requests for 2 attempts: %v", content, requests.Load(), err)
		}
	}
}

func TestA200WithoutAnAnswerFails(t *testing.T) {
	const question = `{"model":"m","messages":[]}`
	for body, want := range map[string]string{ // each value lists the expected settlement for a plain service, and then the expected settlement for a model
		`{"error":{"message":"Provider returned error","code":502},"user_id":"u"}`: "retry retry",
		strings.Repeat(" \n", 200) + `{"error":{"message":"bad role","code":400}}`: "dead dead",
		`{"choices":[{"finish_reason":"error"}]}`:                                  "retry retry",
		`{"jsonrpc":"2.0","error":{"message":"no","code":1}}`:                      "done retry",
		`data: {"error":{"message":"bad role","type":"invalid_request_error"}}`:    "dead dead",
		`{"error":"a verdict"}`:       "done retry",
		`{"choices":[]}`:              "done retry",
		`{"choices":[{"mess`:          "done retry",
		"":                            "done retry",
		"\n<!DOCTYPE html><p>Sign in": "done retry",
		"<think>Yes":                  "done done",
		"{\"a\":1}\n{\"a\":2}\n":      "done done",
		`{"error":null,"output":[]}`:  "done done",
	} {
		url, verdicts := service(t, fakemodel.Response{Status: 200, Body: body}.ServeHTTP), strings.Fields(want)
		for i, x := range []struct{ path, content string }{{"", "diff"}, {"", question}, {"/v1/chat/completions", "diff"}} {
			got, err := "done", forwarder(t, url+x.path, nil).Handler()(within(t), &client.Delivery{Content: []byte(x.content)})
			if client.IsDead(err) {
				got = "dead"
			} else if IsServiceDown(err) {
				got = "retry"
			}
			testkit.Equal(t, fmt.Sprint(body, x), got, verdicts[min(i, 1)])
		}
	}
	acknowledges := service(t, func(http.ResponseWriter, *http.Request) {})
	testkit.NoError(t, forwarder(t, acknowledges, nil).Handler()(within(t), &client.Delivery{Content: []byte(question)}))
}

func TestAStreamThatStaysOpenAfterItsEndIsComplete(t *testing.T) {
	d, answer := delivery(), fakemodel.Complete["chat"]
	url := service(t, func(w http.ResponseWriter, r *http.Request) {
		answer.ServeHTTP(w, r)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	testkit.NoError(t, forwarder(t, url, nil).Handler()(within(t), d))
	testkit.Equal(t, "result", string(d.Result()), answer.Body)
}
