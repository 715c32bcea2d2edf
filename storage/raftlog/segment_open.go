package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/storage"
)

// open opens or creates the log. It always starts a new segment, so that nothing is appended after a
// torn write.
func (l *segmentLog) open() (err error) {
	if err := storage.CheckFormat(l.fs, l.dir, "log", storage.LogFormat, storage.DetachedLogFormat); err != nil {
		return err
	}
	if l.formatRaised, err = storage.IsLogFormatRaised(l.fs, l.dir); err != nil {
		return err
	}
	w, err := storage.OpenWitness(l.fs, l.dir)
	if err != nil {
		return err
	}
	l.witness, l.onRealDisk = w, w.File.Fd() != vfs.InvalidFd
	if err := l.recover(); err != nil {
		_ = l.closeFiles() // the first error is more useful
		return err
	}
	l.requestCleanupIfUseful()
	return nil
}

// segmentFile is a segment file found at startup.
type segmentFile struct {
	number         uint32
	path           string
	size           int64
	header         segmentHeader
	hasHeader      bool // it has an intact header with its own number
	hasStaleHeader bool // it was recycled and renamed, but still has its previous header
}

// recover replays the existing segments and creates the next one.
func (l *segmentLog) recover() error {
	files, err := l.listSegments()
	if err == nil {
		err = l.restoreHeaders(files)
	}
	if err != nil {
		return err
	}
	last := -1
	for i := range files {
		if files[i].hasHeader {
			last = i
		}
	}
	next := segmentHeader{number: 1, oldestNeeded: 1, nonce: l.newNonce(), firstSeq: 1}
	if last < 0 {
		if l.witness.Seq > 0 {
			return l.corrupt(fmt.Errorf("%w: no segment has an intact header, although frame %d was synced", storage.ErrMissing, l.witness.Seq))
		}
	} else if next, err = l.replay(files[:last+1]); err != nil {
		return err
	}
	if err := l.removeUnneeded(files, next); err != nil {
		return err
	}
	s, err := l.createSegment(next)
	if err != nil {
		return err
	}
	l.segments = append(l.segments, s)
	l.lastSeq, l.durableSeq = next.firstSeq-1, next.firstSeq-1
	return nil
}

func (l *segmentLog) corrupt(err error) error {
	return &storage.CorruptError{Store: "log", What: "database", Err: err}
}

// listSegments lists the segments in order, with their headers.
func (l *segmentLog) listSegments() ([]segmentFile, error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return nil, fmt.Errorf("list folder: %w", err)
	}
	var files []segmentFile
	for _, name := range names {
		if n, ok := segmentNumber(name); ok {
			files = append(files, segmentFile{number: n, path: l.fs.PathJoin(l.dir, name)})
		}
	}
	slices.SortFunc(files, func(a, b segmentFile) int { return cmp.Compare(a.number, b.number) })
	oldestNeeded := uint32(0)
	for i := len(files) - 1; i >= 0; i-- {
		// A backlog can fill thousands of retired files. Only the newest of them is read, because restoreHeader may need it.
		if l.formatRaised && files[i].number+1 < oldestNeeded {
			return files[i+1:], l.addDetached(files[:i+1])
		}
		if err := l.readHeader(&files[i]); err != nil {
			return nil, err
		}
		oldestNeeded = max(oldestNeeded, files[i].header.oldestNeeded)
	}
	return files, nil
}

// addDetached lists retired files as detached. It does not open them.
func (l *segmentLog) addDetached(files []segmentFile) error {
	for _, f := range files {
		info, err := l.fs.Stat(f.path)
		if err != nil {
			return &storage.FileError{Op: "stat", Name: f.path, Err: err}
		}
		l.detached[f.number] = &detachedFile{size: info.Size()}
		l.retiredBytes += info.Size()
	}
	return nil
}

// readHeader uses any intact copy of the header.
func (l *segmentLog) readHeader(f *segmentFile) error {
	file, err := l.fs.Open(f.path)
	if err != nil {
		return err
	}
	b := make([]byte, firstFrameOffset)
	n, err := file.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	info, statErr := file.Stat()
	if err = cmp.Or(err, statErr, file.Close()); err != nil {
		return fmt.Errorf("read %s: %w", f.path, err)
	}
	f.size = info.Size()
	for _, at := range []int{0, headerCopyOffset} {
		h, ok := parseSegmentHeader(b[min(at, n):n])
		if !ok {
			l.log.Warn("a copy of a segment's header is damaged or was torn", "file", f.path, "at", at)
		} else if h.number == f.number {
			f.header, f.hasHeader = h, true
		} else {
			f.hasStaleHeader = true
		}
	}
	return nil
}

// replay applies all frames from the oldest needed segment on, and returns the header for the next
// segment. The last of files must be the newest segment, and have a header.
func (l *segmentLog) replay(files []segmentFile) (next segmentHeader, err error) {
	last := files[len(files)-1]
	t, err := l.readTail(&last)
	if err != nil {
		return next, err
	}
	first := max(last.header.oldestNeeded, t.oldestNeeded)
	needed := files[max(0, len(files)-int(last.number-first)-1):]
	if needed[0].number != first {
		return next, l.corrupt(fmt.Errorf("%w: segment %d, the oldest one needed", storage.ErrMissing, first))
	}
	for i := range needed {
		if err := l.replaySegment(needed, i, t); err != nil {
			return next, err
		}
	}
	l.closeGap(t.nextSeq, nil)
	l.markAbsentEntries(last.number, t.nextSeq-1)
	return segmentHeader{number: last.number + 1, oldestNeeded: first, prevEnd: uint32(t.end), nonce: l.newNonce(), firstSeq: t.nextSeq}, nil
}

