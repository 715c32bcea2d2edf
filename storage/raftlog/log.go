// Package raftlog stores the logs of all raft groups of a node. Package storage has the rules for callers.
// Start with log.go. The files segment_*.go implement storage.LogKV, and segment_log.go explains their design.
package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/storage"
)

// Log holds the raft logs of all groups of a node in one store, so that many groups share one sync.
// It is safe for concurrent use, with one exception: batches that touch the same group must be
// built and committed one after the other.
type Log struct {
	kv storage.LogKV

	mu         sync.RWMutex
	groups     map[storage.RaftGroupID]*atomic.Pointer[logBounds] // each commit replaces a group's bounds atomically
	damage     map[storage.RaftGroupID]error                      // the first known damage of each group
	lostFrames error                                              // set if frames were lost that may have created unknown groups

	metrics metric.Set
	batches sync.Pool
}

// logBounds describes the first and last entry of a group. It is immutable once published.
type logBounds struct {
	truncated  storage.LogPosition
	startBytes uint64 // stored bytes before the first entry
	last       storage.LogPosition
	endBytes   uint64 // stored bytes up to and including the last entry
}

var noBounds = &logBounds{}

// NewLog opens the log stored in kv. The Log takes ownership of kv.
func NewLog(kv storage.LogKV) (*Log, error) {
	l := &Log{kv: kv, groups: map[storage.RaftGroupID]*atomic.Pointer[logBounds]{}, damage: map[storage.RaftGroupID]error{}}
	l.batches.New = func() any { return &LogBatch{log: l, drafts: map[storage.RaftGroupID]*groupDraft{}} }
	if err := l.load(); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return l, nil
}

// group returns the index range of a raft group's log, or nil if nothing was ever written for the group.
func (l *Log) group(g storage.RaftGroupID) *atomic.Pointer[logBounds] {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.groups[g]
}

func (l *Log) bounds(g storage.RaftGroupID) *logBounds {
	if gl := l.group(g); gl != nil {
		return gl.Load()
	}
	return noBounds
}

func (l *Log) publishBounds(g storage.RaftGroupID, b *logBounds) {
	gl := l.group(g)
	if gl == nil {
		l.mu.Lock()
		if gl = l.groups[g]; gl == nil {
			gl = new(atomic.Pointer[logBounds])
			gl.Store(noBounds)
			l.groups[g] = gl
		}
		l.mu.Unlock()
	}
	gl.Store(b)
}

// Bounds returns the indexes of the group's first and last entry. For an empty log, last is
// first-1. It does no IO.
func (l *Log) Bounds(g storage.RaftGroupID) (first, last uint64) {
	b := l.bounds(g)
	return b.truncated.Index + 1, b.last.Index
}

// Truncated returns the last truncated entry, or zero if there is none. It does no IO.
func (l *Log) Truncated(g storage.RaftGroupID) storage.LogPosition { return l.bounds(g).truncated }

// Damaged returns an ErrCorrupt if any record of the group was found damaged, at startup or later,
// and nil otherwise. The replica must then be quarantined. DropGroup clears the damage. Damaged
// does no IO.
func (l *Log) Damaged(g storage.RaftGroupID) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if err := l.damage[g]; err != nil || l.lostFrames == nil {
		return err
	}
	if _, closer, err := l.kv.Get(groupKey(g, fieldReplica)); err == nil {
		_ = closer.Close() // the group is known, so the lost frames did not create it
		return nil
	}
	return l.lostFrames
}

func (l *Log) markDamaged(g storage.RaftGroupID, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damage[g] = cmp.Or(l.damage[g], err)
}

func (l *Log) clearDamage(g storage.RaftGroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.damage, g)
}

// Bytes returns the stored size of the group's entries, including keys and headers. It does no IO.
func (l *Log) Bytes(g storage.RaftGroupID) int64 {
	b := l.bounds(g)
	return int64(b.endBytes - b.startBytes)
}

// DiskBytes returns the size of the whole log on disk.
func (l *Log) DiskBytes() int64 { return l.kv.DiskBytes() }

// Fault returns the first fatal failure, or nil.
func (l *Log) Fault() error { return l.kv.Fault() }

// Close closes the store, which must no longer be in use. A second call does nothing.
func (l *Log) Close() error {
	l.metrics.Unregister()
	if err := l.kv.Close(); err != nil && !errors.Is(err, storage.ErrClosed) {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}
