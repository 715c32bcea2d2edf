package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sort"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func sortSegments(files []segmentFile) {
	sort.Slice(files, func(i, j int) bool { return files[i].number < files[j].number })
}

// damagedEntry is an entry with a chunk that is not as it was written.
type damagedEntry struct {
	group GroupID
	err   error
}

// scanBufferBytes is how much is read at a time to go from block to block.
const scanBufferBytes = 64 << 10

// replaySealed goes from frame to frame by their first blocks, without reading entries. All that the
// segment has was synced before the next one began, so whatever is wrong is damage.
func (l *segmentLog) replaySealed(s *segment, nextSeq uint64) error {
	seq, end := s.header.firstSeq, s.end.Load()
	w := descriptorScanner{segment: s, buf: make([]byte, scanBufferBytes)}
	for off := int64(firstFrameOffset); off < end; {
		f, err := w.descriptorAt(off)
		if err != nil && !errors.Is(err, errFrame) {
			return err
		}
		if err != nil || f.seq != seq || int64(f.off) != off || f.end() > end {
			return l.replayDamaged(s, off, seq, nextSeq)
		}
		l.replayFrame(s, &f)
		off, seq = f.end(), seq+1
	}
	if seq != nextSeq {
		l.openGap(s, seq)
	}
	return nil
}

// descriptorScanner reads blocks one behind the other, small frames many at a time.
type descriptorScanner struct {
	*segment
	buf       []byte
	bufOffset int64 // of what is in buf
	bufLen    int
}

// bytesAt returns at least n bytes bytesAt off on, or all that there are.
func (w *descriptorScanner) bytesAt(off int64, n int) ([]byte, error) {
	if off >= w.bufOffset && off+int64(n) <= w.bufOffset+int64(w.bufLen) {
		return w.buf[off-w.bufOffset : w.bufLen], nil
	}
	if n > len(w.buf) {
		w.buf = make([]byte, n)
	}
	read, err := w.file.ReadAt(w.buf, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, &fileError{"read", w.path, err}
	}
	w.bufOffset, w.bufLen = off, read
	return w.buf[:read], nil
}

// descriptorAt takes the descriptorAt at off apart. What it returns holds until the next call.
func (w *descriptorScanner) descriptorAt(off int64) (segmentFrame, error) {
	b, err := w.bytesAt(off, descriptorHeaderSize)
	if err != nil {
		return segmentFrame{}, err
	}
	length, ok := descriptorLen(b, w.header.nonce)
	if !ok || int64(length) > w.end.Load()-off {
		return segmentFrame{}, errFrame
	}
	if b, err = w.bytesAt(off, length); err != nil {
		return segmentFrame{}, err
	}
	return parseDescriptor(b, w.header.nonce)
}

// replayDamaged goes on where a frame's first block is damaged: with its second one, or, if that is
// too, with the next frame that is whole.
func (l *segmentLog) replayDamaged(s *segment, off int64, seq, nextSeq uint64) error {
	data := make([]byte, s.end.Load())
	n, err := s.file.ReadAt(data, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return &fileError{"read", s.path, err}
	}
	data = data[:n]
	v := segmentImage{data: data, nonce: s.header.nonce, file: s.file}
	for off < s.end.Load() {
		f, ok := v.frameAt(off, seq)
		if !ok {
			if f, ok = v.nextFrame(off, seq); !ok {
				break
			}
			l.openGap(s, seq)
		}
		if len(v.verify(&f)) > 0 {
			l.log.Warn("a segment is damaged", "file", s.path, "at", off)
		}
		l.replayFrame(s, &f)
		off, seq = f.end(), f.seq+1
	}
	if seq != nextSeq {
		l.openGap(s, seq)
	}
	return nil
}

// segmentImage is a whole segment in memory.
type segmentImage struct {
	data  []byte
	nonce uint64
	file  vfs.File // that data was read from: it knows what could not be read; may be closed, or nil
}

// unreadable tells whether the disk could not read all of the n bytes at off.
func (v segmentImage) unreadable(off, n int64) bool {
	return v.file != nil && fileHasLostBlock(v.file, off, n)
}

func (v segmentImage) bytesAt(off int64) []byte { return v.data[min(off, int64(len(v.data))):] }

