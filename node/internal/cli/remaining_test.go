package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/cli/mirror"
)

// scriptedMetrics is a cluster of two scripted nodes with the same metrics, and one that is down. Empty metrics fail.
func scriptedMetrics(t *testing.T) (c *client.Client, set func(leader, metrics string)) {
	t.Helper()
	var text atomic.Value
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if text.Load() == "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, text.Load())
	}))
	t.Cleanup(s.Close)
	n := startScripted(t)
	c, err := dialClient(t.Context(), Streams{}, n.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c, func(leader, metrics string) {
		text.Store(metrics)
		at := fmt.Sprintf("addresses{http:%q}", s.Listener.Addr())
		n.script(0, fmt.Sprintf(`DescribeCluster nodes{state:"down" %s} nodes{%s} nodes{%s} partitions{leader:%q}`, at, at, at, leader))
	}
}

// Metrics of the group g", whose name needs escaping.
const (
	metricDepth = `waystation_queue_depth{group="g\"",priority="high"} 1
waystation_queue_depth{group="g\"",priority="low"} 2
waystation_actors_demand_repositories{group="g\"2"} 100
`
	metricDemand = `waystation_actors_demand_repositories{group="g\""} 1
waystation_actors_delayed_partitions{group="g\""} 0
`
	metricDelayed = `waystation_actors_delayed_partitions{group="g\""} 1
waystation_actors_next_ready_timestamp_seconds{group="g\""} 9e+09
`
)

// --exit-when-empty exits only when the nodes report no remaining work, or have failed to answer
// five times in a row.
func TestRestStepByStep(t *testing.T) {
	c, set := scriptedMetrics(t)
	var notes strings.Builder
	r := &emptyWatcher{client: c, group: `g"`, stderr: &notes}
	for i, x := range []struct {
		leader, metrics string
		busy, over      bool
		times           int
		note, verdict   string
	}{
		{metrics: "#", times: 2, note: "1 of 1 partitions have no leader"},
		{leader: "a", metrics: "#", busy: true},
		{metrics: "#", note: "no leader"},
		{leader: "a", metrics: metricDepth, over: true, verdict: "has 6 packets left"},
		{leader: "a", times: 4},
		{leader: "a", metrics: metricDepth + metricDemand},
		{leader: "a", times: 4},
		{leader: "a", times: 2, over: true, note: "cannot read the metrics"},
		{leader: "a", metrics: metricDepth + metricDelayed, times: 2, note: "6 wait, some for a delivery time"},
		{leader: "a", metrics: "#", over: true},
	} {
		notes.Reset()
		set(x.leader, x.metrics)
		for range max(x.times, 1) {
			r.emptyAt = time.Time{}
			if r.poll(t.Context(), !x.busy); r.emptySince(time.Now().Add(time.Second)) || r.emptySince(time.Time{}) != x.over {
				t.Fatalf("step %d: want over %v, and never for a time after the look", i, x.over)
			}
		}
		if err := r.exitError(); (err == nil) != (x.verdict == "") || !strings.Contains(fmt.Sprint(err), x.verdict) {
			t.Errorf("step %d: verdict %v", i, err)
		}
		if strings.Count(notes.String(), "\n") != min(len(x.note), 1) || !strings.Contains(notes.String(), x.note) {
			t.Errorf("step %d: %q, want %q", i, notes.String(), x.note)
		}
	}
}

func TestProgressPrintsChangesOnly(t *testing.T) {
	c, set := scriptedMetrics(t)
	var notes strings.Builder
	p := &mirrorProgress{source: c, target: c, group: `g"`, stderr: &notes, stats: func() mirror.Stats { return mirror.Stats{Forwarded: 4} }}
	for metrics, want := range map[string]string{
		metricDepth: "4 forwarded, 6 wait\n", "": "is unknown", metricDelayed: time.Unix(9e9, 0).Format(time.DateTime),
	} {
		notes.Reset()
		set("a", metrics)
		p.report(t.Context())
		if p.report(t.Context()); strings.Count(notes.String(), want) != 1 {
			t.Errorf("%q, want %q once", notes.String(), want)
		}
	}
	p.target, _ = scriptedMetrics(t)
	testkit.NoError(t, p.target.Close())
	set("a", metricDepth)
	p.report(t.Context())
	testkit.Equal(t, notes.String(), strings.HasSuffix(notes.String(), "6 wait; the target does not answer, retrying\n"), true)
}

