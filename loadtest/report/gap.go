package report

import (
	"sync/atomic"
	"time"
)

// Gap measures the longest time without an event between Begin and End. Times are measured from the
// test's start. It is safe for concurrent use.
type Gap struct {
	last, longest atomic.Int64
	watching      atomic.Bool
}

// Begin starts measuring.
func (g *Gap) Begin(at time.Duration) {
	g.last.Store(int64(at))
	g.watching.Store(true)
}

// Event records an event.
func (g *Gap) Event(at time.Duration) {
	if !g.watching.Load() {
		return
	}
	g.advance(int64(at))
}

func (g *Gap) advance(at int64) {
	// Concurrent calls may arrive slightly out of order. Ignore times before the last event.
	for {
		last := g.last.Load()
		if at <= last {
			return
		}
		if !g.last.CompareAndSwap(last, at) {
			continue
		}
		for gap := at - last; ; {
			longest := g.longest.Load()
			if gap <= longest || g.longest.CompareAndSwap(longest, gap) {
				return
			}
		}
	}
}

// End stops measuring. The time since the last event counts as a gap too.
func (g *Gap) End(at time.Duration) {
	if g.watching.Swap(false) {
		g.advance(int64(at))
	}
}

// Longest returns the longest time without an event.
func (g *Gap) Longest() time.Duration { return time.Duration(g.longest.Load()) }
