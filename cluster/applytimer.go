package cluster

import (
	"sync/atomic"
	"time"
)

// slowApplyPeriod is for how long a slow entry is reported after its end.
const slowApplyPeriod = time.Minute

// applyTimer is how long a group takes to apply an entry: all others of the group wait that long. The applier writes it, and
// anybody reads it, also while an entry is being applied.
type applyTimer struct {
	origin       time.Time
	currentStart atomic.Int64 // when the present entry's turn began, since born; 0: none is being applied
	slowest      atomic.Int64 // of the last busyWindow
	slowestEnd   atomic.Int64 // when that one was applied, since born
}

func (p *applyTimer) begin() time.Duration {
	at := time.Since(p.origin)
	p.currentStart.Store(int64(at))
	return at
}

// end returns how long the entry took that began at a time.
func (p *applyTimer) end(at time.Duration) time.Duration {
	now := time.Since(p.origin)
	took := now - at
	if int64(took) > p.slowest.Load() || now-time.Duration(p.slowestEnd.Load()) > slowApplyPeriod {
		p.slowest.Store(int64(took))
		p.slowestEnd.Store(int64(now))
	}
	p.currentStart.Store(0)
	return took
}

// current is for how long the present entry is being applied.
func (p *applyTimer) current() time.Duration {
	if began := p.currentStart.Load(); began != 0 {
		return time.Since(p.origin) - time.Duration(began)
	}
	return 0
}

// recentMax is the longest time that one entry took within the last minute, or takes now.
func (p *applyTimer) recentMax() time.Duration {
	took := p.current()
	if time.Since(p.origin)-time.Duration(p.slowestEnd.Load()) <= slowApplyPeriod {
		took = max(took, time.Duration(p.slowest.Load()))
	}
	return took
}

// longestCurrentApply is for how long any group's present entry is being applied.
func (e *Engine) longestCurrentApply() (most float64) {
	for _, g := range e.allGroups() {
		most = max(most, g.applyTimer.current().Seconds())
	}
	return most
}
