package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/invariant"
)

// LogBatch collects writes of many groups. They are applied in call order, and become durable
// together. Commit returns the first error of any call. A LogBatch is not safe for concurrent use.
type LogBatch struct {
	log    *Log
	kv     KVBatch
	drafts map[RaftGroupID]*groupDraft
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
func (b *LogBatch) Append(g RaftGroupID, entries []Entry) {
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
			b.fail(fmt.Errorf("append group %d index %d after %d: %w", g, e.Index, d.last.Index, ErrGap))
			return
		}
		b.putEntry(g, d, &entries[i])
	}
}

func (b *LogBatch) putEntry(g RaftGroupID, d *groupDraft, e *Entry) {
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
	d.last = LogPosition{Index: e.Index, Term: e.Term}
	d.endBytes += storedBytes(len(e.Data))
}

// entrySetter is a KVBatch that divides entries into chunks by itself.
type entrySetter interface {
	// setEntry adds an entry, given as its header and all its data. It keeps the data.
	setEntry(g RaftGroupID, index uint64, whole entryChunk)
}

func (b *LogBatch) setChunks(g RaftGroupID, index uint64, whole *entryChunk) {
	for n := range chunkCount(len(whole.data)) {
		key, value := b.kv.Set(entryKeySize, chunkHeaderSize+chunkLen(len(whole.data), n))
		putEntryKey(key, g, index, uint32(n))
		putChunkHeader(value, whole)
		copy(value[chunkHeaderSize:], whole.data[n*chunkDataSize:])
	}
}

// SetHardState replaces the group's hard state.
func (b *LogBatch) SetHardState(g RaftGroupID, h HardState) {
	key, value := b.kv.Set(groupKeySize, hardStateSize)
	putGroupKey(key, g, fieldHardState)
	putHardState(value, h)
	b.draftOf(g)
}

// DeleteFrom deletes the stale tail [index, last], for a tail that no new entries replace: Append
// deletes what it overlaps. If the group's log extends beyond last, those entries are deleted too.
func (b *LogBatch) DeleteFrom(g RaftGroupID, index, last uint64) {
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

func (b *LogBatch) deleteTail(g RaftGroupID, d *groupDraft, index, last uint64) {
	if index <= d.truncated.Index {
		b.fail(fmt.Errorf("delete group %d from %d: %w", g, index, ErrCompacted))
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
func (b *LogBatch) Truncate(g RaftGroupID, upTo LogPosition) {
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

func (b *LogBatch) putTruncated(g RaftGroupID, upTo LogPosition) {
	key, value := b.kv.Set(groupKeySize, positionSize)
	putGroupKey(key, g, fieldTruncated)
	putPosition(value, upTo)
}

func (b *LogBatch) advanceTruncation(g RaftGroupID, d *groupDraft, upTo LogPosition) error {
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
func (b *LogBatch) PutReplica(m ReplicaRecord) {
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
	if b.err == nil {
		b.err = err
	}
}
