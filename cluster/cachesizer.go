package cluster

import (
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	// cacheSizingInterval is the time between two adjustments of the caches.
	cacheSizingInterval = 250 * time.Millisecond
	// A cache grows only if enough bytes miss the normal cache in one interval: at least minFarReadBytes, and at least 1/farReadDivisor of
	// the applied bytes. So occasional lookups and retries do not enlarge a cache, and are served from the disk.
	minFarReadBytes = 64 << 10
	farReadDivisor  = 32
)

// cacheSizer is the goroutine that divides Config.ExtraCacheBytes among the entry caches. A cache grows until it
// covers the oldest entries that its group reads, and shrinks when those reads end. A cache does not grow for
// readers of recent entries, or for a backlog that is too old to fit (ADR 0052). The goroutine sleeps while no
// cache is enlarged.
type cacheSizer struct {
	engine *Engine
	wakeup chan struct{}
}

// cacheDemand records a group's far reads: reads of entries that are too old for a cache of Config.CacheBytes.
type cacheDemand struct {
	mu        sync.Mutex
	readBytes int64 // the bytes of the far reads in the current interval
	farthest  int64 // the extra cache bytes that would have covered all far reads
	since     int64 // the value that logSizes.totalBytes had at the first far read
	wanted    int64
}

// observeRead notes that n bytes of an applied entry were read.
func (s *cacheSizer) observeRead(g *raftGroup, index uint64, n int) {
	cfg := &s.engine.cfg
	extra := g.sizes.bytesAfter(index) - cfg.CacheBytes
	if extra <= g.sizes.markSpacing || extra > cfg.ExtraCacheBytes { // ignore an excess up to markSpacing, which is the rounding error of bytesAfter
		return
	}
	d := &g.cacheDemand
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.readBytes == 0 {
		d.since = g.sizes.totalBytes()
		cadence.Wake(s.wakeup)
	}
	d.readBytes, d.farthest = d.readBytes+int64(n), max(d.farthest, extra)
}

func (s *cacheSizer) loop() {
	for ctx := s.engine.ctx; woken(ctx, s.wakeup); {
		for cadence.Sleep(ctx, cacheSizingInterval) && s.resize() {
		}
	}
}

// resize ends an interval, and reports whether any cache is still enlarged. If the groups request more than
// Config.ExtraCacheBytes, all requests are reduced by the same factor.
func (s *cacheSizer) resize() bool {
	groups := s.engine.allGroups()
	wanted, sum := make([]int64, len(groups)), int64(0)
	for i, g := range groups {
		wanted[i] = g.cacheDemand.endInterval(g.sizes.totalBytes())
		sum += wanted[i]
	}
	part := min(1, float64(s.engine.cfg.ExtraCacheBytes)/float64(max(sum, 1)))
	for i, g := range groups {
		g.cache.SetExtra(int64(part * float64(wanted[i])))
	}
	return sum > 0
}

// endInterval returns the extra cache bytes that the group needs, plus a margin for readers that fall further behind. If no reads need the
// extra bytes, the result halves every two seconds.
func (d *cacheDemand) endInterval(totalBytes int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.wanted -= d.wanted / 12; d.wanted < minFarReadBytes {
		d.wanted = 0
	}
	if d.readBytes >= max(minFarReadBytes, (totalBytes-d.since)/farReadDivisor) {
		d.wanted = max(d.wanted, d.farthest+d.farthest/4)
	}
	d.readBytes, d.farthest = 0, 0
	return d.wanted
}
