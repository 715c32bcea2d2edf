package raftlog

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/parallel"
)

// minChunksPerEncoder is the work, about 128 KiB, from which another goroutine costs less than it saves.
const minChunksPerEncoder = 16

// frameEncoder writes frames into a blockWriter. Copying and summing the chunks is most of a commit's CPU time. Each chunk's
// place is known beforehand, so several goroutines can share that work. The partitions cannot do it earlier, because a chunk's
// checksum covers its place.
type frameEncoder struct {
	encoders []cpulabel.Label // one for each goroutine that may encode chunks
	chunks   []placedChunk    // reserved in the part that is being filled, and not encoded yet
	spare    [chunkStride]byte
}

// placedChunk is chunk n of an entry, and the memory that it is encoded into.
type placedChunk struct {
	op      *frameOp
	whole   *entryChunk
	n       int
	dst     []byte
	address [8 + 4]byte // the nonce and the offset, with which the checksum starts
}

// encode appends a described frame to w.
func (e *frameEncoder) encode(w *blockWriter, b *segmentBatch, f *segmentFrame, nonce uint64) {
	w.append(b.descriptor)
	entries := b.entries
	for i := range b.ops {
		if o := &b.ops[i]; o.kind <= opRelocated {
			e.placeEntry(w, o, &entries[0], f.bodyOffset()+int64(o.off), nonce)
			entries = entries[1:]
		}
	}
	e.encodePlaced()
	w.append(b.descriptor)
}

// placeEntry reserves the space of an entry's chunks, which will be at off in the segment.
func (e *frameEncoder) placeEntry(w *blockWriter, o *frameOp, whole *entryChunk, off int64, nonce uint64) {
	for n := range chunkCount(len(whole.data)) {
		size := chunkOverhead + chunkLen(len(whole.data), n)
		c := placedChunk{op: o, whole: whole, n: n}
		binary.BigEndian.PutUint64(c.address[:], nonce)
		binary.BigEndian.PutUint32(c.address[8:], uint32(off+int64(n)*chunkStride))
		if c.dst = w.reserve(size); c.dst != nil {
			e.chunks = append(e.chunks, c)
			continue
		}
		// The chunk reaches into the next part. Appending it writes this part, which must be complete by then.
		c.dst = e.spare[:size]
		e.chunks = append(e.chunks, c)
		e.encodePlaced()
		w.append(c.dst)
	}
}

func (e *frameEncoder) encodePlaced() {
	all := e.chunks
	if n := min(len(e.encoders), len(all)/minChunksPerEncoder); n < 2 {
		encodeChunks(all)
	} else {
		parallel.Times(n, func(i int) (none struct{}) {
			e.encoders[i].Set()
			encodeChunks(all[i*len(all)/n : (i+1)*len(all)/n])
			return none
		})
	}
	clear(all)
	e.chunks = all[:0]
}

// encodeChunks copies each chunk right after it has summed it, while the chunk is in the processor's cache.
func encodeChunks(list []placedChunk) {
	for i := range list {
		c := &list[i]
		putEntryKey(c.dst[crcSize:], c.op.group, c.op.index, uint32(c.n))
		putChunkHeader(c.dst[crcSize+entryKeySize:], c.whole)
		data := c.whole.data[c.n*chunkDataSize:][:len(c.dst)-chunkOverhead]
		crc := crc32.Update(crc32.Checksum(c.address[:], castagnoli), castagnoli, c.dst[crcSize:chunkOverhead])
		binary.BigEndian.PutUint32(c.dst, crc32.Update(crc, castagnoli, data))
		copy(c.dst[chunkOverhead:], data)
	}
}
