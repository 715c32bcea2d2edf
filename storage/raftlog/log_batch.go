package raftlog

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// LogBatch collects writes of many groups. They are applied in call order, and become durable
// together. Commit returns the first error of any call. A LogBatch is not safe for concurrent use.
type LogBatch struct {
	log    *Log
	kv     storage.KVBatch
	drafts map[storage.RaftGroupID]*groupDraft
	err    error
}

// groupDraft is the state that a group will have after the batch.
type groupDraft struct {
	logBounds
	firstAppended uint64          // the first index that this batch appends; 0 if none
	appended      []appendedEntry // the entries from firstAppended on
	truncates     bool            // the batch truncates the group's log
	reset         bool            // the batch deletes all earlier entries
	dropped       bool            // the batch drops the group, and its recorded damage
}

// appendedEntry holds the header fields of an uncommitted entry, which cannot be read from the
// store yet.
type appendedEntry struct {
	start, term uint64
}

// NewBatch returns an empty batch. The caller must call Commit or Discard.
func (l *Log) NewBatch() *LogBatch {
	b := l.batches.Get().(*LogBatch)
	b.kv = l.kv.NewBatch(0)
	return b
}

// Append adds consecutive entries. It keeps their data, which must not change until Commit or
// Discard has returned. If the first index already exists, that entry and all later ones are
// replaced, as raft requires.
func (b *LogBatch) Append(g storage.RaftGroupID, entries []storage.Entry) {
	if len(entries) == 0 || b.err != nil {
		return
	}
	d := b.draftOf(g)
	if first := entries[0].Index; first <= d.last.Index {
		last := d.last.Index
		if invariant.Broken(invariant.StaleTail) {
			last = entries[len(entries)-1].Index
		}
		b.deleteTail(g, d, first, last)
	}
	for i := range entries {
		if e := &entries[i]; e.Index != d.last.Index+1 {
			b.fail(fmt.Errorf("append group %d index %d after %d: %w", g, e.Index, d.last.Index, storage.ErrGap))
			return
		}
		b.putEntry(g, d, &entries[i])
	}
}

func (b *LogBatch) putEntry(g storage.RaftGroupID, d *groupDraft, e *storage.Entry) {
	whole := entryChunk{kind: e.Type, size: uint32(len(e.Data)), term: e.Term, start: d.endBytes, data: e.Data}
	if kv, ok := b.kv.(entrySetter); ok {
		kv.setEntry(g, e.Index, whole)
	} else {
		b.setChunks(g, e.Index, &whole)
	}
	if d.firstAppended == 0 {
		d.firstAppended = e.Index
	}
	d.appended = append(d.appended, appendedEntry{start: d.endBytes, term: e.Term})
	d.last = storage.LogPosition{Index: e.Index, Term: e.Term}
	d.endBytes += storedBytes(len(e.Data))
}

// entrySetter is a KVBatch that divides entries into chunks by itself.
type entrySetter interface {
	// setEntry adds an entry, given as its header and all its data. It keeps the data.
	setEntry(g storage.RaftGroupID, index uint64, whole entryChunk)
}

func (b *LogBatch) setChunks(g storage.RaftGroupID, index uint64, whole *entryChunk) {
	for n := range chunkCount(len(whole.data)) {
		key, value := b.kv.Set(entryKeySize, chunkHeaderSize+chunkLen(len(whole.data), n))
		putEntryKey(key, g, index, uint32(n))
		putChunkHeader(value, whole)
		copy(value[chunkHeaderSize:], whole.data[n*chunkDataSize:])
	}
}

// SetHardState replaces the group's hard state.
func (b *LogBatch) SetHardState(g storage.RaftGroupID, h storage.HardState) {
	key, value := b.kv.Set(groupKeySize, hardStateSize)
	putGroupKey(key, g, fieldHardState)
	putHardState(value, h)
	b.draftOf(g)
}

// DeleteFrom deletes the stale tail [index, last], for a tail that no new entries replace: Append
// deletes what it overlaps. If the group's log extends beyond last, those entries are deleted too.
func (b *LogBatch) DeleteFrom(g storage.RaftGroupID, index, last uint64) {
	if b.err != nil {
		return
	}
	d := b.draftOf(g)
	if !invariant.Broken(invariant.StaleTail) {
		last = max(last, d.last.Index)
	}
	if index <= last {
		b.deleteTail(g, d, index, last)
	}
}

func (b *LogBatch) deleteTail(g storage.RaftGroupID, d *groupDraft, index, last uint64) {
	if index <= d.truncated.Index {
		b.fail(fmt.Errorf("delete group %d from %d: %w", g, index, storage.ErrCompacted))
		return
	}
	b.kv.DeleteRange(entryKey(g, index, 0), entryKey(g, last+1, 0))
	if index > d.last.Index {
		return
	}
	prev, err := b.positionOf(g, d, index-1)
	if err == nil {
		d.endBytes, err = b.startOf(g, d, index)
	}
	if err != nil {
		b.fail(fmt.Errorf("delete group %d from %d: %w", g, index, err))
		return
	}
	d.last = prev
	if d.firstAppended != 0 && index > d.firstAppended {
		d.appended = d.appended[:index-d.firstAppended]
	} else {
		d.firstAppended, d.appended = 0, d.appended[:0]
	}
}

