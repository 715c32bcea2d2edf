package storage

import (
	"fmt"
	"slices"
	"sync"
)

// liveEntry is an entry and its location.
type liveEntry struct {
	group    RaftGroupID
	index    uint64
	location entryLocation
}

// storedBytes returns the stored size of n chunks, from first on.
func (c *liveEntry) storedBytes(first, n int) int {
	return (n-1)*chunkStride + chunkOverhead + chunkLen(int(c.location.size), first+n-1)
}

// locateIntact is like locate, but fails for an entry that is known to be damaged, and after a fault.
func (l *segmentLog) locateIntact(g RaftGroupID, index uint64) (liveEntry, *segment, error) {
	if err := l.faults.get(); err != nil {
		return liveEntry{}, nil, err
	}
	p, s, err := l.locate(g, index)
	if err == nil && s == nil {
		err = corruptLog(entryKey(g, index, 0), errDamaged)
	}
	return liveEntry{g, index, p}, s, err
}

// readRange implements entryReader. It reads all chunks of the range with one call, and does not
// cache them.
func (l *segmentLog) readRange(g RaftGroupID, index uint64, off, end int, dst []byte) ([]byte, error) {
	c, s, err := l.locateIntact(g, index)
	if err != nil {
		return dst, err
	}
	defer l.unpin(s)
	if end > int(c.location.size) {
		return dst, fmt.Errorf("%w: %d of %d bytes", ErrRange, end, c.location.size)
	}
	buf := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(buf)
	grown := slices.Grow(dst, end-off)
	for off < end {
		first := off / chunkDataSize
		chunks := min((end-1)/chunkDataSize+1-first, maxReadChunks)
		size := c.storedBytes(first, chunks)
		if cap(*buf) < size {
			*buf = make([]byte, size)
		}
		err := readChunks(s, c, first, (*buf)[:size], func(chunk entryChunk) {
			part := chunk.data[off%chunkDataSize:]
			part = part[:min(len(part), end-off)]
			grown, off = append(grown, part...), off+len(part)
		})
		if err != nil {
			return dst, err
		}
	}
	return grown, nil
}

// maxReadChunks limits one read of readRange to 256 KiB, which stay in the processor's cache until
// they are summed and copied.
const maxReadChunks = 32

var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// entrySize implements entryReader.
func (l *segmentLog) entrySize(g RaftGroupID, index uint64) (size uint32, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	p, ok := l.index.find(g, index)
	return p.size, ok
}

// readEntry implements entryReader.
func (l *segmentLog) readEntry(g RaftGroupID, index uint64) (entryChunk, error) {
	c, s, err := l.locateIntact(g, index)
	if err != nil {
		return entryChunk{}, err
	}
	defer l.unpin(s)
	return readWholeEntry(s, c)
}

// readWholeEntry returns an entry's header and data. It reads the chunks into the result with one
// call, and closes the gaps between their data.
func readWholeEntry(s *segment, c liveEntry) (whole entryChunk, err error) {
	buf := make([]byte, storedBytes(int(c.location.size)))
	data := buf[chunkOverhead:chunkOverhead]
	err = readChunks(s, c, 0, buf, func(chunk entryChunk) { whole, data = chunk, append(data, chunk.data...) })
	whole.data = slices.Clip(data)
	return whole, err
}

// readChunks fills buf with an entry's chunks from first on, and calls use with each one after it
// has verified it.
func readChunks(s *segment, c liveEntry, first int, buf []byte, use func(entryChunk)) error {
	off := int64(c.location.off) + int64(first)*chunkStride
	key := entryKey(c.group, c.index, uint32(first))
	if err := readFull(s, off, buf, key); err != nil {
		return err
	}
	for n := first; len(buf) > 0; n++ {
		putEntryKey(key, c.group, c.index, uint32(n))
		p := buf[:min(len(buf), chunkStride)]
		value, err := verifyReadChunk(s, off, p, key)
		if err != nil {
			return err
		}
		chunk, err := parseChunk(key, value)
		if err != nil {
			return err
		}
		use(chunk)
		buf, off = buf[len(p):], off+chunkStride
	}
	return nil
}
