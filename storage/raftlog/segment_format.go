package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// The log is a sequence of segment files. Each file has two copies of its header, followed by frames. A frame is one commit: a
// descriptor, the chunks of its entries, and a second copy of the descriptor. The descriptor lists the commit's operations. It is
// stored twice, so that a flipped bit in one copy loses no data. Chunks are stored once, and each identifies its entry. The byte
// layouts are in docs/internals/log-format.md.

const (
	segmentMagic      = "wslogseg"
	segmentHeaderSize = 40
	headerCopyOffset  = 2048
	firstFrameOffset  = 4096
	maxSegmentBytes   = 1 << 31

	descriptorHeaderSize = 48
	maxFrameBytes        = 1 << 30
)

// segmentHeader is written and synced before the first frame.
type segmentHeader struct {
	number       uint32 // one more than the previous segment's
	oldestNeeded uint32 // the oldest segment that was needed when this one was created
	prevEnd      uint32 // end of the previous segment's last frame
	nonce        uint64 // random, so that old file content or packet data is never mistaken for a frame
	firstSeq     uint64 // sequence number of the first frame
}

func (h *segmentHeader) encode() []byte {
	b := make([]byte, segmentHeaderSize)
	copy(b, segmentMagic)
	binary.BigEndian.PutUint32(b[12:], h.number)
	binary.BigEndian.PutUint32(b[16:], h.oldestNeeded)
	binary.BigEndian.PutUint32(b[20:], h.prevEnd)
	binary.BigEndian.PutUint64(b[24:], h.nonce)
	binary.BigEndian.PutUint64(b[32:], h.firstSeq)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// encodeBlock returns the segment's first block, with both copies of the header. The block is
// written whole, so that the kernel need not read the old content of a recycled file, which may be
// unreadable.
func (h *segmentHeader) encodeBlock() []byte {
	b := make([]byte, firstFrameOffset)
	copy(b, h.encode())
	copy(b[headerCopyOffset:], h.encode())
	return b
}

func parseSegmentHeader(b []byte) (h segmentHeader, ok bool) {
	if len(b) < segmentHeaderSize || string(b[:8]) != segmentMagic ||
		binary.BigEndian.Uint32(b[8:]) != crc32.Checksum(b[12:segmentHeaderSize], castagnoli) {
		return h, false
	}
	return segmentHeader{
		number: binary.BigEndian.Uint32(b[12:]), oldestNeeded: binary.BigEndian.Uint32(b[16:]),
		prevEnd: binary.BigEndian.Uint32(b[20:]), nonce: binary.BigEndian.Uint64(b[24:]),
		firstSeq: binary.BigEndian.Uint64(b[32:]),
	}, true
}

// The kinds of frame operations. These values are on disk: never reuse one.
const (
	opEntry       = 1 // an entry appended after the group's last
	opRelocated   = 2 // a live entry copied from an older segment
	opLost        = 3 // an entry found damaged during relocation; it has no chunks
	opSet         = 4
	opDelete      = 5
	opDeleteRange = 6
)

const entryOpSize = 1 + 4 + 8 + 4

// frameOp is one operation of a frame.
type frameOp struct {
	kind       byte
	group      storage.RaftGroupID
	index      uint64
	size       uint32 // size of an entry's data
	off        uint32 // offset of an entry's first chunk in the frame's body
	key, value []byte // a small record, or the bounds of a range
}

func (o *frameOp) isEntry() bool { return o.kind <= opLost }

// bodyBytes returns the size of the op's chunks.
func (o *frameOp) bodyBytes() uint64 {
	if o.kind > opRelocated {
		return 0
	}
	return storedBytes(int(o.size))
}

func (o *frameOp) appendTo(b []byte) []byte {
	b = append(b, o.kind)
	if o.isEntry() {
		b = binary.BigEndian.AppendUint32(b, uint32(o.group))
		b = binary.BigEndian.AppendUint64(b, o.index)
		return binary.BigEndian.AppendUint32(b, o.size)
	}
	b = appendBytes(b, o.key)
	if o.kind != opDelete {
		b = appendBytes(b, o.value)
	}
	return b
}

func appendBytes(b, p []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(p))), p...)
}

var errFrame = errors.New("not a frame")

func parseOp(b []byte) (o frameOp, rest []byte, err error) {
	d := decode.New(b)
	switch o.kind = d.Byte(); o.kind {
	case opEntry, opRelocated, opLost:
		o.group, o.index, o.size = storage.RaftGroupID(d.Uint32()), d.Uint64(), d.Uint32()
	case opDelete:
		o.key = d.Bytes()
	case opSet, opDeleteRange:
		o.key, o.value = d.Bytes(), d.Bytes()
	default:
		return o, nil, fmt.Errorf("%w: unknown operation", errFrame)
	}
	if d.Err() != nil {
		return o, nil, fmt.Errorf("%w: %w", errFrame, storage.ErrLength)
	}
	return o, d.Rest(), nil
}

// segmentFrame is a decoded frame descriptor.
type segmentFrame struct {
	seq           uint64
	syncedSeq     uint64 // all frames up to this one were synced when this one was written
	off           uint32 // offset of the frame in its segment
	descriptorLen uint32 // length of each copy of the descriptor
	bodyLen       uint32 // total length of the chunks
	oldestNeeded  uint32 // the oldest segment that was needed when the frame was written
	ops           []frameOp
	damaged       []damagedEntry // set by segmentImage.verify
}

