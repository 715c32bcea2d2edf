package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/storage"
)

// Detach returns the places of a group's committed entries, from first to at most last. From now on ReadDetached can
// read these entries, even after they are truncated and after a restart, until Release is called for their segment.
//
// The result ends before the first entry that cannot be detached, such as one in the segment that is being written.
// It is empty if the log has no files. The first entry that is ever detached raises the folder's format, so that
// older programs, which would delete its file, refuse the folder. It fails like a commit, and must not be
// called concurrently with itself.
func (l *Log) Detach(g storage.RaftGroupID, first, last uint64) ([]storage.EntryPlace, error) {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return nil, nil
	}
	places := kv.markDetached(g, first, last)
	if len(places) > 0 && !kv.formatRaised {
		if err := storage.RaiseLogFormat(kv.fs, kv.dir); err != nil {
			return nil, kv.faults.Set(fmt.Errorf("detach entries of group %d: %w", g, err))
		}
		kv.formatRaised = true
	}
	return places, nil
}

// StartSegment ends the segment that is being written, so that its entries can be detached. It fails like a commit.
func (l *Log) StartSegment() error {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return nil
	}
	return kv.asWriter(func() (err error) {
		if kv.active().end.Load() > firstFrameOffset {
			_, err = kv.rotate()
		}
		return err
	})
}

// ReadDetached appends n bytes of a detached entry's data, starting at off, to dst. It returns ErrCorrupt if the bytes
// are damaged or their file is missing. A segment that was released gives the same error, so the caller must then check
// whether the entry is still detached.
func (l *Log) ReadDetached(g storage.RaftGroupID, index uint64, p storage.EntryPlace, off, n int, dst []byte) ([]byte, error) {
	err := l.withDetached(g, index, p, func(kv *segmentLog, s *segment, c liveEntry) (err error) {
		if off < 0 || n < 0 || off+n > int(p.Size) {
			return fmt.Errorf("%w: offset %d length %d of %d bytes", storage.ErrRange, off, n, p.Size)
		}
		kv.observeRead(s, c.location, off, n)
		if n > maxCachedReadBytes {
			dst, err = readRangeOf(s, c, off, off+n, dst)
		} else {
			dst, err = kv.readCachedRange(s, c, off, off+n, dst)
		}
		return err
	})
	return dst, err
}

// SalvageDetached returns the data of a damaged detached entry, with zeros in place of each unreadable chunk. It is for
// callers that have no other copy, and that verify the data themselves. A file that is missing or too short gives
// ErrMissing, because the operator may have the whole file.
func (l *Log) SalvageDetached(g storage.RaftGroupID, index uint64, p storage.EntryPlace) ([]byte, error) {
	data := make([]byte, p.Size)
	return data, l.withDetached(g, index, p, func(_ *segmentLog, s *segment, c liveEntry) error {
		for off := 0; off < len(data); off += chunkDataSize {
			end := min(off+chunkDataSize, len(data))
			_, err := readRangeOf(s, c, off, end, data[off:off:end])
			if err != nil && (!errors.Is(err, storage.ErrCorrupt) || errors.Is(err, storage.ErrMissing)) {
				return err
			}
		}
		return nil
	})
}

// withDetached calls read while the file of a detached entry is open.
func (l *Log) withDetached(g storage.RaftGroupID, index uint64, p storage.EntryPlace, read func(*segmentLog, *segment, liveEntry) error) error {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return missingSegment(p.Segment)
	}
	s, err := kv.pinDetached(p)
	if err == nil {
		defer kv.unpin(s)
		err = read(kv, s, liveEntry{g, index, entryLocation{uint32(p.Segment), p.Offset, p.Size}})
	}
	if err != nil {
		return fmt.Errorf("read group %d index %d from %s: %w", g, index, segmentName(uint32(p.Segment)), err)
	}
	return nil
}

// CheckSegments returns ErrCorrupt unless the log has the files of all the ranges. It does no IO.
func (l *Log) CheckSegments(ranges []storage.DetachedRange) error {
	kv, ok := l.kv.(*segmentLog)
	for _, x := range ranges {
		if !ok || !kv.hasSegment(uint32(x.Segment)) {
			return missingSegment(x.Segment)
		}
	}
	return nil
}

func missingSegment(n storage.SegmentNumber) error {
	return &storage.CorruptError{Store: "log", What: "file " + segmentName(uint32(n)), Err: fmt.Errorf("%w: the file holds waiting packets; put it back", storage.ErrMissing)}
}

// DetachedSegment describes a file that the log no longer needs for itself, but that may hold detached entries.
type DetachedSegment struct {
	Number storage.SegmentNumber
	Bytes  int64
	// BlocksScrub means that Scrub cannot finish before the segment is released.
	BlocksScrub bool
}

// DetachedSegments lists the segments that wait for Release, oldest first. Detach returns no further places in them.
// It does no IO.
func (l *Log) DetachedSegments() (all []DetachedSegment) {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return nil
	}
	kv.mu.RLock()
	for n, f := range kv.detached {
		all = append(all, DetachedSegment{storage.SegmentNumber(n), f.size, n < kv.scrubBelow})
	}
	kv.mu.RUnlock()
	slices.SortFunc(all, func(a, b DetachedSegment) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// Release lets the log reuse or remove the file of one of the DetachedSegments. Call it only when no durable state refers
// to the segment. After a restart, DetachedSegments lists the segment again if its file still exists.
func (l *Log) Release(n storage.SegmentNumber) {
	if kv, ok := l.kv.(*segmentLog); ok {
		kv.releaseDetached(uint32(n))
	}
}
