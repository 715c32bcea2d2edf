package query

import (
	"testing"

	"github.com/maypok86/otter/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
)

func TestCachedResultIsKeptUntilItExpires(t *testing.T) {
	reg := prometheus.NewRegistry()
	c, key, x := actorstest.Must(newResultCache(1<<20, reg)), resultKey{1, "repo", 1, 0}, &PacketResult{Result: make([]byte, 100), ExpiresMs: 50}
	size := func() float64 {
		otterOf(c).CleanUp()
		return actorstest.Gather(t, reg)["waystation_actors_hot_results_bytes"]
	}
	c.put(key, x)
	actorstest.Equal(t, "before its time", []any{c.get(key, 49), size()}, []any{x, 256.0 + 4 + 100})
	actorstest.Equal(t, "at its time", []any{c.get(key, 50) == nil, size()}, []any{true, 0.0})
}

func TestResultsAreCachedByGroupRepositoryAndSequence(t *testing.T) {
	a := &resultCall{group: 2, q: &ResultQuery{Repo: "r"}}
	actorstest.Equal(t, "key", a.cacheKey(3), resultKey{2, "r", 3, 0})
	h, _, _ := newStubHandler(1)
	actorstest.Equal(t, "result", *actorstest.Must(h.decodeResult(&repository.Result{Seq: 3, Data: []byte("x"), UntilMs: 9})),
		PacketResult{Seq: 3, State: ResultDone, HasResult: true, Result: []byte("x"), ExpiresMs: 9})
}

func TestFailedRegistrationLeavesNoMetrics(t *testing.T) {
	reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: 2}
	_, err := newResultCache(1, reg)
	actorstest.Equal(t, "fails, metrics left", []any{err != nil, len(actorstest.Must(reg.Gather()))}, []any{true, 0})
}

func TestReturnedResultsAreCountedByTheirSource(t *testing.T) {
	reg := prometheus.NewRegistry()
	c, key := actorstest.Must(newResultCache(1<<20, reg)), resultKey{1, "repo", 1, 0}
	check := func(memory, state float64) {
		t.Helper()
		got := actorstest.Gather(t, reg)
		delete(got, "waystation_actors_hot_results_bytes")
		actorstest.Equal(t, "counters", got, map[string]float64{"waystation_actors_results_total from=memory": memory, "waystation_actors_results_total from=state": state})
	}
	c.get(key, 0)
	check(0, 0)
	c.put(key, &PacketResult{ExpiresMs: 50})
	for _, nowMs := range []int64{48, 49, 50} {
		c.get(key, nowMs)
	}
	check(2, 1)
}

func TestResultCacheStaysWithinItsBytes(t *testing.T) {
	c := actorstest.Must(newResultCache(10_000, prometheus.NewRegistry()))
	for seq := range repository.Seq(50) {
		c.put(resultKey{1, "repo", seq, 0}, &PacketResult{Result: make([]byte, 740), ExpiresMs: 50})
	}
	actorstest.Equal(t, "bytes", c.cache.WeightedSize(), 10_000)
}

func otterOf(c *resultCache) *otter.Cache[resultKey, *PacketResult] {
	return c.cache.(*otter.Cache[resultKey, *PacketResult])
}
