package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/storage"
)

// Relocation copies live records of the oldest segments to the active one, so that the old files can
// be retired. Small records are copied once their segment has no live entry. Entries are copied if
// that frees much more than it writes, or if the log is too sparse. So disk use is at most twice the
// live data plus a few segments.
//
// The copies form a separate frame, which changes nothing for readers. The old segment is retired
// after that frame is synced.
//
// Log.CleanUp copies the entries. A commit does so only if the cleanup falls behind the writes.

const (
	// minRelocateBytes is the base budget of a relocation in a commit. Twice the size of the commit is
	// added to it, so that relocation keeps up with the writes.
	minRelocateBytes = 256 << 10
	// maxDebtSegments is how far the cleanup may fall behind before commits relocate, in segments.
	maxDebtSegments = 4
	// maxSmallSegments is the number of extra segments that is tolerated before they are merged.
	// Each restart leaves a small segment.
	maxSmallSegments = 8
	// cheapRelocationFactor is how many bytes each copied byte must free, in a log that is not too
	// sparse.
	cheapRelocationFactor = 16
)

// neededForEntriesLocked returns the segments from the oldest one with a live entry to the active
// one. The segments before them are about to be retired.
func (l *segmentLog) neededForEntriesLocked() []*segment {
	rest := l.segments
	for len(rest) > 1 && l.index.liveBytesIn(rest[0].header.number) == 0 {
		rest = rest[1:]
	}
	return rest
}

// relocateSmallRecords copies the small records of the leading segments without live entries.
func (l *segmentLog) relocateSmallRecords() error {
	var records []frameOp
	for _, s := range l.segments[:len(l.segments)-len(l.neededForEntriesLocked())] { // the writer needs no lock to read
		if u := l.index.segments[s.header.number]; u != nil && u.smallRecords > 0 {
			records = append(records, l.smallRecordOpsLocked(s.header.number)...)
		}
	}
	if len(records) == 0 {
		return nil
	}
	b := l.NewBatch(0).(*segmentBatch)
	defer b.recycle()
	b.ops = append(b.ops, records...)
	return l.writeFrame(b, false)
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
	segments, live := l.neededForEntriesLocked(), int64(l.index.liveBytes)
	var disk int64
	for _, s := range segments {
		disk += s.end.Load()
	}
	return disk-live > max(2*l.segmentBytes, live) || len(segments) > maxSmallSegments+int(2*disk/l.segmentBytes)
}

// fewEntriesKeepMuchLocked reports whether the oldest segments, more than two, are almost dead. The
// last entries of an idle group would otherwise keep them until half of the log is dead.
func (l *segmentLog) fewEntriesKeepMuchLocked() bool {
	var disk, live int64
	segments := l.neededForEntriesLocked()
	for _, s := range segments[:max(len(segments)-1, 0)] {
		disk, live = disk+s.end.Load(), live+int64(l.index.liveBytesIn(s.header.number))
		if disk > 2*l.segmentBytes && live*cheapRelocationFactor <= disk {
			return true
		}
	}
	return false
}

func (l *segmentLog) wantsRelocationLocked() bool {
	return l.tooSparseLocked() || l.fewEntriesKeepMuchLocked() || l.scrubWantsRelocationLocked()
}

// relocateIfBehind is called by a commit of that many bytes. It relocates entries if the log has
// stayed too sparse for too long.
func (l *segmentLog) relocateIfBehind(written int64) error {
	if !l.tooSparseLocked() { // the writer needs no lock to read
		l.relocationDebt = 0
		return nil
	}
	limit := maxDebtSegments * l.segmentBytes
	if l.relocationDebt += 2 * written; l.relocationDebt <= limit {
		return nil
	}
	l.relocationDebt = limit
	return l.relocateEntries(minRelocateBytes + 2*written)
}

// relocateEntries relocates about limit bytes. The caller holds writeMu.
func (l *segmentLog) relocateEntries(limit int64) error {
	r, err := l.readRelocation(limit)
	if r == nil {
		return err
	}
	defer r.batch.recycle()
	return l.writeRelocation(r)
}

