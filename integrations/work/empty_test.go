package work

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// --exit-when-empty exits only when the nodes report no remaining work, or have failed to answer
// five times in a row.
func TestRestStepByStep(t *testing.T) {
	c, set := fakenode.WithMetrics(t)
	var notes strings.Builder
	r := &EmptyWatcher{Client: c, Group: `g"`, Stderr: &notes}
	for i, x := range []struct {
		leader, metrics string
		busy, over      bool
		times           int
		note, verdict   string
	}{
		{metrics: "#", times: 2, note: "1 of 1 partitions have no leader"},
		{leader: "a", metrics: "#", busy: true},
		{metrics: "#", note: "no leader"},
		{leader: "a", metrics: fakenode.MetricDepth, over: true, verdict: "has 6 packets left"},
		{leader: "a", times: 4},
		{leader: "a", metrics: fakenode.MetricDepth + fakenode.MetricDemand},
		{leader: "a", times: 4},
		{leader: "a", times: 2, over: true, note: "cannot read the metrics"},
		{leader: "a", metrics: fakenode.MetricDepth + fakenode.MetricDelayed, times: 2, note: "6 wait, some for a delivery time"},
		{leader: "a", metrics: "#", over: true},
	} {
		notes.Reset()
		set(x.leader, x.metrics)
		for range max(x.times, 1) {
			r.emptyAt = time.Time{}
			if r.poll(t.Context(), !x.busy); r.EmptySince(time.Now().Add(time.Second)) || r.EmptySince(time.Time{}) != x.over {
				t.Fatalf("step %d: want over %v, and never for a time after the look", i, x.over)
			}
		}
		if err := r.ExitError(); (err == nil) != (x.verdict == "") || !strings.Contains(fmt.Sprint(err), x.verdict) {
			t.Errorf("step %d: verdict %v", i, err)
		}
		if strings.Count(notes.String(), "\n") != min(len(x.note), 1) || !strings.Contains(notes.String(), x.note) {
			t.Errorf("step %d: %q, want %q", i, notes.String(), x.note)
		}
	}
}

// Packets also wait beside an idle worker if their group has a rate limit.
func TestCountsAreBlockedOnlyUnderAPolicyThatBlocks(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, c, _ := fakenode.InMemory(t)
		for _, x := range []struct {
			policy, counts string
			want           Remaining
		}{
			{"block", "waiting:2 dead:1", Remaining{Packets: 2}},
			{"block-unless-rejected", "waiting:2 dead:1", Remaining{Packets: 2}},
			{"block-unless-rejected", `waiting:2 dead:1 limited_by:"budget"`, Remaining{Packets: 2, Runnable: 1}},
			{"skip", "waiting:2 dead:1", Remaining{Packets: 2, Runnable: 1}},
			{"park", "waiting:2 dead:1", Remaining{Packets: 2, Runnable: 1}},
			{"block", "waiting:2", Remaining{Packets: 2, Runnable: 1}},
			{"block", "waiting:2 dead:1 delayed:1", Remaining{Packets: 3, Runnable: 1}},
			{"block", "waiting:2 dead:1 in_flight:1", Remaining{Packets: 3, Runnable: 1}},
			{"skip", "counting:true", Remaining{Runnable: 1}},
			{"skip", "dead:1", Remaining{}},
		} {
			n.Script(0, fmt.Sprintf(`ListGroups groups{name:"g" settings{order_policy:%q} counts{%s}}`, x.policy, x.counts))
			if got, err := remainingByCounts(t.Context(), c, "g"); err != nil || got != x.want {
				t.Errorf("%s, %s: %+v, %v; want %+v", x.policy, x.counts, got, err, x.want)
			}
		}
	})
}

func TestMetricsAreReadWholeOrNotAtAll(t *testing.T) {
	const depth = `waystation_queue_depth{group="a\\\n",namespace="default"} `
	for name, x := range map[string]struct {
		text    string
		packets int // 0: an error
	}{
		"a long line":     {"# " + strings.Repeat("x", 100_000) + "\n" + depth + "2e+06\n", 2_000_000},
		"an endless line": {depth + "1\n# " + strings.Repeat("x", 1<<20) + "\n", 0},
		"no number":       {depth + "many\n", 0},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/metrics" { // a node that is starting
				w.WriteHeader(http.StatusNotFound)
			} else if slices.Contains(r.URL.Query()["name[]"], seriesDepth) {
				fmt.Fprint(w, x.text)
			}
		}))
		got, err := RemainingOnNode(t.Context(), s.Listener.Addr().String(), "default", "a\\\n")
		if s.Close(); (err != nil) != (x.packets == 0) || err == nil && got.Packets != x.packets {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// If no node answers, the worker says so once.
func TestWorkSaysThatItCannot(t *testing.T) {
	c := dialed(t, unusedAddr(t))
	var notes strings.Builder
	r := &EmptyWatcher{Client: c, Group: "ci", Stderr: &notes}
	r.poll(t.Context(), false)
	r.poll(t.Context(), true)
	if strings.Count(notes.String(), "\n") != 1 || !strings.Contains(notes.String(), "see `status`") || r.EmptySince(time.Time{}) {
		t.Errorf("%q", notes.String())
	}
}

// A packet may fail while a poll runs, so the poll proves nothing for a worker that became idle after its start.
func TestSlowPollCountsFromItsStart(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, c, _ := fakenode.InMemory(t)
		n.BeforeCalls(func(context.Context, string) { time.Sleep(time.Second) })
		w, begun := &EmptyWatcher{Client: c}, time.Now()
		if w.poll(t.Context(), true); !w.EmptySince(begun.Add(-1)) || w.EmptySince(begun) {
			t.Errorf("empty at %v after a poll from %v", w.emptyAt, begun)
		}
	})
}
