package raftlog

import (
	"bytes"
	"fmt"

	"github.com/waystation/waystation/storage"
)

// segmentBatch builds one frame. It only refers to the data of its entries, which is copied once:
// into the buffers that are written.
type segmentBatch struct {
	log        *segmentLog
	ops        []frameOp
	entries    []entryChunk // header and whole data of each op that has chunks, in order
	bodyLen    uint64
	descriptor []byte
}

// NewBatch returns an empty batch. It reuses a free batch if there is one.
func (l *segmentLog) NewBatch(int) storage.KVBatch {
	if b := l.freeBatches.Get(); b != nil {
		return b
	}
	return &segmentBatch{log: l}
}

// Set implements KVBatch, for small records. The Log adds entries with setEntry.
func (b *segmentBatch) Set(keyLen, valueLen int) (key, value []byte) {
	p := make([]byte, keyLen+valueLen)
	key, value = p[:keyLen:keyLen], p[keyLen:]
	b.ops = append(b.ops, frameOp{kind: opSet, key: key, value: value})
	return key, value
}

// setEntry implements entrySetter.
func (b *segmentBatch) setEntry(g storage.RaftGroupID, index uint64, whole entryChunk) {
	b.addEntry(opEntry, g, index, whole)
}

func (b *segmentBatch) addEntry(kind byte, g storage.RaftGroupID, index uint64, whole entryChunk) {
	b.ops = append(b.ops, frameOp{kind: kind, group: g, index: index, size: whole.size, off: uint32(b.bodyLen)})
	b.entries = append(b.entries, whole)
	b.bodyLen += storedBytes(len(whole.data))
}

func (b *segmentBatch) Delete(key []byte) {
	b.ops = append(b.ops, frameOp{kind: opDelete, key: bytes.Clone(key)})
}

func (b *segmentBatch) DeleteRange(lower, upper []byte) {
	b.ops = append(b.ops, frameOp{kind: opDeleteRange, key: bytes.Clone(lower), value: bytes.Clone(upper)})
}

func (b *segmentBatch) Len() int { return int(b.bodyLen) + len(b.ops)*entryOpSize }

// Commit writes the batch as one frame. Commits are serialized.
func (b *segmentBatch) Commit(sync bool) error {
	err := b.log.commit(b, sync)
	if err == nil {
		b.recycle()
	}
	return err
}

func (b *segmentBatch) Discard() { b.recycle() }

// maxReusedOps is the most operations that a reused batch keeps space for.
const maxReusedOps = 1 << 14

func (b *segmentBatch) recycle() {
	clear(b.ops)
	clear(b.entries)
	b.ops, b.entries, b.bodyLen = b.ops[:0], b.entries[:0], 0
	if cap(b.ops) <= maxReusedOps {
		b.log.freeBatches.Put(b)
	}
}

// describe completes f, which will be written at f.off, and encodes its descriptor.
func (b *segmentBatch) describe(f *segmentFrame, nonce uint64) error {
	if b.bodyLen > maxFrameBytes {
		return fmt.Errorf("%w: a batch of %d bytes", storage.ErrLength, b.bodyLen)
	}
	f.ops, f.bodyLen = b.ops, uint32(b.bodyLen)
	b.descriptor = f.appendDescriptor(b.descriptor[:0], nonce)
	return nil
}
