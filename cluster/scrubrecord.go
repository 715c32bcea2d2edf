package cluster

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/storage"
)

// ScrubPendingError means that this node's files may still hold erased content.
type ScrubPendingError struct{ Reason string }

func (e *ScrubPendingError) Error() string { return e.Reason }

// scrubRecord says that the node's files hold nothing that a group has erased up to index. It is
// valid for one replica only: a later one may start from a snapshot that is older than the erase.
type scrubRecord struct {
	replica storage.ReplicaID
	index   uint64
}

// allErases is the index in the record of a removed replica, of which nothing is left.
const allErases = math.MaxUint64

const (
	scrubRecordVersion = 1
	scrubRecordSize    = 1 + 8 + 8
)

func scrubKey(g storage.RaftGroupID) []byte { return groupKey("scrubbed/", g) }

func (r scrubRecord) marshal() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{scrubRecordVersion}, uint64(r.replica)), r.index)
}

func parseScrubRecord(b []byte) (r scrubRecord, ok bool) {
	if len(b) != scrubRecordSize || b[0] != scrubRecordVersion {
		return r, false
	}
	return scrubRecord{storage.ReplicaID(binary.BigEndian.Uint64(b[1:])), binary.BigEndian.Uint64(b[9:])}, true
}

// scrubbedIndex returns up to which entry a replica's erases are scrubbed. An unreadable record
// counts as 0, so that another pass replaces it.
func (e *Engine) scrubbedIndex(g storage.RaftGroupID, id storage.ReplicaID) uint64 {
	b, err := e.cfg.Log.NodeRecord(scrubKey(g))
	if r, ok := parseScrubRecord(b); err == nil && ok && r.replica == id {
		return r.index
	}
	return 0
}

// unscrubbedErase returns the index of the replica's last erase, and whether it needs a scrub.
func (g *raftGroup) unscrubbedErase() (index uint64, ok bool) {
	if sm, erases := g.sm.(Eraser); erases {
		index = sm.LastErase()
	}
	return index, index > 0 && index > g.engine.scrubbedIndex(g.id, g.replica)
}

// ConfirmScrub returns nil if this node's files hold nothing that group g has erased up to entry
// index. Otherwise it starts a scrub if one is needed, and returns a *ScrubPendingError or the error
// of a read. It does not wait for the scrub.
//
// A running replica scrubs without this call. A removed replica learns of no erase, so it is scrubbed
// only on request; sm is the state machine that a new replica of g would get.
func (e *Engine) ConfirmScrub(g storage.RaftGroupID, index uint64, sm StateMachine) error {
	gr, s := e.group(g), e.scrubber
	r, found, err := storedRecord(e.cfg.Log, g)
	switch {
	case err != nil:
		return err
	case !found && e.cfg.Log.Damaged(g) == nil, e.scrubbedIndex(g, r.Replica) >= index:
		return nil
	case gr == nil && r.State != storage.ReplicaTombstone:
		return &ScrubPendingError{"its replica is not running yet"}
	case gr == nil:
		s.mu.Lock()
		s.removed[g] = sm
		s.mu.Unlock()
	case gr.failure.Load() != nil:
		return &ScrubPendingError{"its replica has stopped, and must be restarted or replaced first"}
	case gr.applied.Load() < index:
		return &ScrubPendingError{"its replica has not applied the erase yet"}
	}
	s.wake()
	if s.isHeld(g, index) {
		return &ScrubPendingError{"deleting the copies that it has prepared for a split"}
	}
	if activity := s.activity.Load(); activity != nil {
		return &ScrubPendingError{*activity}
	}
	return &ScrubPendingError{"starting"}
}

// ConfirmRemoval is ConfirmScrub for all content of a group whose replica this node has removed, or has never had.
func (e *Engine) ConfirmRemoval(g storage.RaftGroupID, sm StateMachine) error {
	if e.group(g) != nil {
		return &ScrubPendingError{"its replica is not deleted yet"}
	}
	return e.ConfirmScrub(g, allErases, sm)
}

// scrubHold stands for a copy of a group's records that has the erases up to lastErase.
type scrubHold struct {
	group     storage.RaftGroupID
	lastErase uint64
}

// HoldScrubs announces a copy of a group's records under other keys of the state. No scrub of an erase after the entry lastErase begins
// until release is called. Call HoldScrubs before opening the view to copy, and release once the copy is deleted by State.Install or has
// all erases. The scrub then removes what remains of the deleted copy in shared tables.
func (e *Engine) HoldScrubs(g storage.RaftGroupID, lastErase uint64) (release func()) {
	s, hold := e.scrubber, &scrubHold{g, lastErase}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds = append(s.holds, hold)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.holds = slices.DeleteFunc(s.holds, func(h *scrubHold) bool { return h == hold })
		s.wake()
	}
}

// isHeld reports whether a copy of a group's records may lack the erase in the entry index.
func (s *scrubber) isHeld(g storage.RaftGroupID, index uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.holds, func(h *scrubHold) bool { return h.group == g && h.lastErase < index })
}

// PendingScrubs returns the number of this node's replicas whose erased content is known to be still
// on disk.
func (e *Engine) PendingScrubs() int {
	e.scrubber.mu.Lock()
	n := len(e.scrubber.removed)
	e.scrubber.mu.Unlock()
	for _, g := range e.allGroups() {
		if _, ok := g.unscrubbedErase(); ok {
			n++
		}
	}
	return n
}
