package storage

import (
	"errors"
	"syscall"
	"time"
)

const (
	// maxZeroFillFrameBytes is what a frame has at most that room is prepared for: at the side of a larger one, what its
	// sync has to do beside is little.
	maxZeroFillFrameBytes = 64 << 10
	// zeroFillStep is how much room is prepared at a time.
	zeroFillStep = 256 << 10
)

var zeros = newBlockWriter(zeroFillStep).buf

// zeroFill writes zeros ahead of a small frame. File systems note of each block that was allocated whether
// it was ever written; where that changes, a sync writes the note, too. So it changes for many frames at once.
// A file that is written over needs nothing of it.
func (s *segment) zeroFill(off, end int64) error {
	if s.direct == nil || end <= s.zeroFilled || end-off > maxZeroFillFrameBytes {
		return nil
	}
	from := max(s.zeroFilled, (off+blockSize-1)&^(blockSize-1)) // the block before has something of the frame before
	n := min(zeroFillStep, s.allocated-from)
	if n <= 0 {
		return nil
	}
	if _, err := s.WriteAt(zeros[:n], from); err != nil && !NoSpace(err) { // the frame may have room
		return err
	}
	s.zeroFilled = from + n
	return nil
}

// writeThrough writes to a segment so that what is written is durable with it. That saves the way to the disk
// and back between a write and its sync, in which a busy machine does other things first.
type writeThrough struct {
	segment *segment
	delayer syncDelayer   // nil: the disk is as fast as it is
	enabled bool          // nothing else waits to be made durable, and it is a single write
	durable bool          // it was
	took    time.Duration // if so
}

func (w *writeThrough) WriteAt(p []byte, off int64) (int, error) {
	if !w.enabled || w.segment.direct == nil {
		return w.segment.WriteAt(p, off)
	}
	begin := time.Now()
	if w.delayer != nil {
		w.delayer.DelaySync()
	}
	n, err := w.segment.direct.writeDurably(p, off)
	switch {
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.EINVAL), err == nil && n < len(p):
		return w.segment.WriteAt(p, off) // and a sync, as the kernel or the file system cannot do this
	case err != nil:
		return n, err // a sync that failed may succeed the next time, though what it was to write is lost
	}
	w.durable, w.took = true, time.Since(begin)
	return n, nil
}

// syncDelayer is a file system that simulates slow syncs, such as faultfs.SlowFS. A synced direct
// write bypasses the file system, so the log asks it for the delay.
type syncDelayer interface{ DelaySync() }

// findSyncDelayer returns the first layer of fs that is a syncDelayer, or nil.
func findSyncDelayer(fs FS) syncDelayer {
	for ; fs != nil; fs = fs.Unwrap() {
		if d, ok := fs.(syncDelayer); ok {
			return d
		}
	}
	return nil
}
