package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// Damage reports that records of a raft group cannot be read. The group's replica must stop,
// because its answers may be incomplete. State.Install removes the damage: install a fresh
// snapshot, or an empty stage if the replica is given up.
type Damage struct {
	Group RaftGroupID
	Err   error // an ErrCorrupt that names the table or entry
}

// RaftGroupRange is the key range [Lower, Upper) of a raft group.
type RaftGroupRange struct {
	Group        RaftGroupID
	Lower, Upper []byte
}

// damageWatcher attributes a damaged table to raft groups. Pebble reports only the bounds of the
// whole table, and in the upper levels those span all groups. So the watcher reads the table again,
// group by group. If a compaction or flush hits damage that cannot be attributed, that is a fault.
type damageWatcher struct {
	store       string
	fs          FS
	dir         string
	faults      *faultLatch
	groupRanges func() []RaftGroupRange
	onDamage    func(Damage)

	compactions   *compactionScheduler
	readerOptions sstable.ReaderOptions

	events   chan suspectTable
	stop     context.CancelFunc
	loopDone chan struct{}

	mu               sync.Mutex
	attributedTables map[string]bool // paths of the tables whose damage was attributed to groups
	reportedGroups   map[RaftGroupID]bool
}

// suspectTable is a table that may be damaged. An empty path means that Pebble did not name the
// table.
type suspectTable struct {
	path         string
	lower, upper []byte // both inclusive
	background   bool   // found by a compaction, which will hit it again
	err          error
}

const knownDamagePause = 50 * time.Millisecond

// maxDamageEvents bounds the queue of reports. Dropping a report is safe: Pebble repeats it.
const maxDamageEvents = 64

func newDamageWatcher(cfg *StateConfig, dir string, f *faultLatch) *damageWatcher {
	return &damageWatcher{
		store: f.store, dir: dir, faults: f, groupRanges: cfg.Groups, onDamage: cfg.Damaged,
		compactions: newCompactionScheduler(),
		events:      make(chan suspectTable, maxDamageEvents), loopDone: make(chan struct{}),
		attributedTables: map[string]bool{}, reportedGroups: map[RaftGroupID]bool{},
	}
}

// start begins to investigate reports, including those already queued.
func (w *damageWatcher) start(db *pebble.DB, fs FS, o sstable.ReaderOptions) {
	if w == nil {
		return
	}
	w.fs, w.readerOptions = fs, o
	ctx, cancel := context.WithCancel(context.Background())
	w.stop = cancel
	go func() {
		defer close(w.loopDone)
		for {
			select {
			case <-ctx.Done():
				return
			case e := <-w.events:
				w.investigate(ctx, db, o, e)
			}
		}
	}()
}

// close stops the watcher and waits for its goroutine.
func (w *damageWatcher) close() {
	if w != nil && w.stop != nil {
		w.stop()
		<-w.loopDone
	}
}

// enqueue queues damage that a read has hit, whether the read was the caller's or Pebble's own.
func (w *damageWatcher) enqueue(info *pebble.DataCorruptionInfo, background bool, err error) {
	e := suspectTable{background: background, err: err}
	if info != nil {
		if !background && w.isAttributed(info.Path) {
			// Pebble retries its table statistics at once and forever, so slow it down. It holds no
			// lock here. Other readers are delayed too, but their read has failed anyway.
			time.Sleep(knownDamagePause)
			return
		}
		e.path, e.lower, e.upper = info.Path, bytes.Clone(info.Bounds.Start), bytes.Clone(info.Bounds.End.Key)
	}
	select {
	case w.events <- e:
	default:
	}
}

// forgetGroup clears the known damage of a group after its range was replaced.
func (w *damageWatcher) forgetGroup(g RaftGroupID) {
	if w == nil {
		return
	}
	w.compactions.resume()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.reportedGroups, g)
	clear(w.attributedTables)
}

func (w *damageWatcher) isAttributed(path string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.attributedTables[path]
}

func (w *damageWatcher) investigate(ctx context.Context, db *pebble.DB, o sstable.ReaderOptions, e suspectTable) {
	tables := []suspectTable{e}
	if e.path == "" {
		tables = w.allTables(db, e)
	}
	found := false
	for _, t := range tables {
		if w.isAttributed(t.path) {
			found = true
			continue
		}
		groups, err := w.findDamagedGroups(ctx, o, t)
		if ctx.Err() != nil {
			return
		}
		if isPassingError(err) { // a failed read will trigger this check again, but a failed compaction will not, because compactions are paused
			if e.background {
				_ = w.faults.Set(fmt.Errorf("check table %s: %w", t.path, err))
			}
			return
		}
		found = found || len(groups) > 0 || errors.Is(err, os.ErrNotExist)
		for _, g := range groups {
			w.report(g, t)
		}
	}
	if !found && e.background {
		_ = w.faults.Set(&CorruptError{Store: w.store, What: "a table", Err: e.err})
	}
}

// allTables returns every live table as a suspect for e.
func (w *damageWatcher) allTables(db *pebble.DB, e suspectTable) []suspectTable {
	all, err := liveTables(db, w.fs, w.dir)
	if err != nil {
		return nil
	}
	for i := range all {
		all[i].background, all[i].err = e.background, e.err
	}
	return all
}

