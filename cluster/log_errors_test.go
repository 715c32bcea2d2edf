package cluster

import (
	"errors"
	"testing"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/storagetest"
)

// Each read of the log fails in turn. The caller must get the error, not a partial result.
func TestEveryLogReadErrorIsReturned(t *testing.T) {
	for name, run := range map[string]func(*engineRig, *storagetest.FailingKV, *tracedMachine) error{
		"open": func(r *engineRig, s *storagetest.FailingKV, _ *tracedMachine) error {
			_, err := raftlog.NewLog(s)
			return err
		},
		"add": func(r *engineRig, _ *storagetest.FailingKV, sm *tracedMachine) error {
			if err := r.AddGroup(0, 1, sm); err != nil {
				r.equal("the replica runs", r.Status(0).Err == nil, false)
				r.equal("an intact replica is quarantined", errors.Is(err, ErrQuarantined), false)
				return err
			}
			_, err := r.LostEntries(0)
			return err
		},
		"replay": func(r *engineRig, _ *storagetest.FailingKV, sm *tracedMachine) error {
			c, err := FindStoredReplica(r.cfg.Log, 0, sm.Applied)
			if err != nil {
				return err
			}
			return c.Replay(r.cfg.Log, sm)
		},
		"read": func(r *engineRig, _ *storagetest.FailingKV, _ *tracedMachine) error {
			_, err := r.cfg.Log.ReadAt(0, 8, 100, 19_000, nil)
			return err
		},
		"truncate and overwrite": func(r *engineRig, _ *storagetest.FailingKV, _ *tracedMachine) error {
			b := r.cfg.Log.NewBatch()
			b.Truncate(0, storage.LogPosition{Index: 6, Term: 6})
			b.Append(0, []storage.Entry{{Index: 8, Term: 7}})
			return b.Commit(true)
		},
	} {
		for n, reached := 1, true; reached && !t.Failed(); n++ {
			withRig(t, func(r *engineRig) {
				s := &storagetest.FailingKV{Store: memstore.New()}
				var err error
				r.cfg.Log, err = raftlog.NewLog(s)
				r.must(err)
				sm := r.seed(0)
				r.must(sm.store(r.state, 6, nil))
				r.writeLog(func(b *raftlog.LogBatch) {
					b.Append(0, []storage.Entry{proposedEntry(6, 6, 6), changeEntry(7, 6, learnerChange(4)), {Index: 8, Term: 6, Data: make([]byte, 20_000)}})
					b.SetHardState(0, storage.HardState{Term: 6, Commit: 6})
				})
				s.Until = n
				err = run(r, s, sm)
				reached, s.Until = s.Until <= 0, 0
				mayIgnore := err == nil && s.Failed == "iterator's Close" // this error is harmless, because all data was already read
				if reached && !mayIgnore && !errors.Is(err, storagetest.ErrInjected) || !reached && err != nil || s.Held != 0 {
					r.t.Errorf("%s, operation %d (%s): %v, %d not released", name, n, s.Failed, err, s.Held)
				}
			})
		}
	}
}
