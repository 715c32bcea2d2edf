package storagetest

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// testDiscipline uses the log and the state of a few groups in the same way as the raft engine does. Entries are synced
// to the log, then applied together with their index in one state batch. The log is truncated only to the durable
// applied index. After any crash, replay must apply every acknowledged entry exactly once.
func testDiscipline(t *testing.T, d Disk, r *rand.Rand) {
	n := &engineModel{r: r}
	for range 5 {
		n.open(t, d)
		n.replay(t)
		for range r.IntN(60) {
			n.step(t)
		}
		d.Crash(r.Uint64())
	}
	n.open(t, d)
	n.replay(t)
	testkit.NoError(t, n.log.Close())
	testkit.NoError(t, n.state.Close())
}

type engineModel struct {
	r       *rand.Rand
	log     *raftlog.Log
	state   *storage.State
	acked   [crashGroups]uint64 // the last entry that was synced
	applied [crashGroups]uint64
}

func (n *engineModel) open(t *testing.T, d Disk) {
	t.Helper()
	n.log, n.state = openLog(t, d), openState(t, d)
}

func appliedKey(g storage.RaftGroupID) []byte { return fmt.Appendf(nil, "%d/applied", g) }

func effectKey(g storage.RaftGroupID, index uint64) []byte {
	return fmt.Appendf(nil, "%d/effect/%016x", g, index)
}

// replay checks the invariants that a start relies on, and applies the rest of the log.
func (n *engineModel) replay(t *testing.T) {
	t.Helper()
	for g := range storage.RaftGroupID(crashGroups) {
		first, last := n.log.Bounds(g)
		applied := testkit.Must(numberAt(n.state, appliedKey(g)))
		if last < n.acked[g] {
			t.Fatalf("group %d: entry %d was acknowledged, the log ends at %d: %v", g, n.acked[g], last, n.log.Damaged(g))
		}
		if applied+1 < first {
			t.Fatalf("group %d: applied %d, but the log begins at %d: a hole", g, applied, first)
		}
		if applied > last {
			t.Fatalf("group %d: applied %d, but the log ends at %d: %v", g, applied, last, n.log.Damaged(g))
		}
		n.applied[g], n.acked[g] = applied, last
		for n.applied[g] < last {
			n.apply(t, g)
		}
		n.checkEffects(t, g)
	}
}

func (n *engineModel) step(t *testing.T) {
	t.Helper()
	g := storage.RaftGroupID(n.r.IntN(crashGroups))
	switch n.r.IntN(8) {
	case 0, 1, 2:
		n.append(t)
	case 3, 4, 5:
		if n.applied[g] < n.acked[g] {
			n.apply(t, g)
		}
	case 6:
		testkit.NoError(t, n.state.Flush())
	case 7:
		n.truncate(t, g)
	}
}

func (n *engineModel) append(t *testing.T) {
	t.Helper()
	b := n.log.NewBatch()
	last := n.acked
	for g := range storage.RaftGroupID(crashGroups) {
		for range n.r.IntN(3) {
			last[g]++
			b.Append(g, entries(last[g], last[g], 1, n.r.IntN(50_000)))
		}
	}
	testkit.NoError(t, b.Commit(true))
	n.acked = last
}

func (n *engineModel) apply(t *testing.T, g storage.RaftGroupID) {
	t.Helper()
	index := n.applied[g] + 1
	es := testkit.Must(n.log.Entries(g, index, index+1, 1))
	b := n.state.NewBatch()
	b.Set(effectKey(g, index), es[0].Data[:min(8, len(es[0].Data))])
	b.Set(appliedKey(g), number(index))
	testkit.NoError(t, b.Commit())
	n.applied[g] = index
}

func (n *engineModel) truncate(t *testing.T, g storage.RaftGroupID) {
	t.Helper()
	view, done := n.state.Durable()
	durable := testkit.Must(numberAt(view, appliedKey(g)))
	done()
	if durable > n.applied[g] {
		t.Fatalf("group %d: durable %d is ahead of applied %d", g, durable, n.applied[g])
	}
	b := n.log.NewBatch()
	b.Truncate(g, storage.LogPosition{Index: durable, Term: 1})
	testkit.NoError(t, b.Commit(n.r.IntN(2) == 0))
}

func (n *engineModel) checkEffects(t *testing.T, g storage.RaftGroupID) {
	t.Helper()
	next := uint64(1)
	lower, upper := effectKey(g, 0), effectKey(g, ^uint64(0))
	testkit.NoError(t, n.state.Scan(lower, upper, func(k, _ []byte) bool {
		if string(k) != string(effectKey(g, next)) {
			t.Fatalf("group %d: found effect %s, want that of entry %d", g, k, next)
		}
		next++
		return true
	}))
	if next-1 != n.applied[g] {
		t.Fatalf("group %d: applied %d, effects up to %d", g, n.applied[g], next-1)
	}
}
