package applied

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// Log is the raft log, which holds the payloads until they are spilled.
type Log interface {
	// ReadAt appends n bytes of an entry, from offset off, to dst. It returns storage.ErrCompacted
	// for a truncated entry, unless the entry is detached.
	ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error)
}

// Config connects a State to its partition. The callbacks must not block.
type Config struct {
	// Machine configures the partition's core.
	Machine repository.Options
	// Log is the source of payloads.
	Log Log
	// CachedEntry returns the data of an applied entry if it is in memory, and otherwise nil. The caller will read n of its
	// bytes. Nil means that no entry is in memory.
	CachedEntry func(g storage.RaftGroupID, index uint64, n int) []byte
	// Damaged reports a payload that fails its checksum. It returns true if other replicas have the
	// payload and this replica will be replaced. Nil means that there are no other replicas.
	Damaged func(g storage.RaftGroupID, err error) bool
	// Reloaded is called when the core was rebuilt from the database, or one of its filters is stale. LoadIDs has work to do then.
	Reloaded func()
	// Leading reports whether this node leads the partition. It must return false before EndWatches
	// is called.
	Leading func() bool
	// Refused counts a refusal of Watch.
	Refused func(*refuse.Refusal)
	// OnSeal is called after Apply has sealed the partition, or Installed has found it sealed. It may be nil.
	OnSeal func()
}

// State is the applied state of one partition. It is safe for concurrent use.
type State struct {
	cfg          Config
	id           repository.PartitionID
	db           *storage.State
	lower, upper []byte // the partition's keys are in [lower, upper)

	mu      sync.Mutex // guards machine and loadErr
	machine *repository.Machine
	loadErr error // the records are damaged or not loaded yet, and machine is an empty placeholder

	results   freeList[Result]
	limits    limitsCache
	lastSpill atomic.Pointer[repository.SpillRecord] // see readSpillBesideApply
	lastErase atomic.Uint64                          // a copy of the machine's LastErase, readable without the lock
	seal      atomic.Pointer[storage.LogPosition]    // a copy of the machine's Sealed; nil if there is no seal
	watches   watchTable
	nextApply chan struct{} // the channel that NextApply returns, or nil if no caller waits; guarded by mu
}

var errNotLoaded = errors.New("the records are not loaded")

// New returns a State that looks empty until Load, Applied or Installed has read the partition's records from db.
func New(id repository.PartitionID, db *storage.State, cfg Config) *State {
	m, err := repository.New(id, Reader(emptyReader{}), cfg.Machine)
	if err != nil {
		panic("applied: " + err.Error()) // only a read can fail
	}
	s := &State{cfg: cfg, id: id, db: db, machine: m, loadErr: errNotLoaded}
	s.lower, s.upper = m.KeyRange()
	return s
}

// Open is New followed by Load.
func Open(id repository.PartitionID, db *storage.State, cfg Config) (*State, error) {
	s := New(id, db, cfg)
	if err := s.Load(); err != nil {
		return nil, err
	}
	return s, nil
}

// Load reads the records of a new State. Damaged records do not fail Load, so that the other
// partitions can start: Applied returns the error, and the raft engine quarantines the replica.
func (s *State) Load() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.loadLocked(); err != nil && !errors.Is(s.WrapError(err), storage.ErrCorrupt) {
		return fmt.Errorf("open partition: %w", err)
	}
	return nil
}

func (s *State) loadLocked() error {
	m, err := repository.New(s.id, Reader(s.db), s.cfg.Machine)
	if err == nil {
		s.setMachineLocked(m)
	}
	return err
}

func (s *State) setMachineLocked(m *repository.Machine) {
	s.machine, s.loadErr = m, nil
	s.lastErase.Store(m.LastErase())
	s.copySealLocked()
}

func (s *State) copySealLocked() {
	if at, sealed := s.machine.Sealed(); sealed {
		s.seal.Store(new(at))
	} else if s.seal.Load() != nil {
		s.seal.Store(nil)
	}
}

// Sealed returns the position of the entry that has ended the partition. ok is false if this replica does not have
// the seal, which is also the case after its records were deleted. Sealed takes no lock.
func (s *State) Sealed() (at storage.LogPosition, ok bool) {
	if x := s.seal.Load(); x != nil {
		return *x, true
	}
	return at, false
}

// reportSeal must be called without the lock.
func (s *State) reportSeal() {
	if s.seal.Load() != nil && s.cfg.OnSeal != nil {
		s.cfg.OnSeal()
	}
}

// ID is the partition's id.
func (s *State) ID() repository.PartitionID { return s.id }

// Group is the partition's raft group: its id + 1, because raft group 0 is meta.
func (s *State) Group() storage.RaftGroupID { return storage.RaftGroupID(s.id) + 1 }

// KeyRange bounds the partition's keys in the state database.
func (s *State) KeyRange() (lower, upper []byte) { return s.lower, s.upper }

// Applied returns the index of the last applied entry and the raft configuration at that index.
// conf is empty if the configuration never changed. If the records were damaged at the start,
// Applied returns storage.ErrCorrupt until they are cleared or replaced.
func (s *State) Applied() (index uint64, conf []byte, err error) {
	if err := s.retryLoad(); err != nil {
		return 0, nil, s.WrapError(err)
	}
	return s.AppliedIn(s.db)
}

