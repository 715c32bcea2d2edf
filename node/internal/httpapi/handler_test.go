package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
)

func TestStartingOrCrowdedNodeServesProbesAndProfiles(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context()) // so that a profile ends at once
	cancel()
	h := newHandler(nil, newFixture().http.cfg)
	for path, want := range map[string]string{
		"/healthz": "ok", "/readyz": "ok", "/metrics": "metrics", "/debug/pprof/": "Types of profiles", "/debug/pprof/cmdline": os.Args[0],
		"/debug/pprof/symbol": "num_symbols", "/debug/pprof/goroutine?debug=1": "goroutine profile",
	} {
		w := serve(t, h, newRequest(WithOverLimit(ended), http.MethodGet, path, ""))
		testkit.Equal(t, path, []any{w.Code, strings.Contains(w.Body.String(), want)}, []any{http.StatusOK, true})
	}
	w := serve(t, h, newRequest(ended, http.MethodPost, "/debug/pprof/symbol", ""))
	testkit.Equal(t, "POST: status, read deadlines", []any{w.Code, w.reads}, []any{http.StatusOK, []time.Duration{0}})
	for _, name := range []string{"profile", "trace"} { // these fail if the test binary records one itself
		w := serve(t, h, newRequest(ended, http.MethodGet, "/debug/pprof/"+name, ""))
		testkit.Equal(t, name, strings.Contains(w.Header().Get("Content-Disposition"), name) || strings.Contains(w.Body.String(), "Could not enable"), true)
	}
}

// TestErrorsHaveOneStatusEach checks the mapping to HTTP statuses.
func TestErrorsHaveOneStatusEach(t *testing.T) {
	f := newFixture()
	for _, x := range []struct {
		refusal    refuse.Refusal
		status     int
		retryAfter string
	}{
		{refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "f"}, 400, ""},
		{refuse.Refusal{Code: refuse.CodeNotFound}, 404, ""},
		{refuse.Refusal{Code: refuse.CodeFenced}, 409, ""},
		{refuse.Refusal{Code: refuse.CodeStaleLease}, 409, ""},
		{refuse.Refusal{Code: refuse.CodeGap, Expected: 5}, 409, ""},
		{refuse.Refusal{Code: refuse.CodeUnknownProducer}, 409, ""},
		{refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: 1200 * time.Millisecond}, 429, "2"},
		{refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond}, 503, "1"},
		{refuse.Refusal{Code: refuse.CodeUnknown, RetryAfter: 100 * time.Millisecond}, 503, "1"},
		{refuse.Refusal{Code: refuse.CodeInternal}, 500, ""},
	} {
		f.relay.Refuse = &x.refusal
		status, header, body := f.do(t, "POST", "/v1/repos/a/packets", "x")
		want := fmt.Sprintf(`"retry_after_ms":"%d"`, x.refusal.RetryAfter.Milliseconds())
		if status != x.status || header.Get("Retry-After") != x.retryAfter || !strings.Contains(body, want) || !strings.Contains(body, `"code":"`+x.refusal.Code+`"`) {
			t.Errorf("%s: got %d, Retry-After %q: %s", x.refusal.Code, status, header.Get("Retry-After"), body)
		}
	}
}