// replaySegment applies the frames of one segment.
func (l *segmentLog) replaySegment(needed []segmentFile, i int, t *logTail) error {
	f := &needed[i]
	if !f.hasHeader {
		return l.corrupt(fmt.Errorf("%w: the header of %s", storage.ErrChecksum, f.path))
	}
	if i > 0 && needed[i-1].number != f.number-1 {
		return l.corrupt(fmt.Errorf("%w: segment %d", storage.ErrMissing, f.number-1))
	}
	file, err := l.fs.OpenReadWrite(f.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open %s: %w", f.path, err)
	}
	s := openSegment(f.path, f.header, file)
	s.hasDetached = l.formatRaised
	l.segments = append(l.segments, s)
	if i == len(needed)-1 {
		return l.replayTail(s, t)
	}
	s.end.Store(int64(needed[i+1].header.prevEnd))
	return l.replaySealed(s, needed[i+1].header.firstSeq)
}

// replayTail applies the frames of the last segment and makes them durable. From now on they count
// as synced, whether or not they were before.
func (l *segmentLog) replayTail(s *segment, t *logTail) error {
	s.end.Store(t.end)
	next := s.header.firstSeq
	for i := range t.frames {
		f := &t.frames[i]
		if f.seq != next {
			l.openGap(s, next)
		}
		l.replayFrame(s, f)
		next = f.seq + 1
	}
	if t.lostFramesText != "" {
		l.markAllDamaged(s.header.number, t.nextSeq-1, t.lostFramesText)
	}
	if err := l.rewriteUnsynced(s, t); err != nil {
		return &storage.FileError{Op: "write", Name: s.path, Err: err}
	}
	if err := s.file.Sync(); err != nil {
		return &storage.FileError{Op: "sync", Name: s.path, Err: err}
	}
	return nil
}

// replayFrame applies a frame. It marks a group as damaged if one of its entries is defective, or
// if an op is inconsistent, as happens after lost frames.
func (l *segmentLog) replayFrame(s *segment, f *segmentFrame) {
	l.closeGap(f.seq, f)
	l.sectorFrames.add(f)
	err := l.index.apply(s.header.number, f.bodyOffset(), f)
	if e, ok := errors.AsType[*opOrderError](err); ok {
		l.markDamaged(s.header.number, f.seq, e.group, fmt.Errorf("%s frame %d: %w", s.path, f.seq, err))
	}
	for _, bad := range f.damaged {
		l.markDamaged(s.header.number, f.seq, bad.group, bad.err)
	}
}

// markDamaged stores a damage record for a group. The record stays until the group is dropped.
func (l *segmentLog) markDamaged(segment uint32, seq uint64, g storage.RaftGroupID, err error) {
	l.log.Error("log damaged", "group", g, "error", err)
	l.index.setRecord(string(groupKey(g, fieldDamage)), smallRecord{damageText(err), segment}, seq)
}

// markAbsentEntries marks the groups whose entries still have a gap after the replay.
func (l *segmentLog) markAbsentEntries(segment uint32, seq uint64) {
	for _, g := range l.index.groups() {
		if index, ok := l.index.entries[g].firstAbsent(); ok {
			l.markDamaged(segment, seq, g, corruptLog(entryKey(g, index, 0), storage.ErrMissing))
		}
	}
}

// markAllDamaged handles lost frames with unknown content. They may have changed any group, or
// created new ones.
func (l *segmentLog) markAllDamaged(segment uint32, seq uint64, what string) {
	err := errors.New(what)
	l.log.Error("log frames are lost; all raft groups count as damaged", "error", err)
	groups := l.index.groups()
	for k := range l.index.smallRecords {
		if g, _, ok := parseGroupKey([]byte(k)); ok && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	for _, g := range groups {
		l.index.setRecord(string(groupKey(g, fieldDamage)), smallRecord{damageText(err), segment}, seq)
	}
	l.index.setRecord(string([]byte{prefixLostFrames}), smallRecord{damageText(err), segment}, seq)
}

// removeUnneeded recycles or removes retired segments, unless they may have detached entries. It also removes
// a segment whose creation was interrupted.
func (l *segmentLog) removeUnneeded(files []segmentFile, next segmentHeader) error {
	for _, f := range files {
		if f.number >= next.oldestNeeded && f.number < next.number {
			continue
		}
		if f.number < next.oldestNeeded && l.formatRaised {
			l.detached[f.number] = &detachedFile{size: f.size}
			l.retiredBytes += f.size
			continue
		}
		if f.number < next.oldestNeeded && f.size >= l.segmentBytes/2 {
			l.recycled = append(l.recycled, retiredFile{path: f.path, size: f.size, canShrink: l.onRealDisk})
			l.retiredBytes += f.size
			continue
		}
		if err := l.fs.Remove(f.path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", f.path, err)
		}
	}
	return nil
}