// retryLoad reads the records unless they are loaded. Damaged records may have been cleared since
// the last attempt, to make room for a new replica.
func (s *State) retryLoad() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loadErr == nil {
		return nil
	}
	if err := s.loadLocked(); err != nil {
		return err
	}
	s.cfg.Reloaded()
	return nil
}

// AppliedIn is like Applied, but reads only r, which may be a snapshot of the database.
func (s *State) AppliedIn(r storage.Reader) (index uint64, conf []byte, err error) {
	return IndexIn(r, s.id)
}

// Apply executes a committed entry and returns a *Result. All effects and the applied index go into
// one batch. The lock is held until that batch is committed, because readers combine the database
// with the core's caches.
func (s *State) Apply(e storage.Entry) (any, error) {
	res := s.newResult()
	res.Index = e.Index
	_, wasSealed := s.Sealed()
	if err := s.apply(&e, &res.Effects); err != nil {
		return nil, s.WrapError(err)
	}
	if !wasSealed {
		s.reportSeal()
	}
	return res, nil
}

func (s *State) apply(e *storage.Entry, eff *repository.Effects) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	if err := s.machine.Apply(e.Index, e.Term, e.Data, eff); err != nil {
		return err
	}
	if err := s.commit(eff); err != nil {
		return err
	}
	s.copySealLocked()
	if eff.Results.Erased {
		s.lastErase.Store(s.machine.LastErase())
		s.lastSpill.Store(nil)
	}
	if s.machine.HasStaleFilter() {
		s.cfg.Reloaded()
	}
	eff.Results.TookNs = int64(time.Since(began))
	s.watches.notify(eff)
	if s.nextApply != nil {
		close(s.nextApply)
		s.nextApply = nil
	}
	return nil
}

// NextApply returns a channel that is closed once Apply has executed another entry.
func (s *State) NextApply() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nextApply == nil {
		s.nextApply = make(chan struct{})
	}
	return s.nextApply
}

// ApplyConf applies a committed entry that changes the partition's raft configuration.
func (s *State) ApplyConf(e storage.Entry, conf []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	res := s.newResult()
	defer res.Drop()
	if err := s.machine.ApplyConf(e.Index, conf, &res.Effects); err != nil {
		return s.WrapError(err)
	}
	return s.commit(&res.Effects)
}

// Update calls f with the core, and commits the writes that f adds to eff unless f fails. It is for
// changes that are local to this replica, such as the spill. Apply waits meanwhile.
func (s *State) Update(f func(m *repository.Machine, eff *repository.Effects) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	res := s.newResult()
	defer res.Drop()
	if err := f(s.machine, &res.Effects); err != nil || res.Effects.Len() == 0 {
		return err
	}
	return s.commit(&res.Effects)
}

func (s *State) commit(eff *repository.Effects) error {
	s.limits.update(&s.machine.View)
	return Commit(s.db, eff)
}

// View calls f with a read-only view of the state. f must not keep the view, and must be fast because it blocks Apply.
func (s *State) View(f func(m *repository.View) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f(&s.machine.View)
}

// Read calls f with a read-only view of the state. f must not keep the view, and must be fast because it blocks Apply.
func (s *State) Read(f func(m *repository.View)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.machine.View)
}

// ViewSnapshot calls f with a view of a snapshot of the partition. Use it for long reads, because it does not block Apply.
func (s *State) ViewSnapshot(f func(m *repository.View) error) error {
	return s.ViewSnapshotOf(repository.Scope{All: true}, f)
}

// ViewSnapshotOf is ViewSnapshot for queries within a scope. For one group, its cost does not depend on the other groups.
func (s *State) ViewSnapshotOf(scope repository.Scope, f func(m *repository.View) error) error {
	snapshot := s.db.SnapshotRange(s.lower, s.upper)
	defer snapshot.Close()
	m, err := repository.New(s.id, Reader(snapshot), repository.Options{CachedRepositories: snapshotCachedRepos, Only: scope})
	if err != nil {
		return s.WrapError(err)
	}
	return f(&m.View)
}

// snapshotCachedRepos is small because ViewSnapshot's callers visit each repository once.
const snapshotCachedRepos = 64

// SpilledView returns a view of the snapshot r that needs no log: the payloads that r refers to in
// the log appear as if they were spilled. read returns the data of a log entry.
func (s *State) SpilledView(r storage.Reader, read func(index uint64) ([]byte, error)) storage.Reader {
	return spilledViewReader{r, s, repository.SpilledView{Partition: s.id, State: Reader(r), Read: read}}
}

// Installed rebuilds the core after the partition's records were replaced or deleted.
func (s *State) Installed() error {
	m, err := repository.New(s.id, Reader(s.db), s.cfg.Machine)
	if err != nil {
		return s.WrapError(err)
	}
	s.mu.Lock()
	s.setMachineLocked(m)
	s.lastSpill.Store(nil)
	s.cfg.Reloaded()
	s.mu.Unlock()
	s.results.clear()
	s.reportSeal()
	return nil
}

// WrapError adds the partition's number to err, or returns nil if err is nil. If err reports a damaged record, the
// result matches storage.ErrCorrupt, which makes the raft engine quarantine the replica.
func (s *State) WrapError(err error) error {
	if err == nil {
		return nil
	}
	if _, damaged := errors.AsType[*repository.CorruptError](err); damaged {
		return fmt.Errorf("partition %d: %w: %w", s.id, storage.ErrCorrupt, err)
	}
	return fmt.Errorf("partition %d: %w", s.id, err)
}
