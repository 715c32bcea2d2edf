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
	// minRelocateBytes is how much a commit carries at the least, if there is something to carry. It also
	// carries twice of what it writes, so that carrying is never outrun.
	minRelocateBytes = 256 << 10
	// maxSmallSegments is how many small segments there may be, as restarts leave them, before their
	// content is gathered.
	maxSmallSegments = 8
)

// relocate writes the oldest segment's small records again, once it has no entries, or what it has of
// both, if what is dead takes more room on disk than what is alive. Disk use is so at most twice of
// what is alive, and some segments; what is carried is at most as much as what is written.
//
// It is a frame of its own, which changes nothing of what a reader sees. The segment goes when this
// frame is synced.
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

// relocationCandidates is what must be carried now: the small records of the oldest segments, as long as these
// have no entries, and the entries of the first that has, if they are in the way.
func (l *segmentLog) relocationCandidates() (s *segment, groups []GroupID, records []frameOp) {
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

// smallRecordOpsLocked writes a segment's small records again, in order.
func (l *segmentLog) smallRecordOpsLocked(number uint32) (ops []frameOp) {
	for k, r := range l.index.smallRecords {
		if r.segment == number {
			ops = append(ops, frameOp{kind: opSet, key: []byte(k), value: r.value})
		}
	}
	slices.SortFunc(ops, func(a, b frameOp) int { return bytes.Compare(a.key, b.key) })
	return ops
}

// tooSparseLocked tells whether segments are kept for too little.
func (l *segmentLog) tooSparseLocked() bool {
	var disk int64
	for _, s := range l.segments {
		disk += s.end.Load()
	}
	live := int64(l.index.liveBytes)
	return disk-live > max(2*l.segmentBytes, live) || len(l.segments) > maxSmallSegments+int(2*disk/l.segmentBytes)
}

// relocateGroup takes entries of a group from the segment.
func (l *segmentLog) relocateGroup(b *segmentBatch, s *segment, g GroupID, limit int64) error {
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

// recordLostEntry takes note of an entry that is damaged where it lies.
func (l *segmentLog) recordLostEntry(b *segmentBatch, o *frameOp, err error) {
	l.log.Error("entry damaged", "group", o.group, "index", o.index, "error", err)
	o.kind = opLost
	b.ops = append(b.ops, *o, frameOp{kind: opSet, key: groupKey(o.group, fieldDamage), value: damageText(err)})
	if l.onDamage != nil {
		l.onDamage(Damage{Group: o.group, Err: err})
	}
}

// damageText is what is remembered of a damage.
func damageText(err error) []byte {
	text := err.Error()
	return []byte(strings.ToValidUTF8(text[:min(len(text), 300)], ""))
}

type liveEntry struct {
	index    uint64
	location entryLocation
}

// liveEntries lists the entries of a group in a segment, which are mostly its first ones.
func (l *segmentLog) liveEntries(number uint32, g GroupID) []liveEntry {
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

// readForRelocation copies an entry's chunks and checks them. Their checksums are made anew with the frame.
func readForRelocation(s *segment, c liveEntry, buf []byte, g GroupID) error {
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
