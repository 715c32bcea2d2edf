package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// get reads JSON from the node's HTTP interface.
func get(t *testing.T, addr, path string, into any) {
	t.Helper()
	resp, err := http.Get("http://" + addr + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

// The service's responses settle the packets, and a delay that it requests applies to the lane.
func TestWorkForward(t *testing.T) {
	e := startNode(t)
	for _, name := range []string{"good", "busy", "wrong"} {
		mustRun(t, name, "send", "--repo", "acme/"+name, "--meta", "branch=main")
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Header.Get("Waystation-Repo") != "acme/"+string(body) || r.Header.Get("Waystation-Group") != "ci" ||
			r.Header.Get("Waystation-Meta-Branch") != "main" || !strings.HasPrefix(r.Header.Get("Webhook-Signature"), "v1,") {
			t.Errorf("%s: %v", body, r.Header)
		}
		switch string(body) {
		case "good":
			_, _ = io.WriteString(w, `{"label":"fine"}`)
		case "busy":
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			http.Error(w, "no such thing", http.StatusUnprocessableEntity)
		}
	}))
	defer s.Close()
	secret := file(t, "secret", "whsec_"+base64.StdEncoding.EncodeToString(make([]byte, 32))+"\n")
	before := time.Now()
	mustRun(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--secret-file", secret, "--concurrency", "3", "--max", "3")
	var packet struct {
		Groups []struct {
			State, Result string
			LastError     string `json:"last_error"`
		}
	}
	get(t, e.Addresses.HTTP, "/v1/repos/acme/good/packets/1", &packet)
	result, _ := base64.StdEncoding.DecodeString(packet.Groups[0].Result)
	if packet.Groups[0].State != "done" || string(result) != `{"label":"fine"}` {
		t.Errorf("good: %+v", packet)
	}
	get(t, e.Addresses.HTTP, "/v1/repos/acme/wrong/packets/1", &packet)
	if g := packet.Groups[0]; g.State != "dead" || !strings.Contains(g.LastError, "422") || !strings.Contains(g.LastError, "no such thing") {
		t.Errorf("wrong: %+v", packet)
	}
	var repo struct {
		Groups []struct {
			ReadyAt time.Time `json:"ready_at"`
		}
	}
	get(t, e.Addresses.HTTP, "/v1/repos/acme/busy", &repo)
	if at := repo.Groups[0].ReadyAt; at.Before(before.Add(59 * time.Minute)) {
		t.Errorf("busy: ready at %v, asked for an hour after %v", at, before)
	}
}

func TestWorkForwardUsage(t *testing.T) {
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, x := range map[string]struct {
		args []string
		want string
	}{
		"nothing to do":    {nil, "--forward URL"},
		"both":             {[]string{"--forward", "http://127.0.0.1:1", "--", exe}, "not both"},
		"without it":       {[]string{"--max-result", "1", "--", exe}, "--max-result requires --forward"},
		"URL":              {[]string{"--forward", "example.com/hook"}, "want http://"},
		"fallback":         {[]string{"--forward", "http://127.0.0.1:1", "--fallback", "x"}, "fallback"},
		"rate":             {[]string{"--rate", "-1", "--", exe}, "--rate"},
		"concurrency":      {[]string{"--concurrency-min", "9", "--", exe}, "--concurrency-min"},
		"breaker rest":     {[]string{"--breaker-rest", "3s", "--", exe}, "--breaker-rest requires --breaker"},
		"no such file":     {[]string{"--forward", "http://127.0.0.1:1", "--secret-file", "/no/such"}, "--secret-file"},
		"no key":           {[]string{"--forward", "http://127.0.0.1:1", "--secret-file", file(t, "k", "# none\n")}, "--secret-file"},
		"no connection":    {[]string{"--forward", "http://127.0.0.1:1", "--connections-min", "9", "--connections-max", "1"}, "connections"},
		"unknown argument": {[]string{"--forward", "http://127.0.0.1:1", "x"}, "not both"},
	} {
		if r := cli(t, "", append([]string{"work", "--group", "g"}, x.args...)...); r.code != 2 || !strings.Contains(r.err, x.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// An unreachable service costs a few attempts, not the attempts of all packets.
func TestWorkBreaker(t *testing.T) {
	startNode(t)
	for _, repo := range []string{"a", "b", "c", "d", "e", "f"} {
		mustRun(t, repo, "send", "--repo", repo)
	}
	var away atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if away.Add(1) <= 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", s.URL, "--breaker", "2", "--breaker-rest", "300ms", "--max", "8",
		"--concurrency", "4", "--concurrency-min", "1", "--rate", "1000")
	if r.code != 0 || !strings.Contains(r.err, "takes no packets for 300ms") || !strings.Contains(r.err, "503") || !strings.Contains(r.err, "takes packets again") {
		t.Errorf("%+v", r)
	}
	if n := away.Load(); n != 8 {
		t.Errorf("%d requests, want one for each packet and two more", n)
	}
}

// With a fallback the worker goes on while its breaker is open, and spares the service.
func TestWorkBreakerToFallback(t *testing.T) {
	e := startNode(t)
	repos := []string{"a", "b", "c", "d", "e", "f"}
	for _, repo := range repos {
		mustRun(t, repo, "send", "--repo", repo)
	}
	var asked atomic.Int32
	away := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer away.Close()
	spare := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"label":"spare"}`) }))
	defer spare.Close()
	r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--forward", away.URL, "--fallback", spare.URL, "--breaker", "2", "--breaker-rest", "1h", "--max", "6")
	if r.code != 0 || !strings.Contains(r.err, "gives all packets to the fallback for 1h") || !strings.Contains(r.err, "503") {
		t.Errorf("%+v", r)
	}
	if n := asked.Load(); n != 2 {
		t.Errorf("the service was asked %d times, want 2", n)
	}
	open := 0
	for _, repo := range repos {
		var packet struct {
			Groups []struct{ State, Result string }
		}
		get(t, e.Addresses.HTTP, "/v1/repos/"+repo+"/packets/1", &packet)
		result, _ := base64.StdEncoding.DecodeString(packet.Groups[0].Result)
		if s := string(result); !strings.HasPrefix(s, `{"fallback_used":true,"primary_error":"`) || !strings.HasSuffix(s, `"result":{"label":"spare"}}`) || !strings.Contains(s, "503") {
			t.Errorf("%s: %+v, %s", repo, packet, s)
		}
		if strings.Contains(string(result), "circuit breaker is open") {
			open++
		}
	}
	if open != 4 {
		t.Errorf("%d results say that the breaker was open, want 4", open)
	}
}

// statusService answers each request with the status that is its body.
func statusService(t *testing.T) (url string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := http.StatusMethodNotAllowed // the status for a HEAD probe, which has no body
		_, _ = fmt.Fscan(r.Body, &code)
		w.WriteHeader(code)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestFallbackIsOnlyForAServiceThatIsDown(t *testing.T) {
	spare := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer spare.Close()
	for code, want := range map[string]waystationv1.Outcome{"503": waystationv1.Outcome_DONE, "408": waystationv1.Outcome_RETRY} {
		n := fakenode.Start(t)
		sent := n.Deliver(code)
		cli(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", statusService(t), "--fallback", spare.URL).says(t, exitOK)
		if _, got := sent.Read(); len(got) != 1 || got[0].GetOutcome() != want {
			t.Errorf("%s: settled with %v", code, got)
		}
	}
}

// The end of the command's context stops requests as a second signal does, without waiting for --drain-timeout.
func TestKillEndsRequestsToServiceAndFallback(t *testing.T) {
	for _, fallback := range []bool{false, true} {
		ctx, kill := context.WithCancel(t.Context())
		var waitedOut atomic.Bool
		slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // else the server does not notice that the request is canceled
			kill()
			select {
			case <-r.Context().Done():
			case <-time.After(time.Minute):
				waitedOut.Store(true)
			}
		}))
		n := fakenode.Start(t)
		n.Deliver("503")
		args := []string{"work", "--group", "g", "--addr", n.Addr, "--drain-timeout", "1h", "--timeout", "1h", "--forward", slow.URL}
		if fallback {
			args = append(args, "--forward", statusService(t), "--fallback", slow.URL)
		}
		cliTo(ctx, io.Discard, args...).says(t, exitOK)
		if slow.Close(); waitedOut.Load() {
			t.Errorf("fallback %v: the request was not canceled", fallback)
		}
		kill()
	}
}

// The service is down while the circuit breaker retries several times. The group allows one attempt, so no failure may count as an attempt.
func TestOutageMakesNoDeadLetters(t *testing.T) {
	startNode(t)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/proxy":
			w.WriteHeader(http.StatusBadGateway)
		case r.Method == http.MethodPost:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer s.Close()
	cli(t, "", "group", "create", "g", "--max-attempts", "1", "--backoff-base", "1ms", "--backoff-max", "1ms").says(t, exitOK)
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	down := "http://" + unusedAddr(t)
	for _, to := range [][]string{{down}, {s.URL + "/proxy"}, {down, "--fallback", down}} {
		r := cli(t, "", append([]string{"work", "--group", "g", "--breaker", "2", "--breaker-rest", "20ms", "--max", "6", "--forward"}, to...)...)
		if r.says(t, exitOK, "no attempt is charged"); strings.Contains(r.err, "dead letter") {
			t.Fatalf("%v: %+v", to, r)
		}
	}
	cli(t, "", "work", "--group", "g", "--max", "1", "--forward", s.URL).says(t, exitOK, "r #1 is a dead letter now: answered 500")
}
