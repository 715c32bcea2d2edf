package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Entries returns the entries in [lo, hi), limited to maxBytes of data, but at least one. The
// caller owns their data. The error is ErrCompacted if an entry was truncated before or during the
// call, and ErrUnavailable if the range extends beyond the last entry.
func (l *Log) Entries(g RaftGroupID, lo, hi, maxBytes uint64) ([]Entry, error) {
	entries, err := l.entries(g, lo, hi, maxBytes)
	if err != nil {
		return nil, fmt.Errorf("read group %d entries %d to %d: %w", g, lo, hi, err)
	}
	return entries, nil
}

func (l *Log) entries(g RaftGroupID, lo, hi, maxBytes uint64) ([]Entry, error) {
	b := l.bounds(g)
	if lo >= hi {
		return nil, b.checkIndex(lo)
	}
	if err := errors.Join(b.checkIndex(lo), b.checkIndex(hi-1)); err != nil {
		return nil, rangeError(err)
	}
	if kv, ok := l.kv.(entryReader); ok {
		return l.readEntries(kv, g, lo, hi, maxBytes)
	}
	it, err := l.kv.Iter(entryKey(g, lo, 0), entryKey(g, hi, 0))
	if err != nil {
		return nil, err
	}
	entries, err := l.collectEntries(it, g, lo, hi, maxBytes)
	return entries, firstErr(err, it.Close())
}

// readEntries reads each entry with one call, and none beyond those that it returns.
func (l *Log) readEntries(kv entryReader, g RaftGroupID, lo, hi, maxBytes uint64) ([]Entry, error) {
	entries := make([]Entry, 0, min(hi-lo, 64))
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
		entries = append(entries, Entry{Index: index, Term: whole.term, Type: whole.kind, Data: whole.data})
	}
	return entries, nil
}

// Salvage returns the data of a damaged entry, with zeros in place of each unreadable chunk. It is
// for callers that have no other copy, and that verify the data themselves. If no chunk is
// readable, the size is unknown, and the result may be longer than the entry was.
func (l *Log) Salvage(g RaftGroupID, index uint64) ([]byte, error) {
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
		case n > 0 && errors.Is(err, errMissing):
			return data, nil // past the last chunk
		case errors.Is(err, errMissing), errors.Is(err, errDamaged), !errors.Is(err, ErrCorrupt):
			return nil, fmt.Errorf("salvage group %d entry %d: %w", g, index, err)
		default:
			data = append(data, make([]byte, chunkDataSize)...)
		}
	}
	return data[:min(size, len(data))], nil
}

// rangeError reduces the joined errors of a range's two ends to one. ErrCompacted takes precedence.
func rangeError(err error) error {
	if errors.Is(err, ErrCompacted) {
		return ErrCompacted
	}
	return ErrUnavailable
}

// collectEntries never moves the iterator past hi-1: the data there is not needed, and may be
// damaged.
func (l *Log) collectEntries(it KVIter, g RaftGroupID, lo, hi, maxBytes uint64) ([]Entry, error) {
	entries := make([]Entry, 0, min(hi-lo, 64))
	var total uint64
	for index := lo; index < hi; index++ {
		var ok bool
		if index == lo {
			ok = it.First()
		} else {
			ok = it.Next()
		}
		size, err := l.peekEntrySize(it, ok, g, index)
		if err != nil {
			return nil, err
		}
		if total += uint64(size); total > maxBytes && len(entries) > 0 {
			break
		}
		e, err := l.assembleEntry(it, g, index, int(size))
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// explainIterEnd returns the error for an iterator that is not at key: either the iterator failed,
// or the key is missing.
func (l *Log) explainIterEnd(it KVIter, g RaftGroupID, index uint64, key []byte) error {
	if err := it.Error(); err != nil {
		return wrapCorrupt(key, err)
	}
	return l.explainChunkError(g, index, key, ErrNotFound)
}

// peekEntrySize returns an entry's size. The iterator must be at the entry's first chunk.
func (l *Log) peekEntrySize(it KVIter, ok bool, g RaftGroupID, index uint64) (uint32, error) {
	var key [entryKeySize]byte
	putEntryKey(key[:], g, index, 0)
	if !ok || string(it.Key()) != string(key[:]) {
		return 0, l.explainIterEnd(it, g, index, key[:])
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return 0, l.explainChunkError(g, index, key[:], err)
	}
	if len(v) < chunkHeaderSize {
		return 0, corruptLog(key[:], errLength)
	}
	return binary.BigEndian.Uint32(v[1:]), nil
}

// assembleEntry reads all chunks of an entry, and leaves the iterator at the last one. It allocates
// the entry's data only after the first chunk's checksum has confirmed the size.
func (l *Log) assembleEntry(it KVIter, g RaftGroupID, index uint64, size int) (Entry, error) {
	e := Entry{Index: index}
	var key [entryKeySize]byte
	for n := range chunkCount(size) {
		putEntryKey(key[:], g, index, uint32(n))
		if n > 0 && (!it.Next() || string(it.Key()) != string(key[:])) {
			return e, l.explainIterEnd(it, g, index, key[:])
		}
		_, c, err := iterChunk(it)
		if err != nil {
			return e, l.explainChunkError(g, index, key[:], err)
		}
		if n == 0 {
			e.Term, e.Type = c.term, c.kind
			e.Data = make([]byte, 0, c.size)
		}
		e.Data = append(e.Data, c.data...)
	}
	return e, nil
}
