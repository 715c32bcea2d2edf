package raftlog

import (
	"cmp"
	"errors"
	"io"
	"syscall"
	"time"
	"unsafe"

	"github.com/waystation/waystation/storage"
)

const (
	// maxWriteBytes limits the size of one write. A longer frame is written in parts.
	maxWriteBytes = 2 << 20
	// maxPartsInFlight is the number of parts that may be written or filled at the same time.
	maxPartsInFlight = 3
)

// blockWriter appends data in whole blocks. It pads the last block with zeros, and the next write
// rewrites that block, as the page cache would. The old bytes are rewritten unchanged, so they
// survive even if the block is torn.
//
// A frame is one call of begin, calls of append and reserve, and one call of finish. The parts of a long frame
// can be written by goroutines while the next part is filled. They may then reach the disk in any
// order, as unsynced blocks always may. A frame of one part starts no goroutine.
type blockWriter struct {
	buf  []byte // aligned; the part that is being filled
	used int    // bytes in buf; between frames, those of the last, partial block

	to       io.WriterAt
	parallel io.WriterAt // nil: the parts are written one after the other
	off      int64       // of buf in the file
	err      error       // the frame's first error

	written  chan writtenPart
	inFlight int
	free     [][]byte // further buffers, allocated when first needed
}

// writtenPart is the result of a write in a goroutine.
type writtenPart struct {
	buf []byte
	err error
}

func newBlockWriter(size int64) *blockWriter {
	n := int(min(max(size, 16*storage.BlockSize), maxWriteBytes)) &^ (storage.BlockSize - 1)
	return &blockWriter{buf: alignedBuffer(n), written: make(chan writtenPart, maxPartsInFlight)}
}

func alignedBuffer(n int) []byte {
	b := make([]byte, n+storage.BlockSize)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (storage.BlockSize - 1)
	return b[skip : skip+n]
}

// fitsOneWrite reports whether n more bytes need only one write.
func (w *blockWriter) fitsOneWrite(n int) bool { return w.used+n <= len(w.buf) }

// reset makes the next write start at a block boundary.
func (w *blockWriter) reset() { w.used = 0 }

// begin starts a frame at off, which must be the end of the previous one. If parallel is not nil, it
// writes to the same file as to, and is safe for concurrent use.
func (w *blockWriter) begin(to, parallel io.WriterAt, off int64) {
	w.to, w.parallel, w.off, w.err = to, parallel, off-int64(w.used), nil
}

// append adds p to the frame. After an error, which finish returns, it starts no further write.
func (w *blockWriter) append(p []byte) {
	for len(p) > 0 && w.err == nil {
		if w.used == len(w.buf) {
			w.writeFullPart()
		}
		n := copy(w.buf[w.used:], p)
		w.used, p = w.used+n, p[n:]
	}
}

// reserve adds n bytes to the frame, and returns them. The caller must fill them before it calls append or finish. reserve
// returns nil if they do not fit into the current part.
func (w *blockWriter) reserve(n int) []byte {
	if !w.fitsOneWrite(n) {
		return nil
	}
	w.used += n
	return w.buf[w.used-n : w.used]
}

func (w *blockWriter) writeFullPart() {
	buf, off := w.buf, w.off
	w.off, w.used = off+int64(len(buf)), 0
	if w.parallel == nil {
		_, w.err = w.to.WriteAt(buf, off)
		return
	}
	go func(to io.WriterAt) {
		_, err := to.WriteAt(buf, off)
		w.written <- writtenPart{buf, err}
	}(w.parallel)
	if w.inFlight++; w.inFlight == maxPartsInFlight {
		w.awaitPart()
	}
	if n := len(w.free) - 1; n >= 0 {
		w.buf, w.free = w.free[n], w.free[:n]
	} else {
		w.buf = alignedBuffer(len(buf))
	}
}

func (w *blockWriter) awaitPart() {
	part := <-w.written
	w.inFlight--
	w.free, w.err = append(w.free, part.buf), cmp.Or(w.err, part.err)
}

// finish writes the frame's last part, and waits for all others.
func (w *blockWriter) finish() error {
	if w.err == nil && w.used > 0 {
		filled := (w.used + storage.BlockSize - 1) &^ (storage.BlockSize - 1)
		clear(w.buf[w.used:filled])
		_, w.err = w.to.WriteAt(w.buf[:filled], w.off)
		w.used = copy(w.buf, w.buf[w.used&^(storage.BlockSize-1):w.used])
	}
	for w.inFlight > 0 {
		w.awaitPart()
	}
	w.to, w.parallel = nil, nil
	return w.err
}

// parallelWriter returns the file for concurrent writes, or nil. It returns the direct file once
// that is known to work, because the fallback in WriteAt is not safe for concurrent use.
func (s *segment) parallelWriter() io.WriterAt {
	if s.direct == nil || s.end.Load() == firstFrameOffset {
		return nil
	}
	return s.direct
}

// WriteAt writes whole blocks, with direct IO if possible. The log is rarely read, and allocating a
// cache page costs more than copying into it. Readers use the page cache, which the kernel keeps
// coherent. They learn of new data only after it is written.
func (s *segment) WriteAt(p []byte, off int64) (int, error) {
	if s.direct != nil {
		n, err := s.direct.WriteAt(p, off)
		if !errors.Is(err, syscall.EINVAL) {
			return n, err
		}
		// The file system needs another alignment for direct IO. Nothing was written.
		err = s.direct.Close()
		s.direct = nil
		if err != nil {
			return 0, err
		}
	}
	return s.file.WriteAt(p, off)
}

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
	from := max(s.zeroFilled, (off+storage.BlockSize-1)&^(storage.BlockSize-1)) // the preceding block holds the end of the previous frame
	n := min(zeroFillStep, s.allocated-from)
	if n <= 0 {
		return nil
	}
	if _, err := s.WriteAt(zeros[:n], from); err != nil && !storage.IsNoSpace(err) { // the frame itself may still fit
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
func findSyncDelayer(fs storage.FS) syncDelayer {
	for ; fs != nil; fs = fs.Unwrap() {
		if d, ok := fs.(syncDelayer); ok {
			return d
		}
	}
	return nil
}
