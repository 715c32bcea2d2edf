package storage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// minRelocateBytes is the base budget of one relocation. Twice the size of the commit is added
	// to it, so that relocation keeps up with the writes.
	minRelocateBytes = 256 << 10
	// maxSmallSegments is the number of extra segments that is tolerated before they are merged.
	// Each restart leaves a small segment.
	maxSmallSegments = 8
)

// relocate copies live records of the oldest segments to the active one, so that the old files can
// be retired. Small records are copied once their segment has no live entry. Entries are copied
// only if the log has more dead than live data, or too many segments. So disk use is at most twice
// the live data plus a few segments, and at most as much is relocated as is written.
//
// The copies form a separate frame, which changes nothing for readers. The old segment is retired
// after that frame is synced.
func (l *segmentLog) relocate(written int64) error {
	s, groups, records := l.relocationCandidates()
	if len(groups) == 0 && len(records) == 0 {
		return nil
	}
	b := l.NewBatch(0).(*segmentBatch)
	b.ops = append(b.ops, records...)
	for _, g := range groups {
		if int64(b.Len()) > minRelocateBytes+2*written {
			break
		}
		if err := l.relocateGroup(b, s, g, minRelocateBytes+2*written); err != nil {
			return err
		}
	}
	if err := l.writeFrame(b, false); err != nil {
		return err
	}
	b.recycle()
	return nil
}

// relocationCandidates returns the records to relocate now: the small records of the leading
// segments without live entries and, if the log is too sparse, the first segment with live entries,
// its groups and its small records.
func (l *segmentLog) relocationCandidates() (s *segment, groups []RaftGroupID, records []frameOp) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments[:len(l.segments)-1] {
		u := l.index.segments[s.header.number]
		if u == nil {
			continue
		}
		if len(u.entriesByGroup) > 0 && !l.tooSparseLocked() {
			break
		}
		if u.smallRecords > 0 {
			records = append(records, l.smallRecordOpsLocked(s.header.number)...)
		}
		if len(u.entriesByGroup) > 0 {
			groups = slices.AppendSeq(groups, maps.Keys(u.entriesByGroup))
			slices.Sort(groups)
			return s, groups, records
		}
	}
	return nil, nil, records
}

// smallRecordOpsLocked returns ops that rewrite a segment's small records, sorted by key.
func (l *segmentLog) smallRecordOpsLocked(number uint32) (ops []frameOp) {
	for k, r := range l.index.smallRecords {
		if r.segment == number {
			ops = append(ops, frameOp{kind: opSet, key: []byte(k), value: r.value})
		}
	}
	slices.SortFunc(ops, func(a, b frameOp) int { return bytes.Compare(a.key, b.key) })
	return ops
}

// tooSparseLocked reports whether the log has too much dead data or too many small segments.
func (l *segmentLog) tooSparseLocked() bool {
	var disk int64
	for _, s := range l.segments {
		disk += s.end.Load()
	}
	live := int64(l.index.liveBytes)
	return disk-live > max(2*l.segmentBytes, live) || len(l.segments) > maxSmallSegments+int(2*disk/l.segmentBytes)
}

// relocateGroup copies a group's live entries from s into b, until b exceeds limit bytes.
func (l *segmentLog) relocateGroup(b *segmentBatch, s *segment, g RaftGroupID, limit int64) error {
	for _, c := range l.liveEntries(s.header.number, g) {
		if int64(b.Len()) > limit {
			return nil
		}
		begin := len(b.buf)
		size := int(storedBytes(int(c.location.size)))
		o := frameOp{kind: opRelocated, group: g, index: c.index, size: c.location.size, off: uint32(begin - b.headroom)}
		err := readForRelocation(s, c, b.extend(size), g)
		switch {
		case errors.Is(err, ErrCorrupt):
			b.buf = b.buf[:begin]
			l.recordLostEntry(b, &o, err)
		case err != nil:
			return err
		default:
			b.ops = append(b.ops, o)
		}
	}
	return nil
}

// recordLostEntry records in b that an entry could not be relocated because it is damaged.
func (l *segmentLog) recordLostEntry(b *segmentBatch, o *frameOp, err error) {
	l.log.Error("entry damaged", "group", o.group, "index", o.index, "error", err)
	o.kind = opLost
	b.ops = append(b.ops, *o, frameOp{kind: opSet, key: groupKey(o.group, fieldDamage), value: damageText(err)})
	if l.onDamage != nil {
		l.onDamage(Damage{Group: o.group, Err: err})
	}
}

// damageText returns the value of a damage record: the start of the error's text.
func damageText(err error) []byte {
	text := err.Error()
	return []byte(strings.ToValidUTF8(text[:min(len(text), 300)], ""))
}

type liveEntry struct {
	index    uint64
	location entryLocation
}

// liveEntries lists a group's entries in a segment. They are usually the group's first entries, so
// the loop ends early.
func (l *segmentLog) liveEntries(number uint32, g RaftGroupID) []liveEntry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	e, left := l.index.entries[g], l.index.segments[number].entriesByGroup[g]
	all := make([]liveEntry, 0, left)
	for i, p := range e.locations {
		if len(all) == left {
			break
		}
		if p.segment == number {
			all = append(all, liveEntry{e.first + uint64(i), p})
		}
	}
	return all
}

// readForRelocation reads an entry's chunks into buf and verifies them. Sealing the new frame
// recomputes their checksums.
func readForRelocation(s *segment, c liveEntry, buf []byte, g RaftGroupID) error {
	if err := readFull(s, int64(c.location.off), buf, entryKey(g, c.index, 0)); err != nil {
		return err
	}
	for n := range chunkCount(int(c.location.size)) {
		key := entryKey(g, c.index, uint32(n))
		at := n * chunkStride
		p := buf[at : at+chunkOverhead+chunkLen(int(c.location.size), n)]
		if _, err := verifyChunk(s.header.nonce, int64(c.location.off)+int64(at), p, key); err != nil {
			return fmt.Errorf("carry: %w", corruptLog(key, err))
		}
	}
	return nil
}
