package raftlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/waystation/waystation/storage"
)

// HardState returns the group's hard state, zero if none was ever written.
func (l *Log) HardState(g storage.RaftGroupID) (storage.HardState, error) {
	b, err := l.readRecord(groupKey(g, fieldHardState), hardStateSize)
	if errors.Is(err, storage.ErrNotFound) {
		return storage.HardState{}, nil
	}
	if err != nil {
		return storage.HardState{}, fmt.Errorf("read hard state: %w", err)
	}
	return parseHardState(b), nil
}

// NodeRecord returns a copy of the value that LogBatch.PutNodeRecord stored, or ErrNotFound.
func (l *Log) NodeRecord(key []byte) ([]byte, error) {
	b, err := l.readRecord(nodeKey(key), -1)
	if err != nil {
		return nil, fmt.Errorf("read node record %q: %w", key, err)
	}
	return b, nil
}

// ParseNodeRecord reads a node record and decodes it with the given function. It returns the zero value if the record does not exist.
func ParseNodeRecord[T any](l *Log, key []byte, parse func([]byte) (T, error)) (none T, _ error) {
	b, err := l.NodeRecord(key)
	switch {
	case err == nil:
		return parse(b)
	case errors.Is(err, storage.ErrNotFound):
		return none, nil
	}
	return none, err
}

func (l *Log) readRecord(key []byte, want int) ([]byte, error) {
	v, closer, err := l.kv.Get(key)
	if err != nil {
		return nil, wrapCorrupt(key, err)
	}
	defer func() { _ = closer.Close() }()
	b, err := checkRecordLength(key, v, want)
	return append([]byte(nil), b...), err
}

// Term returns the term of an entry, or of the last truncated entry. It returns ErrCompacted for
// earlier indexes, and ErrUnavailable for indexes after the last entry.
func (l *Log) Term(g storage.RaftGroupID, index uint64) (uint64, error) {
	b := l.bounds(g)
	switch index {
	case b.last.Index:
		return b.last.Term, nil
	case b.truncated.Index:
		return b.truncated.Term, nil
	}
	if err := b.checkIndex(index); err != nil {
		return 0, fmt.Errorf("read term of group %d index %d: %w", g, index, err)
	}
	h, err := l.entryHeader(g, index)
	if err != nil {
		return 0, fmt.Errorf("read term of group %d index %d: %w", g, index, err)
	}
	return h.term, nil
}

func (b *logBounds) checkIndex(index uint64) error {
	switch {
	case index <= b.truncated.Index:
		return storage.ErrCompacted
	case index > b.last.Index:
		return storage.ErrUnavailable
	}
	return nil
}

// entryHeader returns the first chunk of an entry without its data.
func (l *Log) entryHeader(g storage.RaftGroupID, index uint64) (entryChunk, error) {
	var h entryChunk
	err := l.withChunk(g, index, 0, func(c entryChunk) error {
		h = c
		h.data = nil
		return nil
	})
	return h, err
}

// withChunk calls use with a verified chunk. The data is valid only during the call.
func (l *Log) withChunk(g storage.RaftGroupID, index uint64, n uint32, use func(entryChunk) error) error {
	var key [entryKeySize]byte
	putEntryKey(key[:], g, index, n)
	v, closer, err := l.kv.Get(key[:])
	if err != nil {
		return l.explainChunkError(g, index, key[:], err)
	}
	defer func() { _ = closer.Close() }()
	c, err := parseChunk(key[:], v)
	if err != nil {
		return err
	}
	return use(c)
}

// explainChunkError returns the error for a failed read of a chunk. If the chunk was not found, it
// checks the bounds again: a concurrent truncation must give ErrCompacted, because raft panics on
// any other error. Only a chunk missing within the bounds is damage.
func (l *Log) explainChunkError(g storage.RaftGroupID, index uint64, key []byte, err error) error {
	if !errors.Is(err, storage.ErrNotFound) {
		return wrapCorrupt(key, err)
	}
	if err := l.bounds(g).checkIndex(index); err != nil {
		return err
	}
	return corruptLog(key, storage.ErrMissing)
}

// wrapCorrupt adds the log's description of key to a CorruptError of the LogKV.
func wrapCorrupt(key []byte, err error) error {
	if c, ok := errors.AsType[*storage.CorruptError](err); ok {
		return corruptLog(key, c.Err)
	}
	return err
}

