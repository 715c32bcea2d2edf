package raftlog

import (
	"time"

	"github.com/waystation/waystation/storage"
)

// A segment without live records passes through three lists:
//
//  1. retiring, until a synced frame says that the segment is not needed;
//  2. recycled, from which the next segments take their files;
//  3. removing, if the file cannot be reused, or was not reused for a while.
//
// A segment with detached entries waits between the first two lists (segment_detached.go).
//
// Commits only move files between the lists. Log.CleanUp and Log.ReclaimSpace remove them. A start
// treats every file below the oldest needed segment as retired, whole or partly removed.

// retiringSegment is an obsolete segment whose file must stay until a frame later than afterSeq is
// durable. Only those frames record that the segment is no longer needed.
type retiringSegment struct {
	segment  *segment
	afterSeq uint64
}

// retiredFile is the file of a retired segment. Overwriting it is much cheaper than growing a new
// file: no blocks are allocated, and a sync writes no metadata.
type retiredFile struct {
	path string
	size int64
	// canShrink means that the file is on a real disk and has no readers.
	canShrink bool
}

const (
	// keptRecycledFiles is the number of files that an idle log keeps for reuse. It is about the
	// number of segments that fill up between two log truncations.
	keptRecycledFiles = 3
)

// retireSegments drops the oldest segments that have no live records. Two things must be durable
// before a file is removed or reused: the frames that made its records obsolete, and a frame that
// says that the segment is not needed. Otherwise the next start would report it missing.
func (l *segmentLog) retireSegments() error {
	for len(l.segments) > 1 && l.isObsolete(l.segments[0]) {
		l.retireOldest()
	}
	for len(l.retiring) > 0 && l.retiring[0].afterSeq < l.durableSeq {
		s := l.retiring[0].segment
		l.retiring[0] = retiringSegment{}
		l.retiring = l.retiring[1:]
		if err := l.releaseRetired(s); err != nil {
			return err
		}
	}
	return nil
}

func (l *segmentLog) isObsolete(s *segment) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	u := l.index.segments[s.header.number]
	return u == nil || len(u.entriesByGroup) == 0 && u.smallRecords == 0 && u.lastObsoletedBy <= l.durableSeq
}

func (l *segmentLog) retireOldest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segments[0]
	l.segments[0] = nil
	l.segments = l.segments[1:]
	delete(l.index.segments, s.header.number)
	l.retiring = append(l.retiring, retiringSegment{s, l.lastSeq})
	l.retiredBytes += s.end.Load()
}

// releaseRetired closes a segment, and lists its file for reuse or removal. A file that still has
// readers is never reused.
func (l *segmentLog) releaseRetired(s *segment) error {
	unread := s.refs.Load() == 1
	f := retiredFile{path: s.path, size: s.end.Load(), canShrink: unread && l.onRealDisk}
	if err := s.release(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.hasDetached {
		l.detached[s.header.number] = &detachedFile{size: f.size}
	} else {
		l.listRetiredLocked(s.header.number, f, unread)
	}
	return nil
}

// listRetiredLocked lists the file of a segment for reuse if that is allowed and useful, and otherwise for removal.
func (l *segmentLog) listRetiredLocked(number uint32, f retiredFile, mayReuse bool) {
	if mayReuse && f.size >= l.segmentBytes/2 && number >= l.scrubBelow {
		l.recycled = append(l.recycled, f)
	} else {
		l.removing = append(l.removing, f)
	}
}

// takeRecycled takes the newest recycled file, if there is one.
func (l *segmentLog) takeRecycled() (retiredFile, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.recycled) - 1
	if n < 0 {
		return retiredFile{}, false
	}
	f := l.recycled[n]
	l.recycled, l.unusedRecycled = l.recycled[:n], min(l.unusedRecycled, n)
	l.retiredBytes -= f.size
	return f, true
}

// nextToRemove returns the first file of l.removing. If that list is empty, it moves a surplus
// recycled file there.
func (l *segmentLog) nextToRemove() (retiredFile, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments) == 0 || l.faults.Get() != nil { // closed or failed
		return retiredFile{}, false
	}
	if len(l.removing) == 0 && l.unusedRecycled > keptRecycledFiles {
		l.removing = append(l.removing, l.recycled[0])
		l.recycled = l.recycled[1:]
		l.unusedRecycled--
	}
	if len(l.removing) == 0 {
		return retiredFile{}, false
	}
	return l.removing[0], true
}

// removeStep frees a part of the next file to remove, or with whole all of it. It returns the bytes
// freed and the time that this took, or false if there is no such file.
func (l *segmentLog) removeStep(whole bool) (freed int64, took time.Duration, ok bool) {
	l.removeMu.Lock()
	defer l.removeMu.Unlock()
	f, ok := l.nextToRemove()
	if !ok {
		return 0, 0, false
	}
	begin, left := time.Now(), int64(0)
	if f.canShrink && !whole {
		left = min(f.size, storage.ShrinkFile(f.path, min(storage.MaxRemovalStep, l.segmentBytes/4)))
	}
	if left == 0 {
		if err := l.fs.Remove(f.path); err != nil {
			l.log.Warn("segment not removed", "file", f.path, "error", err)
		}
	}
	took = time.Since(begin)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retiredBytes -= f.size - left
	if l.removing[0].size = left; left == 0 {
		l.removing = l.removing[1:]
	}
	return f.size - left, took, true
}
