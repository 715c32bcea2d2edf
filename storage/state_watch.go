package storage

import (
	"bytes"
	"slices"
)

// KeySpan is the keys in [Lower, Upper).
type KeySpan struct{ Lower, Upper []byte }

// Changes says where a key family may have changed. Each span lies within one table, which is the keys with the same third byte.
type Changes struct {
	// Keys were set or deleted. They are sorted, and not repeated.
	Keys [][]byte
	// Deleted are the range deletions.
	Deleted []KeySpan
	// Unknown are the tables with too many changes to list.
	Unknown []KeySpan
	// Replaced is true if the family was replaced as a whole, so that the other fields are incomplete.
	Replaced bool
}

// Watch records which keys of one family are written. A family can have one Watch at a time.
type Watch struct {
	buf      *writeBuffer
	maxBytes int
	ignore   func(key []byte) bool
	log      *ChangeLog // guarded by buf.mu
}

// ChangeLog holds the writes between two calls of Watch.Cut. Commits only append to it, so that they stay fast.
type ChangeLog struct {
	family   keyFamily
	tables   [256]tableLog
	bytes    int
	replaced bool
}

type tableLog struct {
	keys    []byte
	ends    []uint32 // of each key
	deleted []KeySpan
	bytes   int
	unknown bool
}

// Watch starts to record the writes to the family of a key, except those for which ignore returns true. When the record
// exceeds about maxBytes, it keeps only the name of the table with the most changes. The caller must close the Watch.
func (s *State) Watch(key []byte, maxBytes int, ignore func(key []byte) bool) *Watch {
	buf := s.buffers.getOrCreate(familyOf(key))
	w := &Watch{buf: buf, maxBytes: maxBytes, ignore: ignore, log: &ChangeLog{family: buf.family}}
	buf.mu.Lock()
	defer buf.mu.Unlock()
	buf.watch = w
	return w
}

// Cut returns the writes since the last call, or since the start.
func (w *Watch) Cut() *ChangeLog {
	log := &ChangeLog{family: w.buf.family}
	w.buf.mu.Lock()
	defer w.buf.mu.Unlock()
	log, w.log = w.log, log
	return log
}

// Close ends the recording.
func (w *Watch) Close() {
	w.buf.mu.Lock()
	defer w.buf.mu.Unlock()
	if w.buf.watch == w {
		w.buf.watch = nil
	}
}

// noteWrites passes a batch to the family's watch, if it has one. The caller holds b.mu.
func (b *writeBuffer) noteWrites(batch *StateBatch) {
	if b.watch != nil {
		b.watch.record(batch)
	}
}

// record notes a batch, which may have keys of other families. The caller holds buf.mu.
func (w *Watch) record(b *StateBatch) {
	log := w.log
	for i := range b.writes {
		switch write, key, value := b.writeAt(i); {
		case write.kind == writeDeleteRange:
			log.addRange(key, value)
		case len(key) >= minBufferedKeyLen && familyOf(key) == log.family && !log.tables[key[2]].unknown && !w.ignore(key):
			t := &log.tables[key[2]]
			t.keys = append(t.keys, key...)
			t.ends = append(t.ends, uint32(len(t.keys)))
			log.charge(t, len(key)+4)
		}
	}
	for log.bytes > w.maxBytes {
		largest := &log.tables[0]
		for i := range log.tables {
			if log.tables[i].bytes > largest.bytes {
				largest = &log.tables[i]
			}
		}
		log.bytes -= largest.bytes
		*largest = tableLog{unknown: true}
	}
}

func (l *ChangeLog) charge(t *tableLog, n int) { t.bytes, l.bytes = t.bytes+n, l.bytes+n }

func (l *ChangeLog) addRange(lower, upper []byte) {
	family := []byte{byte(l.family >> 8), byte(l.family)}
	switch {
	case len(lower) >= minBufferedKeyLen && familyOf(lower) == l.family && bytes.Compare(upper, PrefixEnd(lower[:minBufferedKeyLen])) <= 0:
		if t := &l.tables[lower[2]]; !t.unknown {
			t.deleted = append(t.deleted, KeySpan{bytes.Clone(lower), bytes.Clone(upper)})
			l.charge(t, len(lower)+len(upper)+48)
		}
	case bytes.Compare(upper, family) > 0 && bytes.Compare(lower[:min(len(lower), len(family))], family) <= 0:
		l.replaced = true
	}
}

// noteReplaced tells the watches that Install has replaced a range.
func (s *State) noteReplaced(lower, upper []byte) {
	for _, b := range s.buffers.overlapping(lower, upper) {
		b.mu.Lock()
		if b.watch != nil {
			b.watch.log.replaced = true
		}
		b.mu.Unlock()
	}
}

// MergeChanges combines logs of one family. The result refers to their memory.
func MergeChanges(logs ...*ChangeLog) (c Changes) {
	for table := range 256 {
		if at := slices.IndexFunc(logs, func(l *ChangeLog) bool { return l.tables[table].unknown }); at >= 0 {
			lower := []byte{byte(logs[at].family >> 8), byte(logs[at].family), byte(table)}
			c.Unknown = append(c.Unknown, KeySpan{lower, PrefixEnd(lower)})
			continue
		}
		first := len(c.Keys)
		for _, l := range logs {
			t, from := &l.tables[table], uint32(0)
			for _, end := range t.ends {
				c.Keys, from = append(c.Keys, t.keys[from:end:end]), end
			}
			c.Deleted = append(c.Deleted, t.deleted...)
		}
		slices.SortFunc(c.Keys[first:], bytes.Compare)
		c.Keys = c.Keys[:first+len(slices.CompactFunc(c.Keys[first:], bytes.Equal))]
	}
	c.Replaced = slices.ContainsFunc(logs, func(l *ChangeLog) bool { return l.replaced })
	return c
}
