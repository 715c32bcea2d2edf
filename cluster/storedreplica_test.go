package cluster

import (
	"testing"

	"github.com/waystation/waystation/storage"
)

func TestCopyIsFoundAndReplayed(t *testing.T) {
	withRig(t, func(r *engineRig) {
		sm, log := r.seed(2), r.cfg.Log
		r.writeLog(func(b *storage.LogBatch) {
			b.Append(2, []storage.Entry{proposedEntry(6, 6, 6), changeEntry(7, 6, learnerChange(4)), proposedEntry(8, 6, 6), changeEntry(9, 6, learnerChange(5)), {Index: 10, Term: 7}})
			b.SetHardState(2, storage.HardState{Term: 8, Commit: 7})
			b.PutNodeRecord(quarantineKey(2), []byte("\x01\x00\x00\x00\x00\x00\x00\x00\x01why"))
			b.PutReplica(storage.ReplicaRecord{Group: 3, Replica: 1, State: storage.ReplicaLive})
			b.PutReplica(storage.ReplicaRecord{Group: 4, Replica: 1, State: storage.ReplicaTombstone})
		})
		for _, g := range []storage.RaftGroupID{3, 4, 5} {
			_, err := FindStoredReplica(log, g, (&tracedMachine{r: r}).Applied)
			r.is(err, ErrNoGroup)
		}
		_, err := FindStoredReplica(log, 2, func() (uint64, []byte, error) { return 0, nil, storage.ErrCorrupt })
		r.is(err, ErrQuarantined)
		c, err := FindStoredReplica(log, 2, sm.Applied)
		r.must(err)
		r.equal("copy", c, StoredReplica{
			Group: 2, Replica: 1, Applied: 5, Commit: 7, Truncated: storage.LogPosition{Index: 5, Term: 5}, Last: storage.LogPosition{Index: 10, Term: 7},
			Term: 8, Conf: withLearner(), TimeMs: 800, Quarantined: "why",
		})
		steps := []string{"apply 6", "conf 7", "apply 8", "conf 9", "apply 10", "spill 10"}
		for i, step := range steps {
			r.failAt(step, errInjected)
			r.is(c.Replay(log, sm), errInjected)
			r.expect(steps[:i+1]...)
		}
		reached := uint64(8)
		sm.spill = func(uint64, int) (uint64, int, error) { reached++; return reached, 0, nil }
		c.Applied = 9
		r.must(c.Replay(log, sm))
		r.expect("apply 10", "spill 10", "spill 10")
	})
}

func TestBetterCopy(t *testing.T) {
	worstFirst := []StoredReplica{
		{Quarantined: "a", Last: storage.LogPosition{Term: 9, Index: 8}},
		{Quarantined: "b", Last: storage.LogPosition{Term: 9, Index: 9}},
		{Last: storage.LogPosition{Term: 1, Index: 7}},
		{Last: storage.LogPosition{Term: 2, Index: 3}},
		{Last: storage.LogPosition{Term: 2, Index: 4}},
	}
	for i, a := range worstFirst {
		for j, b := range worstFirst {
			if a.BetterThan(b) != (i > j) {
				t.Errorf("copy %d is better than copy %d: %v", i, j, a.BetterThan(b))
			}
		}
	}
}
