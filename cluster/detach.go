package cluster

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/storage"
)

// Detacher is implemented by a StateMachine that can do without a spill of its unsettled entries. Such entries are
// detached instead: they leave the raft log, but stay in the log's files, and the state records their places. Durable and
// SpilledView must treat a detached entry like a spilled one. The collector (collector.go) frees the files later.
//
// The methods with a storage.Reader read only from it, or from the current state if it is nil. Detach and SpillDetached
// are called in the apply loop, and all other methods from any goroutine.
type Detacher interface {
	// Spilled returns the last entry that is spilled or detached.
	Spilled() uint64
	// Detach records the places of consecutive entries, from first on. It skips the entries that are already spilled.
	Detach(first uint64, places []storage.EntryPlace) error

	// DetachedPlace returns where an entry is stored. ok is false if the entry is not detached.
	DetachedPlace(r storage.Reader, index uint64) (p storage.EntryPlace, ok bool, err error)
	// DetachedRanges returns all ranges of detached entries.
	DetachedRanges(r storage.Reader) ([]storage.DetachedRange, error)
	// DetachedSizes returns the sizes in bytes of a range's entries, in order.
	DetachedSizes(x storage.DetachedRange) ([]uint32, error)
	// TakeReleased returns a range of indexes. It includes every detached entry of which a payload has stopped being
	// needed since the previous call.
	TakeReleased() (first, last uint64)

	// PlanDetachedSpill is SpillPlanner.PlanSpill for the detached entries from first on.
	PlanDetachedSpill(first, upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error)
	// SpillDetached is StateMachine.Spill for the range that starts at first. The spilled entries are no longer detached.
	SpillDetached(first, upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error)
}

func (e *Engine) mayDetach() bool { return e.cfg.MayDetach != nil && e.cfg.MayDetach() }

// detachStepEntries is how many entries are detached at a time, while the apply loop applies nothing.
const detachStepEntries = 256

// detach detaches the group's applied entries up to upTo, as far as that is possible. The caller must then spill up to
// the same index, which copies only what is left: usually nothing, or the entries in the log's newest file.
// detach reports whether it had to leave entries, although detaching is allowed.
func (g *raftGroup) detach(upTo uint64) (left bool) {
	e := g.engine
	sm, ok := g.sm.(Detacher)
	if !ok || !e.mayDetach() {
		return false
	}
	for more := true; more; {
		more = g.detachStep(sm, upTo)
	}
	return sm.Spilled() < upTo
}

// detachAll also detaches the entries in the log's newest file, because a full disk has no room to spill them.
func (g *raftGroup) detachAll() {
	if upTo := g.applied.Load(); g.detach(upTo) && g.engine.cfg.Log.StartSegment() == nil { // the spill that follows meets the log's error
		g.detach(upTo)
	}
}

// detachStep detaches the next entries, and reports whether it has detached any.
func (g *raftGroup) detachStep(sm Detacher, upTo uint64) bool {
	e := g.engine
	e.collector.detaching.Lock()
	defer e.collector.detaching.Unlock()
	first := sm.Spilled() + 1
	places, err := e.cfg.Log.Detach(g.id, first, min(upTo, first+detachStepEntries-1))
	if err != nil || len(places) == 0 { // the log reports its own failures as fatal
		return false
	}
	g.hasDetached.Store(true)
	err = g.applier.call(func() error {
		if err := g.checkStateUsable(); err != nil {
			return err
		}
		err := catchPanic(func() error { return sm.Detach(first, places) })
		if err != nil {
			g.fail(fmt.Errorf("detach entries from %d: %w", first, err))
		}
		return err
	})
	return err == nil // the spill that follows meets the same error
}

// checkDetached returns storage.ErrCorrupt if the state refers to a file that the log does not have.
func (g *raftGroup) checkDetached() error {
	sm, ok := g.sm.(Detacher)
	if !ok {
		return nil
	}
	ranges, err := sm.DetachedRanges(nil)
	if err != nil {
		return err
	}
	g.hasDetached.Store(len(ranges) > 0)
	return g.engine.cfg.Log.CheckSegments(ranges)
}

// readStored appends n bytes of an applied entry's data, starting at off, to dst. The entry may be in the log or
// detached. If it is neither, the error is storage.ErrCompacted.
func (g *raftGroup) readStored(index uint64, off, n int, dst []byte) ([]byte, error) {
	log := g.engine.cfg.Log
	grown, err := log.ReadAt(g.id, index, off, n, dst)
	if !errors.Is(err, storage.ErrCompacted) || !g.hasDetached.Load() {
		return grown, err
	}
	sm := g.sm.(Detacher)
	place, err := placeOf(sm, nil, index)
	if err != nil {
		return dst, err
	}
	if grown, err = log.ReadDetached(g.id, index, place, off, n, dst); err != nil {
		// The collector may have spilled the entry and freed its file meanwhile. That is no damage.
		if _, gone := placeOf(sm, nil, index); gone != nil {
			return dst, gone
		}
		if errors.Is(err, storage.ErrMissing) { // stop even an only replica, because its packets are intact once the file is back
			g.fail(err)
		}
	}
	return grown, err
}

// placeOf returns where a detached entry is stored, or storage.ErrCompacted if the entry is not detached.
func placeOf(sm Detacher, r storage.Reader, index uint64) (storage.EntryPlace, error) {
	place, ok, err := sm.DetachedPlace(r, index)
	if err == nil && !ok {
		err = storage.ErrCompacted
	}
	return place, err
}

// readDetachedEntry is the part of readEntry for an entry that is detached in r.
func (g *raftGroup) readDetachedEntry(r storage.Reader, index uint64) ([]byte, error) {
	e := g.engine
	place, err := placeOf(g.sm.(Detacher), r, index)
	if err != nil {
		return nil, fmt.Errorf("read entry %d of group %d: %w", index, g.id, err)
	}
	data, err := e.cfg.Log.ReadDetached(g.id, index, place, 0, int(place.Size), nil)
	if g.maySalvage(index, err) {
		return e.cfg.Log.SalvageDetached(g.id, index, place)
	}
	return data, err
}

// detachedSpill is the spillSource of one range of detached entries.
type detachedSpill struct {
	sm   Detacher
	next uint64 // the first entry that is not spilled yet
}

// PlanSpill implements slicePlanner.
func (s *detachedSpill) PlanSpill(upTo uint64, budget int, need func(index uint64, from, to int)) (uint64, error) {
	return s.sm.PlanDetachedSpill(s.next, upTo, budget, need)
}

// Spill implements spillSource.
func (s *detachedSpill) Spill(upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error) {
	reached, copied, err = s.sm.SpillDetached(s.next, upTo, budget, read)
	s.next = max(s.next, reached+1)
	return reached, copied, err
}