// entryReader is a LogKV that reads many chunks of an entry at once. Its errors name the damaged
// chunk. For a missing entry the error is ErrNotFound.
type entryReader interface {
	// readRange appends the bytes [off, end) of an entry's data to dst.
	readRange(g storage.RaftGroupID, index uint64, off, end int, dst []byte) ([]byte, error)
	// readEntry returns an entry's header and all its data, which the caller owns.
	readEntry(g storage.RaftGroupID, index uint64) (entryChunk, error)
	// entrySize returns the length of an entry's data. It does no IO.
	entrySize(g storage.RaftGroupID, index uint64) (size uint32, ok bool)
}

// maxCachedReadBytes is the longest range that ReadAt reads chunk by chunk, through the chunk cache.
// A longer range shares little of its chunks with other packets.
const maxCachedReadBytes = chunkDataSize

// explainEntryError returns the error for a failed read of an entryReader.
func (l *Log) explainEntryError(g storage.RaftGroupID, index uint64, err error) error {
	if errors.Is(err, storage.ErrNotFound) {
		return l.explainChunkError(g, index, entryKey(g, index, 0), err)
	}
	return err
}

// ReadAt appends n bytes of an entry's data, starting at off, to dst. It reads only the chunks that
// contain them. It returns ErrCompacted for a truncated entry, ErrUnavailable for a future entry,
// and ErrRange for bytes outside the entry.
func (l *Log) ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error) {
	if err := l.bounds(g).checkIndex(index); err != nil {
		return dst, fmt.Errorf("read group %d index %d: %w", g, index, err)
	}
	if off < 0 || n < 0 || uint64(off)+uint64(n) > math.MaxUint32 { // no entry is that long
		return dst, fmt.Errorf("read group %d index %d: %w: offset %d length %d", g, index, storage.ErrRange, off, n)
	}
	if kv, ok := l.kv.(entryReader); ok && n > maxCachedReadBytes {
		dst, err := kv.readRange(g, index, off, off+n, dst)
		if err != nil {
			return dst, fmt.Errorf("read group %d index %d: %w", g, index, l.explainEntryError(g, index, err))
		}
		return dst, nil
	}
	for end := off + n; ; {
		grown, err := l.appendChunkRange(g, index, off, end, dst)
		if err != nil {
			return dst, fmt.Errorf("read group %d index %d: %w", g, index, err)
		}
		off += len(grown) - len(dst)
		dst = grown
		if off >= end {
			return dst, nil
		}
	}
}

// appendChunkRange appends the part of [off, end) that is in the chunk containing off. An empty
// read at a chunk boundary uses the preceding chunk, because the entry may end there.
func (l *Log) appendChunkRange(g storage.RaftGroupID, index uint64, off, end int, dst []byte) ([]byte, error) {
	n := off / chunkDataSize
	if off == end && n > 0 && off%chunkDataSize == 0 {
		n--
	}
	var key [entryKeySize]byte
	putEntryKey(key[:], g, index, uint32(n))
	v, closer, err := l.kv.Get(key[:])
	if err != nil {
		return dst, l.explainRangeError(g, index, key[:], end, err)
	}
	defer func() { _ = closer.Close() }()
	c, err := parseChunk(key[:], v)
	if err != nil {
		return dst, err
	}
	if end > int(c.size) {
		return dst, fmt.Errorf("%w: %d of %d bytes", storage.ErrRange, end, c.size)
	}
	return append(dst, c.data[off-n*chunkDataSize:min(end-n*chunkDataSize, len(c.data))]...), nil
}

// explainRangeError distinguishes a chunk beyond the entry's end (ErrRange) from a lost chunk.
func (l *Log) explainRangeError(g storage.RaftGroupID, index uint64, key []byte, end int, err error) error {
	if errors.Is(err, storage.ErrNotFound) && binary.BigEndian.Uint32(key[13:]) > 0 {
		h, herr := l.entryHeader(g, index)
		if herr != nil {
			return herr
		}
		if end > int(h.size) {
			return fmt.Errorf("%w: %d of %d bytes", storage.ErrRange, end, h.size)
		}
	}
	return l.explainChunkError(g, index, key, err)
}

// Entries returns the entries in [lo, hi), limited to maxBytes of data, but at least one. The
// caller owns their data. The error is ErrCompacted if an entry was truncated before or during the
// call, and ErrUnavailable if the range extends beyond the last entry.
func (l *Log) Entries(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error) {
	entries, err := l.entries(g, lo, hi, maxBytes)
	if err != nil {
		return nil, fmt.Errorf("read group %d entries %d to %d: %w", g, lo, hi, err)
	}
	return entries, nil
}