// liveTables lists the current tables of a database. A compaction may delete them at any time.
func liveTables(db *pebble.DB, fs FS, dir string) ([]suspectTable, error) {
	levels, err := db.SSTables()
	if err != nil {
		return nil, err
	}
	var all []suspectTable
	for _, level := range levels {
		for _, t := range level {
			all = append(all, suspectTable{
				path:  fs.PathJoin(dir, tableFileName(&t)),
				lower: bytes.Clone(t.Smallest.UserKey), upper: bytes.Clone(t.Largest.UserKey),
			})
		}
	}
	return all, nil
}

// openTable opens a table file directly, bypassing the database and its caches. The caller owns the
// result.
func openTable(fs FS, path string) (objstorage.Readable, error) {
	file, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return readable, nil
}

func (w *damageWatcher) report(g RaftGroupID, t suspectTable) {
	if w.faults.Get() != nil { // a table that was written since the fault is incomplete, but the next start ignores it
		return
	}
	w.mu.Lock()
	again := w.reportedGroups[g]
	w.reportedGroups[g], w.attributedTables[t.path] = true, true
	w.mu.Unlock()
	if again {
		return
	}
	err := &CorruptError{Store: w.store, Key: t.lower, What: fmt.Sprintf("group %d, in table %s", g, t.path), Err: t.err}
	w.faults.log.Error("a group's state is damaged", "store", w.store, "group", g, "table", t.path, "error", fmt.Sprint(t.err))
	w.onDamage(Damage{Group: g, Err: err})
}

// findDamagedGroups reads a table and returns the groups whose records are damaged. It returns no groups if the table
// is intact, if the damage cannot be confined to particular groups, or if a transient error has occurred.
func (w *damageWatcher) findDamagedGroups(ctx context.Context, o sstable.ReaderOptions, t suspectTable) ([]RaftGroupID, error) {
	within := w.overlappingGroups(t)
	wholeTable := func(err error) ([]RaftGroupID, error) {
		if isPassingError(err) {
			return nil, err
		}
		return soleOwner(within, t), err
	}
	readable, err := openTable(w.fs, t.path)
	if err != nil {
		return nil, err
	}
	r, err := sstable.NewReader(ctx, readable, o)
	if err != nil {
		return wholeTable(errors.Join(err, readable.Close()))
	}
	defer func() { _ = r.Close() }()
	var damaged []RaftGroupID
	for _, g := range within {
		unreadable, err := readTable(ctx, r, g.Lower, g.Upper)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if unreadable && err != nil || isPassingError(err) {
			return wholeTable(err)
		}
		if err != nil {
			damaged = append(damaged, g.Group)
		}
	}
	if len(damaged) == 0 {
		if err := r.ValidateBlockChecksums(); err != nil {
			return wholeTable(err)
		}
	}
	return damaged, nil
}

func (w *damageWatcher) overlappingGroups(t suspectTable) []RaftGroupRange {
	var within []RaftGroupRange
	for _, g := range w.groupRanges() {
		if bytes.Compare(g.Lower, t.upper) <= 0 && bytes.Compare(t.lower, g.Upper) < 0 {
			within = append(within, g)
		}
	}
	return within
}

// soleOwner returns the group whose range contains the whole table, if there is one. An unreadable
// table that several groups share cannot be excised: all of them would lose records.
func soleOwner(within []RaftGroupRange, t suspectTable) []RaftGroupID {
	if len(within) == 1 && bytes.Compare(within[0].Lower, t.lower) <= 0 && bytes.Compare(t.upper, within[0].Upper) < 0 {
		return []RaftGroupID{within[0].Group}
	}
	return nil
}

// readTable reads a key range of a table, bypassing the block cache. unreadable means that the
// table cannot be read at all.
func readTable(ctx context.Context, r *sstable.Reader, lower, upper []byte) (unreadable bool, err error) {
	it, err := r.NewIter(sstable.NoTransforms, lower, upper, sstable.AssertNoBlobHandles)
	if err != nil {
		return true, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	n := 0
	for kv := it.SeekGE(lower, 0); kv != nil; kv = it.Next() {
		if _, _, err := kv.Value(nil); err != nil {
			return false, err
		}
		if n++; n%1024 == 0 && ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return false, it.Error()
}

// damagedNeighbour returns the group adjacent to [lower, upper) on the given side, if that group is
// known to be damaged or has damaged records in t.
func (w *damageWatcher) damagedNeighbour(ctx context.Context, t suspectTable, lower, upper []byte, left bool) (g RaftGroupRange, ok bool) {
	if w == nil {
		return g, false
	}
	all := w.groupRanges()
	i := slices.IndexFunc(all, func(g RaftGroupRange) bool {
		return left && bytes.Equal(g.Upper, lower) || !left && bytes.Equal(g.Lower, upper)
	})
	if i < 0 {
		return g, false
	}
	g = all[i]
	w.mu.Lock()
	known := w.reportedGroups[g.Group]
	w.mu.Unlock()
	if known {
		return g, true
	}
	damaged, err := w.findDamagedGroups(ctx, w.readerOptions, t)
	if err == nil && slices.Contains(damaged, g.Group) {
		w.report(g.Group, t) // stops its replica before its records are excised
		return g, true
	}
	return g, false
}
