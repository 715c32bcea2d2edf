package cluster

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/storage"
)

// spillRequest asks the spiller to copy the payloads that are still needed from a group's
// entries up to upTo into the state. The result is sent to done, which must have buffer space for
// it.
type spillRequest struct {
	group *raftGroup
	upTo  uint64
	// detached, if set, is the range of detached entries to spill. Otherwise the entries are those in the log.
	detached *detachedSpill
	// cheapUpTo, if not 0, makes this a cheap spill. It covers only entries that are almost
	// entirely settled, and at most up to cheapUpTo; upTo tracks how far that is. A cheap spill has
	// low priority.
	cheapUpTo uint64
	// canWait is passed to StateMachine.SpillableIndex.
	canWait bool
	// skipSurvey makes a cheap spill cover all entries up to cheapUpTo.
	skipSurvey bool
	// givesWay makes the spill background work, unless the logs are near their limit.
	givesWay bool
	// bytesLeft is how many bytes may still be copied; nil means no limit. Requests may share the
	// counter, because the spiller runs one slice at a time.
	bytesLeft *int64
	done      chan<- spillResult
	// forView replaces upTo. The result then has a view of the state at a moment when all applied entries are spilled.
	forView bool
	rounds  int

	surveying bool        // a cheap spill may extend beyond upTo
	slice     *spillSlice // planned and not yet copied, or nil
	scratch   []byte      // for spillSlice.entryData
}

// spillSource has the entries that a request spills. It may also implement slicePlanner.
type spillSource interface {
	Spill(upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error)
}

func (s *spillRequest) source() spillSource {
	if s.detached != nil {
		return s.detached
	}
	return s.group.sm
}

// isPaced reports whether the next slice waits for Engine.background. The later rounds of a spill
// for a view do not, because they must catch up with new entries. Nor does any spill while
// the round for a full disk waits for it.
func (s *spillRequest) isPaced() bool {
	e := s.group.engine
	return s.givesWay && s.rounds <= 1 && e.SpillPressure() == 0 && !e.truncator.diskFull.Load()
}

// needsRead reports whether the planned slice must go to the spillReader.
func (s *spillRequest) needsRead() bool {
	return s.slice != nil && !s.slice.loaded && len(s.slice.entries) > 0 && (s.bytesLeft == nil || *s.bytesLeft > 0)
}

type spillResult struct {
	request *spillRequest
	view    *StateView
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
func (s *spillRequest) readEntry(index uint64) (data []byte, err error) {
	if s.bytesLeft != nil && *s.bytesLeft <= 0 {
		return nil, storage.ErrNoRoom
	}
	if data = s.slice.entryData(index, &s.scratch); data == nil {
		data, err = s.group.readEntry(nil, index)
	}
	if s.bytesLeft != nil && int64(len(data))-spillOvershootBytes > *s.bytesLeft {
		return nil, storage.ErrNoRoom
	}
	return data, err
}

// advance copies one slice, or plans a slice that must be read first. It runs in the apply loop.
func (s *spillRequest) advance() (done bool, err error) {
	g := s.group
	if err := g.checkStateUsable(); err != nil {
		return false, err
	}
	if s.forView && (s.rounds == 0 || s.rounds > maxReadAheadRounds) {
		s.rounds, s.upTo = s.rounds+1, g.applied.Load()
	}
	budget := s.sliceBudget()
	err = catchPanic(func() (err error) {
		if s.slice == nil {
			if err := s.prepareSlice(budget); err != nil || s.needsRead() {
				return err
			}
		}
		done, err = s.copySlice(budget)
		return err
	})
	if err != nil && !errors.Is(err, storage.ErrNoRoom) {
		g.fail(fmt.Errorf("spill entries up to %d: %w", s.upTo, err))
	}
	return done, err
}

// sliceBudget returns how many bytes the next slice may copy.
func (s *spillRequest) sliceBudget() int {
	budget := s.group.engine.cfg.SpillBytes
	if s.forView {
		// Entries that are applied during a round are left to the next round. Each round doubles
		// the budget, up to 64 times, so that the spill catches up.
		budget <<= min(s.rounds-1, 6)
	}
	if s.bytesLeft != nil {
		budget = int(min(int64(budget), max(*s.bytesLeft, minSpillSliceBytes)))
	}
	return budget
}

// maxReadAheadRounds is the last round of a spill for a view that uses the spillReader. Later rounds
// read in the apply loop: the last one must end before another entry is applied.
const maxReadAheadRounds = 3

// prepareSlice extends a cheap spill as far as it stays cheap, and plans the next slice if the state
// machine can.
func (s *spillRequest) prepareSlice(budget int) (err error) {
	before := s.upTo
	switch {
	case s.skipSurvey:
		s.upTo = s.cheapUpTo
	case s.cheapUpTo != 0:
		if s.upTo, err = s.group.sm.SpillableIndex(s.cheapUpTo, s.canWait); err != nil {
			return err
		}
	}
	// SpillableIndex examines only some entries per call, so it is called while it advances.
	s.surveying = s.upTo < s.cheapUpTo && s.upTo != before
	if p, ok := s.source().(slicePlanner); ok && s.rounds <= maxReadAheadRounds {
		s.slice, err = planSlice(p, s.upTo, budget)
	}
	return err
}

// copySlice copies one slice into the state, and reports whether the request is done.
func (s *spillRequest) copySlice(budget int) (done bool, err error) {
	g, upTo := s.group, s.upTo
	if s.slice != nil {
		upTo = min(upTo, s.slice.upTo)
	}
	reached, copied, err := s.source().Spill(upTo, budget, s.readEntry)
	if s.bytesLeft != nil {
		*s.bytesLeft -= int64(copied)
	}
	if reached >= upTo {
		g.engine.spillReader.release(s)
	}
	g.spilledTo.Store(max(g.spilledTo.Load(), reached))
	g.engine.truncator.updatePressure()
	switch now := g.applied.Load(); {
	case errors.Is(err, storage.ErrNoRoom) && !s.forView:
		s.upTo = reached // stop at the last entry that fitted
		return true, nil
	case err != nil:
		return false, err
	case s.forView && reached >= s.upTo && s.upTo < now:
		s.rounds, s.upTo = s.rounds+1, now
		return false, nil
	case reached >= s.upTo && !s.surveying:
		return true, nil
	case s.cheapUpTo != 0 && len(g.engine.truncator.oversizeTruncations()) > 0:
		// Stop early: the oversized log cannot be truncated before this round has ended.
		s.upTo = min(s.upTo, reached)
		return true, nil
	}
	return false, nil
}
