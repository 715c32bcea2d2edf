package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// service runs an HTTP service until the test ends.
func service(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// gone returns an address at which no service listens.
func gone(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(http.NotFoundHandler())
	s.Close()
	return s.URL
}

func forwarder(t *testing.T, url string, set func(*Config)) *Forwarder {
	t.Helper()
	cfg := DefaultConfig()
	cfg.Group, cfg.URL = "ci", url
	if set != nil {
		set(&cfg)
	}
	f, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return f
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func delivery() *client.Delivery {
	return &client.Delivery{RepoID: "acme/api", PacketID: "push-1", Sequence: 7, Attempt: 2, LeaseToken: 9, Content: []byte("diff")}
}

// After a suspension, the handler may resume before its context ends.
func TestNoRequestUnderALostLease(t *testing.T) {
	var d *client.Delivery
	testkit.Bubble(t, func(t *testing.T) { d = fakenode.DeliveryWithLostLease(t) })
	url := service(t, func(http.ResponseWriter, *http.Request) {})
	if err := forwarder(t, url, nil).Handler()(within(t), d); !errors.Is(err, client.ErrLeaseLost) {
		t.Errorf("got %v", err)
	}
}

// The settlement for each status.
func TestVerdicts(t *testing.T) {
	for status, want := range map[int]string{
		200: "done", 201: "done", 204: "done", 400: "dead", 409: "retry", 413: "dead", 422: "dead",
		301: "retry", 302: "retry", 307: "retry", 401: "retry", 403: "retry", 404: "retry", 405: "retry", 410: "retry", 415: "retry", // not specific to the packet
		408: "retry", 425: "retry", 429: "retry", 500: "retry", 502: "retry", 503: "retry", 599: "retry",
	} {
		calls := 0
		url := service(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodHead {
				return
			}
			calls++
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(status)
			if status != 204 {
				_, _ = io.WriteString(w, strings.Repeat("why", 1000))
			}
		})
		d := delivery()
		err := forwarder(t, url, func(c *Config) { c.Fallback = url }).Fallback(within(t), d) // Fallback adds no excuse to the error
		got := "retry"
		switch {
		case err == nil:
			got = "done"
		case client.IsDead(err):
			got = "dead"
		}
		if got != want || calls != 1 {
			t.Errorf("%d: %s after %d calls, want %s after 1: %v", status, got, calls, want, err)
		}
		if err == nil && status != 204 && len(d.Result()) != 3000 {
			t.Errorf("%d: a result of %d bytes", status, len(d.Result()))
		}
		if err != nil && (!strings.Contains(err.Error(), "whywhy") || len(err.Error()) > 612 || !strings.Contains(err.Error(), http.StatusText(status))) {
			t.Errorf("%d: error of %d bytes: %.80s", status, len(err.Error()), err)
		}
	}
}

// The operator chooses which statuses are retried.
func TestStatuses(t *testing.T) {
	for text, x := range map[string]struct{ again, dead []int }{
		"":        {[]int{409, 429, 500}, []int{301, 404, 422}},
		"422":     {[]int{422, 429, 503}, []int{404, 410}},
		"404,4xx": {[]int{400, 404, 422}, []int{302}},
		" 3XX ":   {[]int{302, 308}, []int{404}},
	} {
		var retry Statuses
		if err := retry.Set(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		for _, status := range append(x.again, x.dead...) {
			err := answer(t, retry, status, "https://example.com/new", "")
			if client.IsDead(err) != slices.Contains(x.dead, status) || IsServiceDown(err) != (status >= 500) || errors.Is(err, ErrGone) != (status == 410) {
				t.Errorf("%q: %d: %v", text, status, err)
			}
			if status/100 == 3 && !strings.Contains(err.Error(), "example.com/new") {
				t.Errorf("%d: %v", status, err)
			}
		}
	}
	for _, text := range []string{"404;409", "200", "5xx", "404,", "x", "99"} {
		if s := new(Statuses); s.Set(text) == nil {
			t.Errorf("%q: %v", text, s)
		}
	}
}

func TestNoAnswer(t *testing.T) {
	hangs := service(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // or the server does not notice the disconnect
		<-r.Context().Done()               // the server's Close waits for it
	})
	cuts := service(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	})
	for name, x := range map[string]struct {
		url  string
		want string
	}{
		"nobody there":      {gone(t), "refused"},
		"no answer in time": {hangs, "no answer within 50ms"},
		"half an answer":    {cuts, "read answer"},
	} {
		f := forwarder(t, x.url, func(c *Config) {
			if name == "no answer in time" {
				c.Timeout = 50 * time.Millisecond
			}
		})
		err := f.Handler()(within(t), delivery())
		if err == nil || client.IsDead(err) || !strings.Contains(err.Error(), x.want) || strings.Contains(err.Error(), "127.0.0.1/") {
			t.Errorf("%s: %v, want %q", name, err, x.want)
		}
	}
}

