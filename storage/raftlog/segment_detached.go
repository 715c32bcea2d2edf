package raftlog

import (
	"errors"
	"os"
	"slices"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// A segment with detached entries is retired like any other, but its file is not reused until Log.Release. The log
// stores no record of these files, because only the state knows which of them are needed. So after a restart in
// storage.DetachedLogFormat, every file of the earlier run is assumed to have detached entries.

// detachedFile is the file of a retired segment that waits for Log.Release.
type detachedFile struct {
	size int64
	open *segment // nil unless the file is in segmentLog.openDetached
}

// maxOpenDetached limits the detached files that stay open between reads.
const maxOpenDetached = 64

// markDetached returns the places for Log.Detach, and marks their segments.
func (l *segmentLog) markDetached(g storage.RaftGroupID, first, last uint64) (places []storage.EntryPlace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for index := first; index <= last; index++ {
		p, _ := l.index.find(g, index)
		s := l.segmentLocked(p.segment)
		if s == nil || s == l.active() || p.segment < l.scrubBelow {
			break
		}
		s.hasDetached = true
		places = append(places, storage.EntryPlace{Segment: storage.SegmentNumber(p.segment), Nonce: s.header.nonce, Offset: p.off, Size: p.size})
	}
	return places
}

// hasSegment reports whether a segment is in use, is being retired, or waits for Log.Release.
func (l *segmentLog) hasSegment(number uint32) bool {
	isListed := func() bool {
		l.mu.RLock()
		defer l.mu.RUnlock()
		return l.segmentLocked(number) != nil || l.detached[number] != nil
	}
	if isListed() { // the usual case must not wait for a commit
		return true
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return isListed() || slices.ContainsFunc(l.retiring, func(x retiringSegment) bool { return x.segment.header.number == number })
}

// pinDetached returns the segment of a detached entry with a new reference. The caller must unpin it.
func (l *segmentLog) pinDetached(p storage.EntryPlace) (*segment, error) {
	if err := l.faults.Get(); err != nil {
		return nil, err
	}
	number := uint32(p.Segment)
	if s := l.pinIfOpen(number); s != nil {
		return s, nil
	}
	path := l.fs.PathJoin(l.dir, segmentName(number))
	file, err := l.fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, missingSegment(p.Segment)
	} else if err != nil {
		return nil, &storage.FileError{Op: "open", Name: path, Err: err}
	}
	s := openSegment(path, segmentHeader{number: number, nonce: p.Nonce}, file)
	if oldest := l.keepOpen(s); oldest != nil {
		l.unpin(oldest)
	}
	return s, nil
}

func (l *segmentLog) pinIfOpen(number uint32) *segment {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if f := l.detached[number]; f != nil && f.open != nil {
		f.open.refs.Add(1)
		return f.open
	}
	return l.pinLocked(number)
}

// keepOpen keeps a detached file open for later reads. If too many are open then, it returns the one that was opened
// first, which the caller must unpin.
func (l *segmentLog) keepOpen(s *segment) (oldest *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.detached[s.header.number]
	if f == nil || f.open != nil {
		return nil
	}
	s.refs.Add(1)
	s.end.Store(f.size)
	if f.open, l.openDetached = s, append(l.openDetached, f); len(l.openDetached) > maxOpenDetached {
		return l.forgetOpenLocked(l.openDetached[0])
	}
	return nil
}

// forgetOpenLocked returns the open segment of a detached file, which the caller must unpin, or nil.
func (l *segmentLog) forgetOpenLocked(f *detachedFile) (open *segment) {
	open, f.open = f.open, nil
	l.openDetached = slices.DeleteFunc(l.openDetached, func(other *detachedFile) bool { return other == f })
	return open
}

// releaseDetached lists a detached file for reuse or removal. A read that is still running may then fail its checksum.
func (l *segmentLog) releaseDetached(number uint32) {
	l.mu.Lock()
	f := l.detached[number]
	if f == nil {
		l.mu.Unlock()
		return
	}
	delete(l.detached, number)
	open := l.forgetOpenLocked(f)
	unread := open == nil || open.refs.Load() == 1
	l.listRetiredLocked(number, retiredFile{path: l.fs.PathJoin(l.dir, segmentName(number)), size: f.size, canShrink: unread && l.onRealDisk}, unread)
	l.mu.Unlock()
	if open != nil {
		l.unpin(open)
	}
	cadence.Wake(l.cleanupWanted)
}

// readCachedRange appends the bytes [off, end) of an entry's data to dst, through the chunk cache.
func (l *segmentLog) readCachedRange(s *segment, c liveEntry, off, end int, dst []byte) ([]byte, error) {
	var key [entryKeySize]byte
	grown := dst
	for off < end {
		putEntryKey(key[:], c.group, c.index, uint32(off/chunkDataSize))
		b, err := l.cachedChunk(s, c.location, key[:])
		if err != nil {
			return dst, err
		}
		part := b.value[chunkHeaderSize+off%chunkDataSize:]
		part = part[:min(len(part), end-off)]
		grown, off = append(grown, part...), off+len(part)
		_ = b.Close() // never fails
	}
	return grown, nil
}
