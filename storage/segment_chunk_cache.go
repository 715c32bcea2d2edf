package storage

import (
	"sync"
	"sync/atomic"
)

// chunkAddress is where a chunk lies. What was written there never changes: a segment's number is not
// given again, and its file grows at the end only.
type chunkAddress struct {
	segment uint32
	off     uint32
}

// chunkCacheSlots is how many chunks are kept, 2 MiB of them: as many as slot tells apart.
const chunkCacheSlots = 1 << 8

// chunkCache keeps chunks that were read, each until another one falls into its slot. Packets are
// asked for one by one, and dozens of small ones lie in a chunk: those of lanes that began to wait at
// the same time, which is also the order in which they are delivered.
type chunkCache struct {
	mu    sync.Mutex
	slots [chunkCacheSlots]*chunkBuffer
	// free are buffers to be used again: a new one takes memory that was never touched.
	free sync.Pool
}

// chunkBuffer is a chunk that was read and checked. Whoever got it closes it, once.
type chunkBuffer struct {
	cache   *chunkCache
	address chunkAddress
	refs    atomic.Int32 // its slot is one of them
	value   []byte       // in bytes
	bytes   [chunkStride]byte
}

// slot is where a chunk would be. An entry, and so a chunk, begins anywhere.
func (a chunkAddress) slot() uint32 { return (a.segment ^ a.off) * 0x9e3779b1 >> 24 }

// get returns the chunk that lies there, or nil.
func (c *chunkCache) get(at chunkAddress) *chunkBuffer {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.slots[at.slot()]
	if b == nil || b.address != at {
		return nil
	}
	b.refs.Add(1)
	return b
}

// newBuffer returns one to read a chunk into.
func (c *chunkCache) newBuffer(at chunkAddress) *chunkBuffer {
	b, _ := c.free.Get().(*chunkBuffer)
	if b == nil {
		b = &chunkBuffer{cache: c}
	}
	b.address = at
	b.refs.Store(1)
	return b
}

// put has the chunk found from now on, whose value is complete.
func (c *chunkCache) put(b *chunkBuffer) {
	b.refs.Add(1)
	slot := b.address.slot()
	c.mu.Lock()
	old := c.slots[slot]
	c.slots[slot] = b
	c.mu.Unlock()
	if old != nil {
		_ = old.Close() // never fails
	}
}

// Close gives the buffer back. It returns nil.
func (b *chunkBuffer) Close() error {
	if b.refs.Add(-1) == 0 {
		b.value = nil
		b.cache.free.Put(b)
	}
	return nil
}