// Packets also wait beside an idle worker if their group has a rate limit.
func TestCountsAreBlockedOnlyUnderThePolicyBlock(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, c, _ := scriptedInMemory(t)
		for _, x := range []struct {
			policy, counts string
			want           remainingWork
		}{
			{"block", "waiting:2 dead:1", remainingWork{packets: 2}},
			{"skip", "waiting:2 dead:1", remainingWork{packets: 2, runnable: 1}},
			{"park", "waiting:2 dead:1", remainingWork{packets: 2, runnable: 1}},
			{"block", "waiting:2", remainingWork{packets: 2, runnable: 1}},
			{"block", "waiting:2 dead:1 delayed:1", remainingWork{packets: 3, runnable: 1}},
			{"block", "waiting:2 dead:1 in_flight:1", remainingWork{packets: 3, runnable: 1}},
			{"skip", "counting:true", remainingWork{runnable: 1}},
			{"skip", "dead:1", remainingWork{}},
		} {
			n.script(0, fmt.Sprintf(`ListGroups groups{name:"g" settings{order_policy:%q} counts{%s}}`, x.policy, x.counts))
			if got, err := remainingByCounts(t.Context(), c, "g"); err != nil || got != x.want {
				t.Errorf("%s, %s: %+v, %v; want %+v", x.policy, x.counts, got, err, x.want)
			}
		}
	})
}

func TestMetricsAreReadWholeOrNotAtAll(t *testing.T) {
	const depth = `waystation_queue_depth{group="a\\\n"} `
	for name, x := range map[string]struct {
		text    string
		packets int // 0: an error
	}{
		"a long line":     {"# " + strings.Repeat("x", 100_000) + "\n" + depth + "2e+06\n", 2_000_000},
		"an endless line": {depth + "1\n# " + strings.Repeat("x", 1<<20) + "\n", 0},
		"no number":       {depth + "many\n", 0},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/metrics" { // an older node
				w.WriteHeader(http.StatusNotFound)
			} else if slices.Contains(r.URL.Query()["name[]"], seriesDepth) {
				fmt.Fprint(w, x.text)
			}
		}))
		got, err := remainingOnNode(t.Context(), s.Listener.Addr().String(), "default", "a\\\n")
		if s.Close(); (err != nil) != (x.packets == 0) || err == nil && got.packets != x.packets {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// A poll costs the node the same however many other groups it has.
func TestNodeServesTheMetricsOfOneGroup(t *testing.T) {
	addr := startNode(t).Addresses.HTTP
	for _, line := range []string{
		"namespace create shop", "group create g", "group create g --namespace shop", "group create other --namespace shop", "group pause g",
		"send --repo a", "send --repo a --namespace shop", "send --repo b --deliver-after 1h --namespace shop",
	} {
		cli(t, "x", strings.Fields(line)...).says(t, 0)
	}
	testkit.Until(t, time.Minute, 20*time.Millisecond, "the remaining work of both groups", func() bool {
		paused, _ := remainingOnNode(t.Context(), addr, "default", "g")
		shop, _ := remainingOnNode(t.Context(), addr, "shop", "g")
		return paused == remainingWork{packets: 1, paused: true} && shop.packets == 2 && shop.runnable > 0 && !shop.paused
	})
	body, err := openMetrics(t.Context(), addr, "shop", "g")
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") && !strings.Contains(line, `{group="g",namespace="shop"`) {
			t.Errorf("a series of another group: %s", line)
		}
	}
	if got, err := remainingOnNode(t.Context(), addr, "shop", "absent"); err != nil || got != (remainingWork{}) {
		t.Errorf("a group that does not exist: %+v, %v", got, err)
	}
}
