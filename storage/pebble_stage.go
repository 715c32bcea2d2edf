package storage

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// stageFileBytes limits the size of a staged table, which limits the work of a later
	// compaction.
	stageFileBytes = 64 << 20
	// stageFileSlack is reserved for a table's index, its filter and its unfinished data block.
	stageFileSlack = 2 << 20
	// lowestLevel is the level where most of a snapshot ends up. Staged tables use its options.
	lowestLevel = 6
)

// pebbleStages are the stages of all groups of a database.
type pebbleStages struct {
	mu     sync.Mutex
	fs     FS
	dir    string
	sealed map[RaftGroupID]*stageSummary
	open   map[RaftGroupID]*pebbleStage
}

// pebbleStage writes tables in Pebble's format, so that Pebble can ingest them unchanged.
type pebbleStage struct {
	kv    *pebbleKV
	group RaftGroupID
	dir   string

	mu      sync.Mutex // a later stage of the group may stop this one concurrently
	done    bool
	table   *sstable.Writer
	summary stageSummary
	// onRealDisk is true if the table files are on the real file system. Only there can they be truncated in steps before deletion.
	onRealDisk bool
}

func (p *pebbleKV) NewStage(g RaftGroupID) (KVStage, error) {
	if err := p.DropStage(g); err != nil {
		return nil, err
	}
	s := &p.stages
	t := &pebbleStage{kv: p, group: g, dir: s.groupDir(g)}
	if err := p.faults.FaultOr(mkdirDurable(s.fs, t.dir)); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[g] = t
	return t, nil
}

func (t *pebbleStage) Add(key, value []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done {
		return ErrClosed
	}
	if err := t.ensureTable(len(key) + len(value)); err != nil {
		return t.kv.faults.FaultOr(err)
	}
	if err := t.table.Set(key, value); err != nil {
		return t.kv.faults.FaultOr(err)
	}
	if t.summary.keys == 0 {
		t.summary.first = bytes.Clone(key)
	}
	t.summary.keys++
	t.summary.last = append(t.summary.last[:0], key...)
	return t.kv.faults.Get()
}

// ensureTable starts a new table unless the current one has space for n more bytes.
func (t *pebbleStage) ensureTable(n int) error {
	if t.table != nil {
		if int(t.table.Raw().EstimatedSize())+n <= t.kv.maxStageFileBytes-stageFileSlack {
			return nil
		}
		if err := t.closeTable(); err != nil {
			return err
		}
	}
	file, err := t.kv.stages.fs.Create(t.tablePath(len(t.summary.tableSizes)), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	t.onRealDisk = file.Fd() != vfs.InvalidFd
	// Sync while writing: one large sync at the end would delay all other syncs.
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: 512 << 10})
	t.table = sstable.NewWriter(objstorageprovider.NewFileWritable(file), t.kv.writerOptions)
	return nil
}

func (t *pebbleStage) tablePath(n int) string {
	return t.kv.stages.fs.PathJoin(t.dir, fmt.Sprintf("%06d.sst", n+1))
}

// closeTable finishes and syncs the current table.
func (t *pebbleStage) closeTable() error {
	table := t.table
	t.table = nil
	if err := table.Close(); err != nil {
		return err
	}
	m, err := table.Metadata()
	if err == nil {
		t.summary.tableSizes = append(t.summary.tableSizes, m.Size)
	}
	return err
}

// Seal finishes the last table and then writes the SEALED file, which distinguishes a complete
// stage from the leftovers of a crash.
func (t *pebbleStage) Seal() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done {
		return ErrClosed
	}
	t.done = true
	if t.table != nil {
		if err := t.closeTable(); err != nil {
			return t.kv.faults.FaultOr(err)
		}
	}
	s := &t.kv.stages
	if err := t.kv.faults.FaultOr(writeAtomic(s.fs, t.dir, sealFile, string(t.summary.encode()))); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[t.group] != t {
		return ErrClosed
	}
	delete(s.open, t.group)
	s.sealed[t.group] = &t.summary
	return nil
}

func (t *pebbleStage) Discard() error {
	s := &t.kv.stages
	s.mu.Lock()
	mine := s.open[t.group] == t || s.sealed[t.group] == &t.summary
	s.mu.Unlock()
	if !mine {
		return ErrClosed
	}
	return t.kv.DropStage(t.group)
}

// removeTables stops an unsealed stage and removes its finished tables step by step, until after
// returns false or a removal fails. It leaves a sealed stage alone, whose tables may already be
// linked into the database.
func (t *pebbleStage) removeTables(after func(bytes int64, took time.Duration) bool) {
	s := &t.kv.stages
	s.mu.Lock()
	unsealed := s.open[t.group] == t
	s.mu.Unlock()
	if !unsealed {
		return
	}
	t.stop()
	for n, size := range t.summary.tableSizes {
		for rest := int64(size); rest > 0; {
			begin, left := time.Now(), int64(0)
			if t.onRealDisk {
				left = min(rest, ShrinkFile(t.tablePath(n), MaxRemovalStep))
			}
			if left == 0 && s.fs.Remove(t.tablePath(n)) != nil || !after(rest-left, time.Since(begin)) {
				return
			}
			rest = left
		}
	}
}

// stop aborts a stage that is being dropped.
func (t *pebbleStage) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done = true
	if t.table != nil {
		_ = t.table.Close() // its file is about to be removed
		t.table = nil
	}
}

// stop aborts all unsealed stages. The next start removes their files.
func (s *pebbleStages) stop() {
	s.mu.Lock()
	open := slices.Collect(maps.Values(s.open))
	clear(s.open)
	s.mu.Unlock()
	for _, t := range open {
		t.stop()
	}
}

func (p *pebbleKV) Staged(g RaftGroupID) bool {
	p.stages.mu.Lock()
	defer p.stages.mu.Unlock()
	return p.stages.sealed[g] != nil
}

func (p *pebbleKV) DropStage(g RaftGroupID) error {
	if err := p.faults.Get(); err != nil {
		return err
	}
	s := &p.stages
	s.mu.Lock()
	open := s.open[g]
	there := open != nil || s.sealed[g] != nil
	delete(s.open, g)
	delete(s.sealed, g)
	s.mu.Unlock()
	if open != nil {
		open.stop()
	}
	if !there {
		return nil
	}
	return p.faults.FaultOr(removeStage(s.fs, s.groupDir(g)))
}