func TestForeignPagesAreRefused(t *testing.T) {
	f := newFixture()
	const here, port = "127.0.0.1", "7401"
	for _, x := range []struct {
		headers []string
		status  int
	}{
		{nil, 200},
		{[]string{"Host", ""}, 200}, // an HTTP/1.0 health check sends no Host header
		{[]string{"Host", "localhost"}, 200},
		{[]string{"Host", "localhost:" + port}, 200},
		{[]string{"Host", "LOCALHOST.:80"}, 200},
		{[]string{"Host", "[::1]:80"}, 200},
		{[]string{"Host", "127.8.9.1"}, 200},
		{[]string{"Host", "evil.example"}, 403},
		{[]string{"Host", "evil.example:" + port}, 403},
		{[]string{"Host", "127.0.0.1.evil.example"}, 403},
		{[]string{"Host", "192.168.1.1"}, 403},
		{[]string{"Origin", "http://" + here}, 200},
		{[]string{"Origin", "https://" + here}, 403},
		{[]string{"Origin", "http://localhost:3000"}, 403},
		{[]string{"Origin", "http://127.0.0.1:3000"}, 403},
		{[]string{"Origin", "null"}, 403},
		{[]string{"Origin", "http://evil.example"}, 403},
		{[]string{"Sec-Fetch-Site", "cross-site"}, 403},
		{[]string{"Sec-Fetch-Site", "same-site"}, 403},
		{[]string{"Sec-Fetch-Site", "same-origin"}, 200},
		{[]string{"Sec-Fetch-Site", "none"}, 200},
	} {
		for _, path := range []string{"/v1/cluster", "/metrics", "/healthz", "/debug/pprof/cmdline"} {
			status, header, body := f.do(t, "GET", path, "", x.headers...)
			if status != x.status || header.Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%s %v: got %d %s", path, x.headers, status, body)
			}
		}
	}
	f.relay.Taken = nil
	if status, _, _ := f.do(t, "POST", "/v1/repos/a/packets", "x", "Origin", "http://evil.example"); status != 403 || len(f.relay.Taken) != 0 {
		t.Errorf("a page's packet: %d, taken %d", status, len(f.relay.Taken))
	}
}

func TestBeyondLoopback(t *testing.T) {
	f := newFixture()
	f.http = newHandler(f.calls, Config{Listen: "0.0.0.0:7401", Health: f.health, Logger: f.http.cfg.Logger, BodyBytes: 1 << 20})
	if status, _, _ := f.do(t, "GET", "/v1/cluster", "", "Host", "relay.example"); status != 200 {
		t.Errorf("any host: %d", status)
	}
	if status, _, _ := f.do(t, "GET", "/debug/pprof/", ""); status != 404 {
		t.Errorf("profiles beyond loopback: %d", status)
	}
}

func TestHealth(t *testing.T) {
	f := newFixture()
	state := func(path string, status int, reason string) {
		t.Helper()
		got, _, body := f.do(t, "GET", path, "")
		if got != status || reason != "" && !strings.Contains(body, reason) {
			t.Errorf("%s: got %d %s, want %d %s", path, got, body, status, reason)
		}
	}
	f.quorum = errors.New("partition 3 has no leader")
	state("/readyz", 503, "partition 3 has no leader")
	state("/healthz", 200, "")
	f.quorum = nil
	state("/readyz", 200, "")
	f.health.Leave()
	state("/readyz", 503, "draining")
	if status, _, body := f.do(t, "POST", "/v1/repos/a/packets", "x"); status != 200 {
		t.Errorf("publish to a node that is about to go: %d %s", status, body)
	}
	f.health.Drain()
	f.health.Drain()
	state("/readyz", 503, "draining")
	state("/healthz", 200, "")
	if status, header, body := f.do(t, "POST", "/v1/repos/a/packets", "x"); status != 503 || header.Get("Retry-After") == "" || !strings.Contains(body, "draining") {
		t.Errorf("publish: %d %s", status, body)
	}
	f.health.Ready() // too late
	state("/readyz", 503, "draining")
	f.health.Fail(errors.New("disk is gone"))
	state("/healthz", 503, "disk is gone")
	if f.health.State() != "down" {
		t.Errorf("state %q", f.health.State())
	}
}

// A starting node serves health checks, and refuses other requests as starting.
func TestWithoutCalls(t *testing.T) {
	f := newFixture()
	f.http = newHandler(nil, f.http.cfg)
	for path, status := range map[string]int{"/healthz": 200, "/v1/cluster": 503, "/v1/repos/a/packets": 503, "/nope": 404} {
		if got, _, body := f.do(t, "GET", path, ""); got != status {
			t.Errorf("%s: %d %s", path, got, body)
		}
	}
}

// Programs written for nodes whose pulls created groups may still send the key.
func TestPullAcceptsExistingGroup(t *testing.T) {
	status, _, _ := newFixture().do(t, "POST", "/v1/groups/Name/pull", `{"existing_group":true}`)
	testkit.Equal(t, "status", status, 200)
}

func TestOpenAPIFileIsServed(t *testing.T) {
	status, _, body := newFixture().do(t, "GET", "/openapi.json", "")
	testkit.Equal(t, "status, same file", []any{status, body == string(testkit.Must(os.ReadFile("../../../docs/openapi.json")))}, []any{200, true})
}