func (l *Log) entries(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error) {
	b := l.bounds(g)
	if lo >= hi {
		return nil, b.checkIndex(lo)
	}
	if err := cmp.Or(b.checkIndex(lo), b.checkIndex(hi-1)); err != nil { // ErrCompacted takes precedence
		return nil, err
	}
	if kv, ok := l.kv.(entryReader); ok {
		return l.readEntries(kv, g, lo, hi, maxBytes)
	}
	it, err := l.kv.Iter(entryKey(g, lo, 0), entryKey(g, hi, 0))
	if err != nil {
		return nil, err
	}
	entries, err := l.collectEntries(it, g, lo, hi, maxBytes)
	return entries, cmp.Or(err, it.Close())
}

// readEntries reads each entry with one call, and none beyond those that it returns.
func (l *Log) readEntries(kv entryReader, g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error) {
	entries := make([]storage.Entry, 0, min(hi-lo, 64))
	var total uint64
	for index := lo; index < hi; index++ {
		if size, ok := kv.entrySize(g, index); ok && index > lo && total+uint64(size) > maxBytes {
			break
		}
		whole, err := kv.readEntry(g, index)
		if err != nil {
			return nil, l.explainEntryError(g, index, err)
		}
		total += uint64(whole.size)
		entries = append(entries, storage.Entry{Index: index, Term: whole.term, Type: whole.kind, Data: whole.data})
	}
	return entries, nil
}

// Salvage returns the data of a damaged entry, with zeros in place of each unreadable chunk. It is
// for callers that have no other copy, and that verify the data themselves. If no chunk is
// readable, the size is unknown, and the result may be longer than the entry was.
func (l *Log) Salvage(g storage.RaftGroupID, index uint64) ([]byte, error) {
	var data []byte
	size := -1
	for n := 0; size < 0 || n < chunkCount(size); n++ {
		err := l.withChunk(g, index, uint32(n), func(c entryChunk) error {
			size = int(c.size)
			data = append(data, c.data...)
			return nil
		})
		switch {
		case err == nil:
		case n > 0 && errors.Is(err, storage.ErrMissing):
			return data, nil // past the last chunk
		case errors.Is(err, storage.ErrMissing), errors.Is(err, errDamaged), !errors.Is(err, storage.ErrCorrupt):
			return nil, fmt.Errorf("salvage group %d entry %d: %w", g, index, err)
		default:
			data = append(data, make([]byte, chunkDataSize)...)
		}
	}
	return data[:min(size, len(data))], nil
}

// collectEntries reads the entries in [lo, hi) from a store that offers only an iterator. It never moves the iterator past entry hi-1,
// because later data is not needed and may be damaged.
func (l *Log) collectEntries(it storage.KVIter, g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error) {
	entries := make([]storage.Entry, 0, min(hi-lo, 64))
	var total uint64
	for index := lo; index < hi; index++ {
		c, err := l.seekChunk(it, g, index, 0)
		if err != nil {
			return nil, err
		}
		if total += uint64(c.size); total > maxBytes && index > lo {
			break
		}
		e := storage.Entry{Index: index, Term: c.term, Type: c.kind, Data: append(make([]byte, 0, c.size), c.data...)}
		for n := 1; n < chunkCount(int(c.size)); n++ {
			next, err := l.seekChunk(it, g, index, n)
			if err != nil {
				return nil, err
			}
			e.Data = append(e.Data, next.data...)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// seekChunk returns chunk n of an entry. Its data is valid until the iterator moves.
func (l *Log) seekChunk(it storage.KVIter, g storage.RaftGroupID, index uint64, n int) (entryChunk, error) {
	key := entryKey(g, index, uint32(n))
	if !it.SeekGE(key) || !bytes.Equal(it.Key(), key) {
		return entryChunk{}, l.explainChunkError(g, index, key, cmp.Or(it.Error(), storage.ErrNotFound))
	}
	_, c, err := iterChunk(it)
	if err != nil {
		return c, l.explainChunkError(g, index, key, err)
	}
	return c, nil
}

// VerifyFiles reads a group's entries up to the committed index last from the files, and returns an
// ErrCorrupt for the first damaged one. It skips entries that are truncated meanwhile. throttle is
// called with the size of each entry; it may block, or end the call with an error.
func (l *Log) VerifyFiles(g storage.RaftGroupID, last uint64, throttle func(bytes int) error) error {
	for next := uint64(0); ; {
		first, stored := l.Bounds(g)
		end := min(last, stored) + 1
		if next = max(next, first); next >= end {
			return nil
		}
		entries, err := l.Entries(g, next, end, storage.VerifyStepBytes)
		if err != nil && !errors.Is(err, storage.ErrCompacted) {
			return err
		}
		for _, e := range entries {
			if err := throttle(len(e.Data)); err != nil {
				return err
			}
			next++
		}
	}
}
