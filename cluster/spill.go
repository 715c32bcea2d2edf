package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/storage"
)

// spillRequest asks the apply loop to copy the payloads that are still needed from a group's
// entries up to upTo into the state. The result is sent to done, which must have buffer space for
// it.
type spillRequest struct {
	group *raftGroup
	upTo  uint64
	// cheapUpTo, if not 0, makes this a cheap spill. It covers only entries that are almost
	// entirely settled, and at most up to cheapUpTo; upTo tracks how far that is. A cheap spill has
	// low priority.
	cheapUpTo uint64
	// canWait is passed to StateMachine.SpillableIndex.
	canWait bool
	// bytesLeft is how many bytes may still be copied; nil means no limit. Requests may share the
	// counter, because only the apply loop uses it.
	bytesLeft *int64
	done      chan<- spillResult
	// view, if set, is used instead of done. It receives a view of the state at a moment when all
	// applied entries are spilled.
	view   chan<- viewResult
	rounds int
}

type spillResult struct {
	request *spillRequest
	err     error
}

// minSpillSliceBytes is the smallest budget of a slice, however small bytesLeft is. The slice's
// batch holds other records besides payloads.
const minSpillSliceBytes = 64 << 10

// spillOvershootBytes is by how much an entry may exceed bytesLeft and still be read. Only its
// unsettled part is copied, and that part may fit.
const spillOvershootBytes = 1 << 20

// readEntry returns the data of an entry to spill, or storage.ErrNoRoom if bytesLeft does not allow
// it.
func (s *spillRequest) readEntry(index uint64) ([]byte, error) {
	if s.bytesLeft != nil && *s.bytesLeft <= 0 {
		return nil, storage.ErrNoRoom
	}
	data, err := s.group.readEntry(index)
	if s.bytesLeft != nil && int64(len(data))-spillOvershootBytes > *s.bytesLeft {
		return nil, storage.ErrNoRoom
	}
	return data, err
}

func (a *applier) requestSpill(s *spillRequest) {
	a.spillRequests.push(s)
	a.jobs.wake()
}

// After each slice of a cheap spill, spilling pauses for spillPauseFactor times the duration of the
// slice, at most maxSpillPause. A slice delays the entries of all groups, so many slices in a row
// would cause a latency spike.
const (
	spillPauseFactor = 4
	maxSpillPause    = 4 * time.Millisecond
)

// spillSlice runs one slice of one spill request, urgent requests first, and wakes the loop again
// if work remains.
func (a *applier) spillSlice() {
	requests := a.spillRequests.take()
	a.activeSpills = append(a.activeSpills, requests...)
	a.spillRequests.recycle(requests)
	if len(a.activeSpills) == 0 {
		return
	}
	next := max(0, slices.IndexFunc(a.activeSpills, func(s *spillRequest) bool { return s.cheapUpTo == 0 }))
	s := a.activeSpills[next]
	if s.cheapUpTo != 0 {
		if rest := time.Until(a.nextCheapSpill); rest > 0 {
			a.cheapSpillTimer.Reset(rest)
			return
		}
	}
	begin := time.Now()
	done, err := a.spillOnce(s)
	if s.cheapUpTo != 0 {
		end := time.Now()
		a.nextCheapSpill = end.Add(min(spillPauseFactor*end.Sub(begin), maxSpillPause))
	}
	if done || err != nil {
		if s.view != nil {
			a.completeSpilledView(s, err)
		} else {
			s.done <- spillResult{s, err}
		}
		a.activeSpills = slices.Delete(a.activeSpills, next, next+1)
	}
	if len(a.activeSpills) > 0 {
		a.jobs.wake()
	}
}

func (a *applier) spillOnce(s *spillRequest) (done bool, err error) {
	g := s.group
	if err := g.checkStateUsable(); err != nil {
		return false, err
	}
	budget := a.engine.cfg.SpillBytes
	if s.view != nil {
		// Entries that are applied during a round are left to the next round. Each round doubles
		// the budget, up to 64 times, so that the spill catches up.
		if s.rounds == 0 {
			s.rounds, s.upTo = 1, g.applied.Load()
		}
		budget <<= min(s.rounds-1, 6)
	}
	if s.bytesLeft != nil {
		budget = int(min(int64(budget), max(*s.bytesLeft, minSpillSliceBytes)))
	}
	err = catchPanic(func() (err error) {
		before := s.upTo
		if s.cheapUpTo != 0 {
			if s.upTo, err = g.sm.SpillableIndex(s.cheapUpTo, s.canWait); err != nil {
				return err
			}
		}
		reached, copied, err := g.sm.Spill(s.upTo, budget, s.readEntry)
		if s.bytesLeft != nil {
			*s.bytesLeft -= int64(copied)
		}
		if errors.Is(err, storage.ErrNoRoom) && s.view == nil {
			s.upTo, done = reached, true // stop at the last entry that fitted
			return nil
		}
		done = reached >= s.upTo
		// SpillableIndex examines only some entries per call, so continue while it advances. Stop early if
		// a log is too long: that log cannot be truncated before this round of the truncator has
		// ended.
		done = done && (s.upTo >= s.cheapUpTo || s.upTo == before || len(a.engine.truncator.oversizeTruncations()) > 0)
		if now := g.applied.Load(); done && s.view != nil && s.upTo < now {
			s.rounds, s.upTo, done = s.rounds+1, now, false
		}
		return err
	})
	if err != nil && !errors.Is(err, storage.ErrNoRoom) {
		g.fail(fmt.Errorf("spill entries up to %d: %w", s.upTo, err))
	}
	return done, err
}
