package cluster

import (
	"slices"
	"time"
)

// spiller runs the spills of all groups, one slice at a time. Each slice runs in its group's apply loop, between two
// entries. If each loop spilled by itself, a round of the truncator would take all cores at once, and each group could
// exceed the round's budget by a slice.
type spiller struct {
	engine   *Engine
	requests workQueue[*spillRequest]
	active   []*spillRequest
	// nextCheap is the earliest time for the next slice of a cheap spill. cheapTimer wakes the loop at that time.
	nextCheap  time.Time
	cheapTimer *time.Timer
}

func newSpiller(e *Engine) *spiller {
	p := &spiller{engine: e, requests: newWorkQueue[*spillRequest]()}
	p.cheapTimer = time.AfterFunc(time.Hour, p.requests.wake)
	p.cheapTimer.Stop()
	return p
}

// After each slice of a cheap spill, spilling pauses for spillPauseFactor times the duration of the
// slice, at most maxSpillPause. A slice delays its group's entries, so many slices in a row
// would cause a latency spike.
const (
	spillPauseFactor = 4
	maxSpillPause    = 4 * time.Millisecond
)

func (p *spiller) loop() {
	for woken(p.engine.ctx, p.requests.wakeup) {
		requests := p.requests.take()
		p.active = append(p.active, requests...)
		p.requests.recycle(requests)
		if len(p.active) > 0 {
			p.runNext()
		}
	}
}

// runNext runs one slice of one request, and wakes the loop again if work remains.
func (p *spiller) runNext() {
	next := p.pick()
	s := p.active[next]
	if rest := time.Until(p.nextCheap); rest > 0 && s.cheapUpTo != 0 && s.slice == nil {
		p.cheapTimer.Reset(rest)
		return
	}
	result, ended := p.runSlice(s)
	if ended || s.needsRead() {
		p.active = slices.Delete(p.active, next, next+1)
	}
	switch {
	case ended:
		p.engine.spillReader.release(s)
		s.done <- result
	case s.needsRead():
		p.engine.spillReader.requests.push(s)
	}
	if len(p.active) > 0 {
		p.requests.wake()
	}
}

// pick returns the position of the next request in active: one whose slice is in memory,
// or else an urgent one, or else the oldest.
func (p *spiller) pick() int {
	if i := slices.IndexFunc(p.active, func(s *spillRequest) bool { return s.slice != nil }); i >= 0 {
		return i
	}
	return max(0, slices.IndexFunc(p.active, func(s *spillRequest) bool { return s.cheapUpTo == 0 }))
}

// runSlice waits until the group's apply loop has advanced the request. The result is valid if the request has ended.
func (p *spiller) runSlice(s *spillRequest) (result spillResult, ended bool) {
	result.request = s
	result.err = s.group.applier.call(func() (err error) {
		begin := time.Now()
		ended, err = s.advance()
		if end := time.Now(); s.cheapUpTo != 0 {
			p.nextCheap = end.Add(min(spillPauseFactor*end.Sub(begin), maxSpillPause))
		}
		if ended && s.forView { // in the same call, so that no entry is applied between the end of the spill and the view
			result.view = s.group.openView()
		}
		return err
	})
	return result, ended || result.err != nil
}
