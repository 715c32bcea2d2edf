package storage

import (
	"errors"
	"syscall"
	"time"
)

const (
	// maxZeroFillFrameBytes is the largest frame that triggers zeroFill. For larger frames, the
	// metadata write is a small part of the sync.
	maxZeroFillFrameBytes = 64 << 10
	// zeroFillStep is the number of zeros written at a time.
	zeroFillStep = 256 << 10
)

var zeros = alignedBuffer(zeroFillStep)

// zeroFill writes zeros ahead of a small frame. A file system records whether each allocated block
// was ever written, and the sync after the first write must also write that metadata. Zero-filling
// pays this cost once for many frames. Recycled files do not need it.
func (s *segment) zeroFill(off, end int64) error {
	if s.direct == nil || end <= s.zeroFilled || end-off > maxZeroFillFrameBytes {
		return nil
	}
	from := max(s.zeroFilled, (off+blockSize-1)&^(blockSize-1)) // the preceding block holds the end of the previous frame
	n := min(zeroFillStep, s.allocated-from)
	if n <= 0 {
		return nil
	}
	if _, err := s.WriteAt(zeros[:n], from); err != nil && !IsNoSpace(err) { // the frame itself may still fit
		return err
	}
	s.zeroFilled = from + n
	return nil
}

// writeThrough writes and syncs a frame in one system call. That saves a round trip between the
// write and the sync, during which a busy machine would schedule other work.
type writeThrough struct {
	segment      *segment
	delayer      syncDelayer   // nil except on a simulated slow disk
	enabled      bool          // a sync is wanted, all earlier frames are durable, and the frame is one write
	durable      bool          // result: the write was synced
	syncDuration time.Duration // result: the duration of the synced write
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
		return w.segment.WriteAt(p, off) // unsupported; the caller syncs separately
	case err != nil:
		return n, err // never retry: a second sync may succeed although the data is lost
	}
	w.durable, w.syncDuration = true, time.Since(begin)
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
