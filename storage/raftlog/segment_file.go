package raftlog

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/storage"
)

func segmentName(number uint32) string { return fmt.Sprintf("%010d%s", number, storage.SegmentSuffix) }

// segmentNumber parses the name of a segment file.
func segmentNumber(name string) (uint32, bool) {
	digits, ok := strings.CutSuffix(name, storage.SegmentSuffix)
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
	pieces storage.FilePieces
	// hasDetached means that the file must outlive the segment's retirement. segmentLog.mu guards it.
	hasDetached bool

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
		return &storage.FileError{Op: "close", Name: s.path, Err: err}
	}
	return nil
}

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
		return nil, &storage.FileError{Op: "create", Name: path, Err: err}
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
	f, ok := l.takeRecycled()
	if !ok {
		return false, nil
	}
	if err := l.fs.Rename(f.path, path); err != nil {
		return false, &storage.FileError{Op: "rename", Name: f.path, Err: err}
	}
	return true, nil
}

func (l *segmentLog) writeHeader(s *segment) error {
	if _, err := s.file.WriteAt(s.header.encodeBlock(), 0); err != nil {
		return &storage.FileError{Op: "write", Name: s.path, Err: err}
	}
	if err := s.file.Sync(); err != nil {
		return &storage.FileError{Op: "sync", Name: s.path, Err: err}
	}
	if err := storage.SyncDirOn(l.fs, l.dir); err != nil {
		return &storage.FileError{Op: "sync folder", Name: l.dir, Err: err}
	}
	return nil
}