// Truncate deletes all entries up to and including upTo. If upTo is beyond the last entry, as after
// a snapshot, the log is emptied and continues after upTo. If upTo is already truncated, Truncate
// does nothing.
func (b *LogBatch) Truncate(g storage.RaftGroupID, upTo storage.LogPosition) {
	if b.err != nil {
		return
	}
	d := b.draftOf(g)
	if upTo.Index <= d.truncated.Index {
		return
	}
	if err := b.advanceTruncation(g, d, upTo); err != nil {
		b.fail(fmt.Errorf("truncate group %d to %d: %w", g, upTo.Index, err))
		return
	}
	b.kv.DeleteRange(entryKey(g, 0, 0), entryKey(g, upTo.Index+1, 0))
	b.putTruncated(g, upTo)
	d.truncates = true
}

func (b *LogBatch) putTruncated(g storage.RaftGroupID, upTo storage.LogPosition) {
	key, value := b.kv.Set(groupKeySize, positionSize)
	putGroupKey(key, g, fieldTruncated)
	putPosition(value, upTo)
}

func (b *LogBatch) advanceTruncation(g storage.RaftGroupID, d *groupDraft, upTo storage.LogPosition) error {
	if upTo.Index >= d.last.Index {
		d.truncated, d.last, d.startBytes = upTo, upTo, d.endBytes
		d.firstAppended, d.appended = 0, d.appended[:0]
		return nil
	}
	start, err := b.startOf(g, d, upTo.Index+1)
	if err == nil {
		d.truncated, d.startBytes = upTo, start
	}
	return err
}

// PutReplica writes a replica record, and truncates the log to m.Truncated if that is ahead of the
// current truncation, as it is for a new replica.
func (b *LogBatch) PutReplica(m storage.ReplicaRecord) {
	key, value := b.kv.Set(groupKeySize, replicaSize)
	putGroupKey(key, m.Group, fieldReplica)
	binary.BigEndian.PutUint64(value, uint64(m.Replica))
	value[8] = m.State
	b.Truncate(m.Group, m.Truncated)
}

// PutNodeRecord stores a record of the node itself, such as its identity or its boot counter.
func (b *LogBatch) PutNodeRecord(key, value []byte) {
	k, v := b.kv.Set(1+len(key), len(value))
	k[0] = prefixNode
	copy(k[1:], key)
	copy(v, value)
}

// Len returns the size of the batch in bytes.
func (b *LogBatch) Len() int { return b.kv.Len() }

// Discard releases the batch without committing it.
func (b *LogBatch) Discard() {
	b.kv.Discard()
	b.release()
}

func (b *LogBatch) fail(err error) {
	b.err = cmp.Or(b.err, err)
}

// Commit writes the batch atomically and releases it. With sync, it blocks until this batch and all
// earlier commits are durable. An empty batch does nothing, not even a sync. After ErrSync the
// caller must end the process. Any other error means that the batch was invalid, and nothing was
// written.
func (b *LogBatch) Commit(sync bool) error {
	l := b.log
	defer b.release()
	if b.err != nil {
		b.kv.Discard()
		return fmt.Errorf("commit log batch: %w", b.err)
	}
	b.publishTruncations()
	if err := b.kv.Commit(sync); err != nil {
		return fmt.Errorf("commit log batch: %w", err)
	}
	for g, d := range b.drafts {
		if d.dropped {
			l.clearDamage(g)
		}
		if published := d.logBounds; published != *l.bounds(g) {
			l.publishBounds(g, &published)
		}
	}
	return nil
}

// publishTruncations publishes new truncation points before the entries are deleted. A reader that
// misses an entry then gets ErrCompacted, and not a report of damage.
func (b *LogBatch) publishTruncations() {
	for g, d := range b.drafts {
		old := b.log.bounds(g)
		to := d.truncated
		if d.reset && old.last.Index > to.Index {
			to = old.last // all entries are deleted; the new start is published after the commit
		}
		if !d.truncates && !d.reset || to.Index <= old.truncated.Index {
			continue
		}
		raised := *old
		raised.truncated, raised.startBytes = to, min(d.startBytes, old.endBytes)
		if raised.last.Index <= to.Index {
			raised.last, raised.startBytes = to, old.endBytes
		}
		b.log.publishBounds(g, &raised)
	}
}

func (b *LogBatch) release() {
	clear(b.drafts)
	b.kv, b.err = nil, nil
	b.log.batches.Put(b)
}

// draftOf returns the group's draft, and creates it if necessary.
func (b *LogBatch) draftOf(g storage.RaftGroupID) *groupDraft {
	d := b.drafts[g]
	if d == nil {
		d = &groupDraft{logBounds: *b.log.bounds(g)}
		b.drafts[g] = d
	}
	return d
}

// positionOf returns the index and term of an entry, which may be in this batch or be the last
// truncated one.
func (b *LogBatch) positionOf(g storage.RaftGroupID, d *groupDraft, index uint64) (storage.LogPosition, error) {
	switch {
	case index == d.truncated.Index:
		return d.truncated, nil
	case d.firstAppended != 0 && index >= d.firstAppended:
		return storage.LogPosition{Index: index, Term: d.appended[index-d.firstAppended].term}, nil
	}
	h, err := b.log.entryHeader(g, index)
	return storage.LogPosition{Index: index, Term: h.term}, err
}

// startOf returns the stored bytes before an entry, which may be in this batch.
func (b *LogBatch) startOf(g storage.RaftGroupID, d *groupDraft, index uint64) (uint64, error) {
	if d.firstAppended != 0 && index >= d.firstAppended {
		return d.appended[index-d.firstAppended].start, nil
	}
	h, err := b.log.entryHeader(g, index)
	return h.start, err
}
