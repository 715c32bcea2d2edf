package cluster

import (
	"errors"
	"io"
	"testing"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// flakyStore fails one read operation and counts open iterators. It is for one goroutine.
type flakyStore struct {
	*memstore.Store
	countdown, open int
}

func (s *flakyStore) fails() bool {
	s.countdown--
	return s.countdown == 0
}

func (s *flakyStore) Get(key []byte) ([]byte, io.Closer, error) {
	if s.fails() {
		return nil, nil, errInjected
	}
	return s.Store.Get(key)
}

func (s *flakyStore) Iter(lower, upper []byte) (storage.KVIter, error) {
	if s.fails() {
		return nil, errInjected
	}
	it, err := s.Store.Iter(lower, upper)
	s.open++
	return &flakyIter{KVIter: it, s: s}, err
}

type flakyIter struct {
	storage.KVIter
	s   *flakyStore
	err error
}

func (i *flakyIter) works() bool {
	if i.s.fails() {
		i.err = errInjected
	}
	return i.err == nil
}

func (i *flakyIter) First() bool          { return i.works() && i.KVIter.First() }
func (i *flakyIter) Last() bool           { return i.works() && i.KVIter.Last() }
func (i *flakyIter) Next() bool           { return i.works() && i.KVIter.Next() }
func (i *flakyIter) SeekGE(k []byte) bool { return i.works() && i.KVIter.SeekGE(k) }
func (i *flakyIter) Error() error         { return i.err }
func (i *flakyIter) Close() error         { i.s.open--; return i.KVIter.Close() }

func (i *flakyIter) ValueAndErr() ([]byte, error) {
	if i.s.fails() {
		return nil, errInjected
	}
	return i.KVIter.ValueAndErr()
}

// Each read of the log fails in turn. The caller must get the error, not a partial result.
func TestEveryLogReadErrorIsReturned(t *testing.T) {
	for name, run := range map[string]func(*engineRig, *flakyStore, *tracedMachine) error{
		"open": func(r *engineRig, s *flakyStore, _ *tracedMachine) error {
			_, err := storage.NewLog(s, r.cfg.Logger)
			return err
		},
		"add": func(r *engineRig, _ *flakyStore, sm *tracedMachine) error {
			if err := r.AddGroup(0, 1, sm); err != nil {
				r.equal("the replica runs", r.Status(0).Err == nil, false)
				r.equal("an intact replica is quarantined", errors.Is(err, ErrQuarantined), false)
				return err
			}
			_, err := r.LostEntries(0)
			return err
		},
		"replay": func(r *engineRig, _ *flakyStore, sm *tracedMachine) error {
			c, err := FindStoredReplica(r.cfg.Log, 0, sm.Applied)
			if err != nil {
				return err
			}
			return c.Replay(r.cfg.Log, sm)
		},
		"read": func(r *engineRig, _ *flakyStore, _ *tracedMachine) error {
			_, err := r.cfg.Log.ReadAt(0, 8, 100, 19_000, nil)
			return err
		},
		"truncate and overwrite": func(r *engineRig, _ *flakyStore, _ *tracedMachine) error {
			b := r.cfg.Log.NewBatch()
			b.Truncate(0, storage.LogPosition{Index: 6, Term: 6})
			b.Append(0, []storage.Entry{{Index: 8, Term: 7}})
			return b.Commit(true)
		},
	} {
		for n, reached := 1, true; reached && !t.Failed(); n++ {
			withRig(t, func(r *engineRig) {
				s := &flakyStore{Store: memstore.New()}
				var err error
				r.cfg.Log, err = storage.NewLog(s, r.cfg.Logger)
				r.must(err)
				sm := r.seed(0)
				r.must(sm.store(r.state, 6, nil))
				r.writeLog(func(b *storage.LogBatch) {
					b.Append(0, []storage.Entry{proposedEntry(6, 6, 6), changeEntry(7, 6, learnerChange(4)), {Index: 8, Term: 6, Data: make([]byte, 20_000)}})
					b.SetHardState(0, storage.HardState{Term: 6, Commit: 6})
				})
				s.countdown = n
				err = run(r, s, sm)
				reached, s.countdown = s.countdown <= 0, 0
				if reached && !errors.Is(err, errInjected) || !reached && err != nil || s.open != 0 {
					r.t.Errorf("%s, read %d (reached: %v): %v, %d open iterators", name, n, reached, err, s.open)
				}
			})
		}
	}
}