func (f *segmentFrame) bodyOffset() int64    { return int64(f.off) + int64(f.descriptorLen) }
func (f *segmentFrame) trailerOffset() int64 { return f.bodyOffset() + int64(f.bodyLen) }
func (f *segmentFrame) end() int64           { return f.trailerOffset() + int64(f.descriptorLen) }

// appendDescriptor encodes the descriptor and sets f.descriptorLen. f.bodyLen must be set.
func (f *segmentFrame) appendDescriptor(b []byte, nonce uint64) []byte {
	begin := len(b)
	b = append(b, make([]byte, descriptorHeaderSize)...)
	for i := range f.ops {
		b = f.ops[i].appendTo(b)
	}
	p := b[begin:]
	f.descriptorLen = uint32(len(p))
	binary.BigEndian.PutUint64(p, nonce)
	binary.BigEndian.PutUint32(p[12:], f.descriptorLen)
	binary.BigEndian.PutUint64(p[16:], f.seq)
	binary.BigEndian.PutUint64(p[24:], f.syncedSeq)
	binary.BigEndian.PutUint32(p[32:], f.off)
	binary.BigEndian.PutUint32(p[36:], f.bodyLen)
	binary.BigEndian.PutUint32(p[40:], f.oldestNeeded)
	binary.BigEndian.PutUint32(p[44:], uint32(len(f.ops)))
	binary.BigEndian.PutUint32(p[8:], crc32.Checksum(p[12:], castagnoli))
	return b
}

// descriptorLen returns the length field of the descriptor at the start of b, and whether nonce and
// length are plausible.
func descriptorLen(b []byte, nonce uint64) (int, bool) {
	if len(b) < descriptorHeaderSize || binary.BigEndian.Uint64(b) != nonce {
		return 0, false
	}
	n := binary.BigEndian.Uint32(b[12:])
	return int(n), n >= descriptorHeaderSize && n <= maxFrameBytes
}

// parseDescriptor decodes the descriptor at the start of b. The result's slices alias b.
func parseDescriptor(b []byte, nonce uint64) (segmentFrame, error) {
	n, ok := descriptorLen(b, nonce)
	if !ok || n > len(b) {
		return segmentFrame{}, errFrame
	}
	b = b[:n]
	if binary.BigEndian.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return segmentFrame{}, fmt.Errorf("%w: %w", errFrame, storage.ErrChecksum)
	}
	f := segmentFrame{
		seq: binary.BigEndian.Uint64(b[16:]), syncedSeq: binary.BigEndian.Uint64(b[24:]),
		off: binary.BigEndian.Uint32(b[32:]), descriptorLen: uint32(n), bodyLen: binary.BigEndian.Uint32(b[36:]),
		oldestNeeded: binary.BigEndian.Uint32(b[40:]),
	}
	return f, f.parseOps(b[descriptorHeaderSize:], int(binary.BigEndian.Uint32(b[44:])))
}

func (f *segmentFrame) parseOps(b []byte, n int) (err error) {
	if n > len(b) || f.end() > maxSegmentBytes+2*maxFrameBytes {
		return fmt.Errorf("%w: %w", errFrame, storage.ErrLength)
	}
	f.ops = make([]frameOp, n)
	off := uint64(0)
	for i := range f.ops {
		o := &f.ops[i]
		if *o, b, err = parseOp(b); err != nil {
			return err
		}
		o.off = uint32(off)
		if off += o.bodyBytes(); off > uint64(f.bodyLen) {
			return fmt.Errorf("%w: %w", errFrame, storage.ErrLength)
		}
	}
	if len(b) != 0 || off != uint64(f.bodyLen) {
		return fmt.Errorf("%w: %w", errFrame, storage.ErrLength)
	}
	return nil
}

// chunkCRC covers the segment's nonce and the chunk's offset, key and value.
func chunkCRC(nonce uint64, off int64, keyAndValue []byte) uint32 {
	var at [12]byte
	binary.BigEndian.PutUint64(at[:], nonce)
	binary.BigEndian.PutUint32(at[8:], uint32(off))
	return crc32.Update(crc32.Checksum(at[:], castagnoli), castagnoli, keyAndValue)
}

// chunkStride is the stored size of every chunk but an entry's last.
const chunkStride = chunkOverhead + chunkDataSize

// verifyChunk checks the checksum and key of the chunk b, which was read at off, and returns its
// value.
func verifyChunk(nonce uint64, off int64, b, key []byte) ([]byte, error) {
	if len(b) < chunkOverhead {
		return nil, storage.ErrLength
	}
	if binary.BigEndian.Uint32(b) != chunkCRC(nonce, off, b[crcSize:]) {
		return nil, storage.ErrChecksum
	}
	if !bytes.Equal(b[crcSize:crcSize+entryKeySize], key) {
		return nil, errWrongKey
	}
	return b[crcSize+entryKeySize:], nil
}

var errWrongKey = errors.New("the chunk has the key of another record")

// encodeDescriptor returns the descriptor's original bytes, without changing f.
func (f *segmentFrame) encodeDescriptor(nonce uint64) []byte {
	c := *f
	return c.appendDescriptor(nil, nonce)
}