// frameAt takes a frame apart by either of its blocks.
func (v segmentImage) frameAt(off int64, seq uint64) (segmentFrame, bool) {
	if f, err := parseDescriptor(v.bytesAt(off), v.nonce); err == nil && f.seq == seq && int64(f.off) == off {
		return f, f.end() <= int64(len(v.data))
	}
	var at segmentFrame
	ok := v.visitDescriptors(off+1, func(pos int64, f *segmentFrame) bool {
		at = *f
		return f.seq < seq
	})
	return at, ok && at.seq == seq && int64(at.off) == off
}

// nextFrame finds the next frame behind off that has a whole block.
func (v segmentImage) nextFrame(off int64, seq uint64) (segmentFrame, bool) {
	var at segmentFrame
	ok := v.visitDescriptors(off+1, func(_ int64, f *segmentFrame) bool {
		at = *f
		return f.seq <= seq || int64(f.off) <= off
	})
	return at, ok
}

// visitDescriptors visits all whole visitDescriptors from off on, until visit returns false, and tells whether it did.
func (v segmentImage) visitDescriptors(off int64, visit func(pos int64, f *segmentFrame) bool) bool {
	var mark [8]byte
	binary.BigEndian.PutUint64(mark[:], v.nonce)
	for {
		n := bytes.Index(v.bytesAt(off), mark[:])
		if n < 0 {
			return false
		}
		off += int64(n)
		f, err := parseDescriptor(v.bytesAt(off), v.nonce)
		if err == nil && (off == int64(f.off) || off == f.trailerOffset()) && f.end() <= int64(len(v.data)) && !visit(off, &f) {
			return true
		}
		off++
	}
}

// descriptorUnreadable tells whether a frame may begin at off whose block the disk cannot read as a whole.
func (v segmentImage) descriptorUnreadable(off int64) bool {
	n, ok := descriptorLen(v.bytesAt(off), v.nonce)
	return v.unreadable(off, descriptorHeaderSize) || ok && v.unreadable(off, int64(n))
}

// verify looks at all of a frame. It returns what is not as it was written, and leaves with the frame
// which entries are damaged.
func (v segmentImage) verify(f *segmentFrame) (defects []frameDefect) {
	f.damaged = nil
	for _, at := range []int64{int64(f.off), f.trailerOffset()} {
		defects = v.verifyDescriptor(defects, f, at)
	}
	for i := range f.ops {
		if o := &f.ops[i]; o.kind <= opRelocated {
			defects = v.verifyEntry(defects, f, o)
		}
	}
	return defects
}

// frameDefect is a block or a chunk that is not as it was written.
type frameDefect struct {
	singleBit  bool // by one flipped bit
	unreadable bool // the disk does not give all of it back
}

func (v segmentImage) verifyDescriptor(defects []frameDefect, f *segmentFrame, at int64) []frameDefect {
	b := v.bytesAt(at)
	if len(b) < int(f.descriptorLen) {
		return append(defects, frameDefect{})
	}
	b = b[:f.descriptorLen]
	whole := f.encodeDescriptor(v.nonce)
	if bytes.Equal(b, whole) {
		return defects
	}
	flips := 0
	for i := range b {
		for x := b[i] ^ whole[i]; x != 0; x &= x - 1 {
			flips++
		}
	}
	return append(defects, frameDefect{singleBit: flips == 1, unreadable: v.unreadable(at, int64(f.descriptorLen))})
}

// encodeDescriptor is the block as it was written.
func (f *segmentFrame) encodeDescriptor(nonce uint64) []byte {
	c := *f
	return c.appendDescriptor(nil, nonce)
}

func (v segmentImage) verifyEntry(defects []frameDefect, f *segmentFrame, o *frameOp) []frameDefect {
	off := f.bodyOffset() + int64(o.off)
	for n := range chunkCount(int(o.size)) {
		key := entryKey(o.group, o.index, uint32(n))
		length := chunkOverhead + chunkLen(int(o.size), n)
		p := v.bytesAt(off)
		p = p[:min(length, len(p))]
		if _, err := verifyChunk(v.nonce, off, p, key); err != nil {
			f.damaged = append(f.damaged, damagedEntry{o.group, corruptLog(key, err)})
			defects = append(defects, frameDefect{unreadable: v.unreadable(off, int64(length)), singleBit: len(p) == length &&
				!hasZeroSector(p, off) && isSingleBitFlip(binary.BigEndian.Uint32(p)^chunkCRC(v.nonce, off, p[crcSize:]), length-crcSize)})
		}
		off += int64(length)
	}
	return defects
}