// relocateBesideCommits relocates one step, and delays commits only while it writes. It returns the
// bytes written. They are 0 if there is nothing to do, if the pacer refuses, or if a commit has
// changed one of the entries meanwhile.
func (l *segmentLog) relocateBesideCommits(p storage.CleanupPacer) (written int64, err error) {
	r, err := l.readRelocation(relocationStepBytes)
	if err != nil {
		return 0, l.faults.Set(fmt.Errorf("relocate: %w", err))
	}
	if r == nil {
		return 0, nil
	}
	defer r.batch.recycle()
	size := r.batch.Len() + len(r.lost)*entryOpSize
	if !p.BeforeCopy(size) {
		return 0, nil
	}
	err = l.asWriter(func() error {
		if !r.isCurrent(l.index) {
			return nil
		}
		written = int64(size)
		l.relocationDebt = max(l.relocationDebt-written, 0)
		return l.writeRelocation(r)
	})
	return written, err
}

// relocation is a batch of entries that were read from the oldest segment with live entries.
type relocation struct {
	batch   *segmentBatch
	entries []liveEntry // all that were read, intact or not
	lost    []lostEntry
}

// lostEntry is an entry that cannot be relocated because it is damaged.
type lostEntry struct {
	op  frameOp
	err error
}

// readRelocation reads entries until they exceed limit bytes. It returns nil if no relocation is
// needed.
func (l *segmentLog) readRelocation(limit int64) (*relocation, error) {
	s, entries := l.relocationCandidates(limit)
	if s == nil {
		return nil, nil
	}
	defer l.unpin(s)
	b := l.NewBatch(0).(*segmentBatch)
	r := &relocation{batch: b, entries: entries}
	for _, c := range entries {
		whole, err := readWholeEntry(s, c)
		switch {
		case errors.Is(err, storage.ErrCorrupt):
			r.lost = append(r.lost, lostEntry{frameOp{kind: opLost, group: c.group, index: c.index, size: c.location.size}, err})
		case err != nil:
			return nil, err
		default:
			b.addEntry(opRelocated, c.group, c.index, whole)
		}
	}
	return r, nil
}

// relocationCandidates returns the entries to relocate next and their pinned segment, or nil.
func (l *segmentLog) relocationCandidates(limit int64) (*segment, []liveEntry) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	segments := l.neededForEntriesLocked()
	if len(segments) < 2 || !l.wantsRelocationLocked() {
		return nil, nil
	}
	number := segments[0].header.number
	return l.pinLocked(number), l.index.liveEntries(number, limit)
}

// isCurrent reports whether all entries are still where they were read. The copy of an entry that
// was truncated or replaced since would bring it back.
func (r *relocation) isCurrent(x *segmentIndex) bool {
	return !slices.ContainsFunc(r.entries, func(c liveEntry) bool {
		now, _ := x.find(c.group, c.index)
		return now != c.location
	})
}

func (l *segmentLog) writeRelocation(r *relocation) error {
	for _, lost := range r.lost {
		o := lost.op
		l.log.Error("entry damaged", "group", o.group, "index", o.index, "error", lost.err)
		r.batch.ops = append(r.batch.ops, o, frameOp{kind: opSet, key: groupKey(o.group, fieldDamage), value: damageText(lost.err)})
		l.onDamage(storage.Damage{Group: o.group, Err: lost.err})
	}
	return l.writeFrame(r.batch, false)
}

// damageText returns the value of a damage record: the start of the error's text.
func damageText(err error) []byte {
	text := err.Error()
	return []byte(strings.ToValidUTF8(text[:min(len(text), 300)], ""))
}

// liveEntries lists a segment's entries, group by group, until they exceed limit bytes. They are
// usually their group's first entries, so the loop ends early.
func (x *segmentIndex) liveEntries(number uint32, limit int64) (all []liveEntry) {
	counts := x.segments[number].entriesByGroup
	for _, g := range slices.Sorted(maps.Keys(counts)) {
		e, left := x.entries[g], counts[g]
		for i := 0; left > 0 && limit >= 0; i++ {
			if p := e.locations[i]; p.segment == number {
				all = append(all, liveEntry{g, e.first + uint64(i), p})
				left, limit = left-1, limit-int64(storedBytes(int(p.size)))
			}
		}
	}
	return all
}
