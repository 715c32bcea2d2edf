package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// segmentBatch builds one frame. Chunks are placed directly in the buffer that is written: the
// leading descriptor goes into the headroom before them, and the trailing one is appended.
type segmentBatch struct {
	log          *segmentLog
	buf          []byte // headroom, then chunks
	headroom     int
	ops          []frameOp
	smallRecords []pendingSmallRecord
	descriptor   []byte
	err          error
}

// pendingSmallRecord is a small record whose key and value the caller of Set has yet to fill in.
type pendingSmallRecord struct {
	op         int
	key, value []byte
}

const initialHeadroom = 4 << 10

// NewBatch returns an empty batch. It reuses a free batch if there is one.
func (l *segmentLog) NewBatch(size int) KVBatch {
	if b := l.freeBatches.get(); b != nil {
		return b
	}
	b := &segmentBatch{log: l, headroom: initialHeadroom}
	b.buf = make([]byte, b.headroom, b.headroom+max(size, 64<<10))
	return b
}

// Set implements KVBatch. The chunks of an entry must be set consecutively and in order.
func (b *segmentBatch) Set(keyLen, valueLen int) (key, value []byte) {
	if keyLen != entryKeySize {
		p := make([]byte, keyLen+valueLen)
		key, value = p[:keyLen:keyLen], p[keyLen:]
		b.smallRecords = append(b.smallRecords, pendingSmallRecord{len(b.ops), key, value})
		b.ops = append(b.ops, frameOp{kind: opSet})
		return key, value
	}
	b.ops = append(b.ops, frameOp{kind: opEntry, off: uint32(len(b.buf) - b.headroom)})
	p := b.extend(crcSize + keyLen + valueLen)[crcSize:]
	return p[:keyLen:keyLen], p[keyLen:]
}

// extend appends n uninitialized bytes to the buffer and returns them.
func (b *segmentBatch) extend(n int) []byte {
	begin := len(b.buf)
	if cap(b.buf)-begin < n {
		grown := make([]byte, begin, max(2*cap(b.buf), begin+n))
		copy(grown, b.buf)
		b.buf = grown
	}
	b.buf = b.buf[:begin+n]
	return b.buf[begin:]
}

func (b *segmentBatch) Delete(key []byte) {
	b.ops = append(b.ops, frameOp{kind: opDelete, key: bytes.Clone(key)})
}

func (b *segmentBatch) DeleteRange(lower, upper []byte) {
	b.ops = append(b.ops, frameOp{kind: opDeleteRange, key: bytes.Clone(lower), value: bytes.Clone(upper)})
}

func (b *segmentBatch) Len() int { return len(b.buf) - b.headroom + len(b.ops)*entryOpSize }

// Commit writes the batch as one frame. Commits are serialized.
func (b *segmentBatch) Commit(sync bool) error {
	err := b.log.commit(b, sync)
	if err == nil {
		b.recycle()
	}
	return err
}

func (b *segmentBatch) Discard() { b.recycle() }

func (b *segmentBatch) recycle() {
	clear(b.ops)
	clear(b.smallRecords)
	b.buf, b.ops, b.smallRecords, b.err = b.buf[:b.headroom], b.ops[:0], b.smallRecords[:0], nil
	if cap(b.buf) <= freeBatchBytes {
		b.log.freeBatches.put(b)
	}
}

// finishOps copies the filled-in small records into their ops, and reduces the ops of an entry's
// chunks to one.
func (b *segmentBatch) finishOps() error {
	for _, s := range b.smallRecords {
		b.ops[s.op].key, b.ops[s.op].value = s.key, s.value
	}
	kept := b.ops[:0]
	for i := range b.ops {
		o := b.ops[i]
		if o.kind == opEntry {
			first, err := b.identifyChunk(&o)
			if err != nil {
				return err
			}
			if !first {
				continue
			}
		}
		kept = append(kept, o)
	}
	clear(b.ops[len(kept):])
	b.ops = kept
	return nil
}

// identifyChunk sets o's group, index and size from the chunk's key and header. It reports whether
// the chunk is the first of its entry.
func (b *segmentBatch) identifyChunk(o *frameOp) (first bool, err error) {
	p := b.buf[b.headroom+int(o.off)+crcSize:]
	g, index, ok := parseEntryKey(p[:entryKeySize])
	if !ok || len(p) < entryKeySize+chunkHeaderSize {
		return false, fmt.Errorf("%w: key %x", errFrame, p[:entryKeySize])
	}
	o.group, o.index = g, index
	o.size = binary.BigEndian.Uint32(p[entryKeySize+1:])
	return binary.BigEndian.Uint32(p[entryKeySize-4:]) == 0, nil
}

// seal adds the checksums and both descriptors, for a frame that will be written at f.off.
func (b *segmentBatch) seal(f *segmentFrame, nonce uint64) error {
	f.ops = b.ops
	if uint64(len(b.buf)-b.headroom) > maxFrameBytes {
		return fmt.Errorf("%w: a batch of %d bytes", errLength, len(b.buf)-b.headroom)
	}
	f.bodyLen = uint32(len(b.buf) - b.headroom)
	b.descriptor = f.appendDescriptor(b.descriptor[:0], nonce)
	if len(b.descriptor) > b.headroom {
		b.growHeadroom(len(b.descriptor))
	}
	at := f.bodyOffset()
	for i := range b.ops {
		if o := &b.ops[i]; o.kind <= opRelocated {
			b.checksumEntry(o, at, nonce)
		}
	}
	copy(b.buf[b.headroom-len(b.descriptor):], b.descriptor)
	copy(b.extend(len(b.descriptor)), b.descriptor)
	return nil
}

func (b *segmentBatch) checksumEntry(o *frameOp, at int64, nonce uint64) {
	off := int(o.off)
	for n := range chunkCount(int(o.size)) {
		end := off + chunkOverhead + chunkLen(int(o.size), n)
		p := b.buf[b.headroom+off : b.headroom+end]
		binary.BigEndian.PutUint32(p, chunkCRC(nonce, at+int64(off), p[crcSize:]))
		off = end
	}
}

func (b *segmentBatch) growHeadroom(n int) {
	room := 2 * n
	buf := make([]byte, room+len(b.buf)-b.headroom, room+cap(b.buf))
	copy(buf[room:], b.buf[b.headroom:])
	b.buf, b.headroom = buf, room
}

// frameBytes returns the sealed frame.
func (b *segmentBatch) frameBytes() []byte { return b.buf[b.headroom-len(b.descriptor):] }
