package storage

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const segmentSuffix = ".seg"

func segmentName(number uint32) string { return fmt.Sprintf("%010d%s", number, segmentSuffix) }

// segmentNumber parses the name of a segment file.
func segmentNumber(name string) (uint32, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	n, err := strconv.ParseUint(digits, 10, 32)
	return uint32(n), ok && err == nil && n > 0 && segmentName(uint32(n)) == name
}

// segment is an open segment file. It is closed when its last reference is released.
type segment struct {
	header segmentHeader
	path   string
	file   vfs.File
	end    atomic.Int64 // end of the last frame; later bytes are meaningless
	refs   atomic.Int32

	// Only the writer uses these fields.
	direct     *directFile // the same file, for direct IO; nil if unsupported
	allocated  int64       // space is allocated up to this offset
	zeroFilled int64       // the file has been written up to this offset, at least with zeros
}

func openSegment(path string, h segmentHeader, file vfs.File) *segment {
	s := &segment{header: h, path: path, file: file}
	s.end.Store(firstFrameOffset)
	s.refs.Store(1)
	return s
}

// allocateStep is the space allocated at a time. It bounds the waste in a segment that a restart
// ends early.
const allocateStep = 4 << 20

// allocate reserves disk space up to end, which makes syncs cheaper. It ignores errors: the write
// then allocates the space, or fails.
func (s *segment) allocate(end, target int64) {
	for s.allocated < end {
		step := min(allocateStep, target)
		if s.direct == nil || s.direct.allocate(s.allocated, step) != nil {
			_ = s.file.Preallocate(s.allocated, step)
		}
		s.allocated += step
	}
}

func (s *segment) release() error {
	if s.refs.Add(-1) > 0 {
		return nil
	}
	err := s.file.Close()
	if s.direct != nil {
		err = errors.Join(err, s.direct.Close())
	}
	if err != nil {
		return &fileError{"close", s.path, err}
	}
	return nil
}

// recycledFile is an obsolete segment file kept for reuse. Overwriting a file is much cheaper than
// growing a new one: no blocks are allocated, and a sync writes no metadata.
type recycledFile struct {
	path string
	size int64
}

// maxRecycledFiles is about the number of segments that fill up between two log truncations.
const maxRecycledFiles = 3

// createSegment creates the next segment. Its header and name are durable before any frame is
// written.
func (l *segmentLog) createSegment(h segmentHeader) (*segment, error) {
	path := l.fs.PathJoin(l.dir, segmentName(h.number))
	used, err := l.renameRecycled(path)
	if err != nil {
		return nil, err
	}
	file, err := l.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, &fileError{"create", path, err}
	}
	s := openSegment(path, h, file)
	if used {
		s.allocated, s.zeroFilled = math.MaxInt64, math.MaxInt64
	}
	if err := l.writeHeader(s); err != nil {
		return nil, errors.Join(err, s.release())
	}
	s.direct = openDirect(path, file)
	l.blocks.reset()
	return s, nil
}

// renameRecycled renames a recycled file to path, and reports whether there was one.
func (l *segmentLog) renameRecycled(path string) (bool, error) {
	n := len(l.recycled)
	if n == 0 {
		return false, nil
	}
	s := l.recycled[n-1]
	l.recycled = l.recycled[:n-1]
	if err := l.fs.Rename(s.path, path); err != nil {
		return false, &fileError{"rename", s.path, err}
	}
	l.addRetiredBytes(-s.size)
	return true, nil
}

func (l *segmentLog) writeHeader(s *segment) error {
	if _, err := s.file.WriteAt(s.header.encodeBlock(), 0); err != nil {
		return &fileError{"write", s.path, err}
	}
	if err := s.file.Sync(); err != nil {
		return &fileError{"sync", s.path, err}
	}
	if err := syncDir(l.fs, l.dir); err != nil {
		return &fileError{"sync folder", l.dir, err}
	}
	return nil
}

func (l *segmentLog) addRetiredBytes(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retiredBytes += n
}

// retiringSegment is an obsolete segment whose file must stay until a frame later than afterSeq is
// durable. Only those frames record that the segment is no longer needed.
type retiringSegment struct {
	segment  *segment
	afterSeq uint64
}

// retireSegments drops the oldest segments that have no live records. Two things must be durable
// before a file is removed or reused: the frames that made its records obsolete, and a frame that
// says that the segment is not needed. Otherwise the next start would report it missing.
func (l *segmentLog) retireSegments() error {
	for len(l.segments) > 1 && l.isObsolete(l.segments[0]) {
		l.retireOldest()
	}
	for len(l.retiring) > 0 && l.retiring[0].afterSeq < l.durableSeq {
		s := l.retiring[0].segment
		l.retiring = l.retiring[1:]
		if err := l.recycleOrRemove(s); err != nil {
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
	l.segments = append([]*segment(nil), l.segments[1:]...)
	delete(l.index.segments, s.header.number)
	l.retiring = append(l.retiring, retiringSegment{s, l.lastSeq})
	l.retiredBytes += s.end.Load()
}

// recycleOrRemove keeps a segment's file for reuse, or removes it. A file that still has readers is
// never reused.
func (l *segmentLog) recycleOrRemove(s *segment) error {
	size := s.end.Load()
	keep := len(l.recycled) < maxRecycledFiles && s.refs.Load() == 1 && size >= l.segmentBytes/2
	if err := s.release(); err != nil {
		return err
	}
	if keep {
		l.recycled = append(l.recycled, recycledFile{s.path, size})
		return nil
	}
	l.addRetiredBytes(-size)
	if err := l.fs.Remove(s.path); err != nil {
		l.log.Warn("segment not removed", "file", s.path, "error", err)
	}
	return nil
}
