package query

import (
	"fmt"

	"github.com/maypok86/otter/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// resultCache holds recently requested results in decompressed form. A cached result is valid until it expires, because
// only a seek can change a result, and a deleted group's id is never reused. The sequence of a packet id can change, so
// the caller reads the sequence from the applied state. The cache is safe for concurrent use.
type resultCache struct {
	cache   weightedCache
	lookups *prometheus.CounterVec
}

// weightedCache is an otter.Cache. With that type in a field, the compiler would compile the cache again in
// every package that uses this one.
type weightedCache interface {
	GetIfPresent(k resultKey) (*waystationv1.PacketResult, bool)
	Set(k resultKey, x *waystationv1.PacketResult) (*waystationv1.PacketResult, bool)
	Invalidate(k resultKey) (*waystationv1.PacketResult, bool)
	WeightedSize() uint64
}

// resultKey identifies a packet by the sequence under which it was requested.
type resultKey struct {
	group repository.GroupID
	repo  string
	seq   repository.Seq
	// lastErase is that of the partition, so that no result from before an erase is served.
	lastErase uint64
}

// cachedResultOverhead estimates the memory of a cached result without its bytes and its
// repository's name.
const cachedResultOverhead = 256

func newResultCache(bytes int, reg prometheus.Registerer) (*resultCache, error) {
	var s metric.Set
	h := &resultCache{lookups: s.Counters("waystation_actors_results_total", "Results that were returned, by source: memory or state.", "from", "memory", "state")}
	var err error
	h.cache, err = otter.New(&otter.Options[resultKey, *waystationv1.PacketResult]{
		MaximumWeight: uint64(bytes),
		Weigher: func(k resultKey, x *waystationv1.PacketResult) uint32 {
			return uint32(cachedResultOverhead + len(k.repo) + len(x.Result))
		},
		Executor: func(f func()) { f() }, // avoids goroutines that cannot be waited for
	})
	if err != nil {
		return nil, fmt.Errorf("create result cache: %w", err)
	}
	s.GaugeFunc("waystation_actors_hot_results_bytes", "Memory used by the cache of recently requested results.",
		func() float64 { return float64(h.cache.WeightedSize()) })
	return h, s.Register(reg)
}

// get returns a result that has not expired at the log time nowMs, or nil.
func (h *resultCache) get(k resultKey, nowMs int64) *waystationv1.PacketResult {
	x, ok := h.cache.GetIfPresent(k)
	switch {
	case !ok:
		return nil
	case wire.UnixMs(x.ExpiresAt) <= nowMs:
		h.cache.Invalidate(k)
		return nil
	}
	h.lookups.WithLabelValues("memory").Inc()
	return x
}

// put caches a result, which must not be modified afterwards.
func (h *resultCache) put(k resultKey, x *waystationv1.PacketResult) {
	h.lookups.WithLabelValues("state").Inc()
	h.cache.Set(k, x)
}