// The handler's context ends a request.
func TestContextEndsRequest(t *testing.T) {
	ctx, cancel := context.WithCancelCause(within(t))
	url := service(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		cancel(client.ErrLeaseLost)
		<-r.Context().Done()
	})
	err := forwarder(t, url, nil).Handler()(ctx, delivery())
	if !errors.Is(err, client.ErrLeaseLost) {
		t.Errorf("got %v, want the lease's end", err)
	}
}

// Which responses send a packet to the fallback, and how it is settled then.
func TestFallback(t *testing.T) {
	status := func(code int) string {
		return service(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "5")
			w.WriteHeader(code)
			_, _ = io.WriteString(w, "said")
		})
	}
	for name, x := range map[string]struct {
		url        string
		down, dead bool
	}{
		"good":         {status(200), false, false},
		"refuses":      {status(400), false, true},
		"overrun":      {status(429), false, false},
		"5xx":          {status(503), true, false},
		"nobody there": {gone(t), true, false},
	} {
		f := forwarder(t, x.url, func(c *Config) { c.Fallback = x.url })
		for what, h := range map[string]client.Handler{"service": f.Handler(), "fallback": f.Fallback} {
			d := delivery()
			err := h(within(t), d)
			if IsServiceDown(err) != x.down || client.IsDead(err) != x.dead || (err == nil) != (string(d.Result()) == "said") {
				t.Errorf("%s as %s: down %v, result %q, %v", name, what, IsServiceDown(err), d.Result(), err)
			}
		}
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-5": 0, "0": 0, "7": 7 * time.Second, " 120 ": 2 * time.Minute, "99999999999999999999": 0, "999999999": 24 * time.Hour,
		"Sun, 01 Mar 2026 12:01:30 GMT": 90 * time.Second, "Sun, 01 Mar 2026 11:00:00 GMT": 0, "Sun, 01 Mar 2027 11:00:00 GMT": 24 * time.Hour,
	} {
		if got, _ := provider.ParseRetryAfter(text, now); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

func TestConfig(t *testing.T) {
	for name, set := range map[string]func(*Config){
		"no URL":           func(c *Config) { c.URL = "" },
		"no scheme":        func(c *Config) { c.URL = "example.com/x" },
		"other scheme":     func(c *Config) { c.URL = "ftp://example.com" },
		"a header of ours": func(c *Config) { c.Header = http.Header{"Waystation-Repo": {"x"}} },
		"a second id":      func(c *Config) { c.Header, c.Keys = http.Header{"Webhook-Id": {"x"}}, []Key{nil} },
		"the body's size":  func(c *Config) { c.Header = http.Header{"Content-Length": {"3"}} },
		"no header":        func(c *Config) { c.Header = http.Header{"A": {"x\ny"}} },
		"room":             func(c *Config) { c.MaxHeaders = 10 },
		"fallback":         func(c *Config) { c.Fallback = "x" },
		"timeout":          func(c *Config) { c.Timeout = 0 },
		"result":           func(c *Config) { c.MaxResult = 1<<20 + 1 },
		"no fallback":      func(c *Config) { c.FallbackStatus = Statuses{"429"} },
		"least":            func(c *Config) { c.Pool.KeepMin = 21 },
		"no connection":    func(c *Config) { c.Pool = PoolConfig{Wait: 1} },
		"wait":             func(c *Config) { c.Pool.Wait = 0 },
	} {
		cfg := DefaultConfig()
		cfg.URL = "http://example.com/"
		set(&cfg)
		if err := cfg.Validate(); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if err := validateURL("url", "http://user:hidden@exa mple"); err == nil || strings.Contains(err.Error(), "hidden") {
		t.Errorf("a password in an error: %v", err)
	}
}

func TestEveryFaultOfAConfigIsNamed(t *testing.T) {
	cfg := Config{
		URL: "a", Fallback: "b", Header: http.Header{"A": {"valid", "\n"}}, MaxHeaders: 1, Timeout: -2, MaxResult: -3,
		Pool: PoolConfig{KeepMin: 5, KeepMax: 4, Burst: -6, Wait: -7},
	}
	want := `url: want http://… or https://…
fallback: want http://… or https://…
header: "A" cannot be sent: want a name and a value, such as Content-Type: application/json
headers: 1 bytes are not between 1024 and 1048576
timeout: -2ns must be positive
result: -3 bytes are not between 0 and 1048576
connections: 5 to 4 kept, want 0 to 65536, with the minimum first
connections: a burst of -6, want at least one connection in total
connections: a wait of -7ns must be positive`
	if got := fmt.Sprint(cfg.Validate()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	cfg.Header = http.Header{"Upgrade": {"x"}}
	for i := range 50 {
		cfg.Header.Set(fmt.Sprint("X-", i), "valid")
	}
	if got := fmt.Sprint(cfg.validateHeader()); got != "header: Upgrade is set for each request: leave it out" {
		t.Errorf("one reserved header among many: %s", got)
	}
}
