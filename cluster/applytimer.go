package cluster

import (
	"sync/atomic"
	"time"
)

// slowApplyPeriod is how long a slow entry is still reported after it was applied.
const slowApplyPeriod = time.Minute

// applyTimer measures how long a group takes to apply an entry, which delays its later entries. The
// apply loop writes it. Any goroutine may read it, also while an entry is being applied.
type applyTimer struct {
	origin       time.Time
	currentStart atomic.Int64 // start of the current entry, since origin; 0 if there is none
	total        atomic.Int64 // of all entries that have ended
	slowest      atomic.Int64 // longest duration within slowApplyPeriod
	slowestEnd   atomic.Int64 // end of that slowest entry, since origin
}

func (p *applyTimer) begin() time.Duration {
	at := time.Since(p.origin)
	p.currentStart.Store(int64(at))
	return at
}

// end records and returns the duration of the entry that started at the given time.
func (p *applyTimer) end(at time.Duration) time.Duration {
	now := time.Since(p.origin)
	took := now - at
	if int64(took) > p.slowest.Load() || now-time.Duration(p.slowestEnd.Load()) > slowApplyPeriod {
		p.slowest.Store(int64(took))
		p.slowestEnd.Store(int64(now))
	}
	p.currentStart.Store(0)
	p.total.Add(int64(took))
	return took
}

// current returns how long the current entry has taken so far, or 0.
func (p *applyTimer) current() time.Duration {
	if began := p.currentStart.Load(); began != 0 {
		return time.Since(p.origin) - time.Duration(began)
	}
	return 0
}

// recentMax returns the longest duration of an entry within slowApplyPeriod, including the current
// entry.
func (p *applyTimer) recentMax() time.Duration {
	took := p.current()
	if time.Since(p.origin)-time.Duration(p.slowestEnd.Load()) <= slowApplyPeriod {
		took = max(took, time.Duration(p.slowest.Load()))
	}
	return took
}

// longestCurrentApply returns the seconds that the oldest of the entries now being applied has taken so far.
func (e *Engine) longestCurrentApply() (most float64) {
	for _, g := range e.allGroups() {
		most = max(most, g.applyTimer.current().Seconds())
	}
	return most
}
