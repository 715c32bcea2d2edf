package replica

import (
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// plantedReset implements the planted bug invariant.Reset: the replica continues from its state
// with an empty log, and forgets its vote.
func plantedReset(f StoredState, applied uint64) Start {
	p := storage.LogPosition{Index: applied, Term: f.HardState.Term}
	return Start{
		Fresh: true, Truncated: p, Last: p, Applied: applied,
		HardState: storage.HardState{Term: p.Term, Commit: applied},
	}
}

// staleTo returns the last index of a stale tail.
func (l *logView) staleTo() uint64 {
	if invariant.Broken(invariant.StaleTail) {
		return min(l.confirmed, l.written)
	}
	return l.written
}
