package cli

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var malformedCall = fakemodel.Response{Status: 200, Body: `{"candidates":[{"finishReason":"MALFORMED_FUNCTION_CALL"}],"usageMetadata":{"totalTokenCount":9}}`}

func TestAWholeAnswerNeedsNoReason(t *testing.T) {
	startNode(t)
	mustRun(t, "", "group", "create", "g")
	mustRun(t, "x", "send", "--repo", "r")
	cortex := fakemodel.Response{Status: 200, Body: `{"object":"chat.completion","choices":[{"index":0,"message":{"role":"assistant","content":"Yes"},"finish_reason":""}]}`}
	mustRun(t, "", "work", "--group", "g", "--max", "1", "--forward", serveForward(t, cortex.ServeHTTP)+"/api/v2/cortex/v1/chat/completions")
	line(t, "", "result r 1 --group g").says(t, exitOK, cortex.Body)
}

// Two repositories each have a packet that is billed and fails, and a good one behind it. So six requests must end all four.
func TestBilledFailuresUseUpTheAttempts(t *testing.T) {
	startNode(t)
	url := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Waystation-Sequence") == "1" {
			malformedCall.ServeHTTP(w, r)
		} else {
			fmt.Fprint(w, "good")
		}
	})
	down := "http://" + unusedAddr(t)
	for i, flags := range []string{"--forward", "--hold-group --forward", "--forward " + down + " --fallback", "--breaker 1 --forward " + down + " --fallback"} {
		g := fmt.Sprint("g", i)
		line(t, "", "group create "+g+" --repos "+g+"/* --max-attempts 2 --order-policy skip --backoff-base 1ms").says(t, exitOK)
		for _, repo := range []string{"/a", "/a", "/b", "/b"} {
			mustRun(t, "x", "send", "--repo", g+repo)
		}
		line(t, "", "work --max 6 --group "+g+" "+flags+" "+url).says(t, exitOK)
		if dead := line(t, "", "dead list --group "+g).out; strings.Count(dead, g+"/") != 2 {
			t.Fatalf("%s: %s", flags, dead)
		}
		line(t, "", "result "+g+"/a 2 --group "+g).says(t, exitOK)
		line(t, "", "result "+g+"/b 2 --group "+g).says(t, exitOK)
	}
}

func TestRandom503sMakeNoDeadLetter(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --max-attempts 1 --backoff-base 1ms --backoff-max 1ms").says(t, exitOK)
	for i := range 40 {
		mustRun(t, "x", "send", "--repo", fmt.Sprint("r", i%10))
	}
	var mu sync.Mutex
	rng, done := rand.New(rand.NewPCG(1, 0)), 0
	url := serveForward(t, func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if rng.Float64() < 0.7 {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else {
			done++
		}
	})
	line(t, "", "work --group g --concurrency 4 --breaker-rest 1ms --exit-when-empty --forward "+url).says(t, exitOK)
	mu.Lock()
	defer mu.Unlock()
	testkit.Equal(t, "packets done", done, 40)
}

// The outage delays packets, tenants and the group by an hour each, depending on the flags and on the order of the failures.
func TestAResumeFreesWhatAnOutageHasDelayed(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	for i, x := range []struct {
		group, worker string
		status        int
		resume        []string
	}{
		{"--fair-by meta:customer", "--hold-group", 429, []string{"group resume"}},
		{"--fair-by meta:customer", "", 429, []string{"group resume"}},
		{"--fair-by meta:customer", "", 429, []string{"tenant resume a --group", "tenant resume b --group"}},
		{"", "--hold-group", 429, []string{"group resume"}},
		{"", "", 503, []string{"group resume"}},
		{"", "", 500, []string{"group resume"}},
	} {
		g := fmt.Sprint("g", i)
		line(t, "", "group create "+g+" --repos "+g+"/* "+x.group).says(t, exitOK)
		for _, repo := range []string{"a1", "a2", "a3", "b1"} {
			mustRun(t, "x", "send", "--repo", g+"/"+repo, "--meta", "customer="+repo[:1])
		}
		var asked atomic.Int32
		all := make(chan struct{})
		url := serveForward(t, func(w http.ResponseWriter, _ *http.Request) {
			if asked.Add(1) == 4 {
				close(all)
			}
			<-all
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(x.status)
		})
		line(t, "", "work --max 4 --concurrency 4 --group "+g+" --forward "+url+" "+x.worker).says(t, exitOK)
		if x.group != "" {
			wantOutput(t, "tenant show a --group "+g, exitOK, `waits because .*on hold`)
			wantOutput(t, "tenant show b --group "+g, exitOK, `waits because .*for another (59m|1h)`)
		}
		for _, resume := range x.resume {
			wantOutput(t, resume+" "+g, exitOK, `^resumed`)
		}
		for got := 0; got < 4; {
			n := len(testkit.Must(node.Pull(t.Context(), &waystationv1.PullRequest{Group: g, Max: 4, WaitMs: 20_000, LeaseMs: 3_600_000})).GetDeliveries())
			if got += n; n == 0 {
				t.Fatalf("%+v: %d of 4 packets are free", x, got)
			}
		}
	}
}

func TestAResumeKeepsOtherWaits(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	mustRun(t, "", "group", "create", "g", "--fair-by", "owner")
	pull := &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 30_000}
	for _, repo := range []string{"counted/r", "paused/r", "free/r", "other/r"} {
		mustRun(t, "x", "send", "--repo", repo)
		d := testkit.Must(node.Pull(t.Context(), pull)).GetDeliveries()[0]
		testkit.Must(node.Settle(t.Context(), &waystationv1.SettleRequest{Group: "g", Settlements: []*waystationv1.Settlement{{
			RepoId: repo, Sequence: 1, LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_RETRY, RetryAfterMs: 3_600_000,
			Uncharged: repo != "counted/r", HoldTenant: repo == "paused/r",
		}}}))
	}
	mustRun(t, "x", "send", "--repo", "delayed/r", "--delay", "1h")
	mustRun(t, "", "tenant", "pause", "paused", "--group", "g")
	mustRun(t, "", "tenant", "resume", "free", "--group", "g")
	wantOutput(t, "tenant list --group g", exitOK, `\nfree +1 +0 +0 +- .*\nother +1 +0 +0 +backoff `)
	mustRun(t, "", "group", "resume", "g")
	wantOutput(t, "tenant list --group g", exitOK, `\npaused .*tenant_paused.*\ncounted +1 +0 +0 +backoff .*\n(.*\n)+other +1 +0 +0 +- `)
	wantOutput(t, "repo delayed/r", exitOK, `delayed/r(?s:.*)delay`)
	wantOutput(t, "group resume g", exitOK, `^neither paused nor held`)
}
