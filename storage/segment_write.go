package storage

import (
	"errors"
	"io"
	"syscall"
	"unsafe"
)

// blockSize is the unit and alignment of writes. Every disk accepts it for direct IO.
const blockSize = 4096

// maxWriteBytes limits the size of one write.
const maxWriteBytes = 1 << 20

// blockWriter appends data in whole blocks. It pads the last block with zeros, and the next write
// rewrites that block, as the page cache would. The old bytes are rewritten unchanged, so they
// survive even if the block is torn.
type blockWriter struct {
	buf        []byte // aligned; starts with the data of the last, partial block
	partialLen int    // length of that data
}

func newBlockWriter(size int64) *blockWriter {
	n := int(min(max(size, 16*blockSize), maxWriteBytes)) &^ (blockSize - 1)
	b := make([]byte, n+blockSize)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (blockSize - 1)
	return &blockWriter{buf: b[skip : skip+n]}
}

// fitsOneWrite reports whether n more bytes need only one write.
func (w *blockWriter) fitsOneWrite(n int) bool { return w.partialLen+n <= len(w.buf) }

// reset makes the next write start at a block boundary.
func (w *blockWriter) reset() { w.partialLen = 0 }

// write writes p at off, which must be the end of the previous write.
func (w *blockWriter) write(to io.WriterAt, p []byte, off int64) error {
	for len(p) > 0 {
		n := copy(w.buf[w.partialLen:], p)
		used := w.partialLen + n
		filled := (used + blockSize - 1) &^ (blockSize - 1)
		clear(w.buf[used:filled])
		if _, err := to.WriteAt(w.buf[:filled], off-int64(w.partialLen)); err != nil {
			return err
		}
		off, p = off+int64(n), p[n:]
		w.partialLen = copy(w.buf, w.buf[used&^(blockSize-1):used])
	}
	return nil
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
