package raftlog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/waystation/waystation/storage"
)

// segmentLocked returns a segment that is not retired, or nil.
func (l *segmentLog) segmentLocked(number uint32) *segment {
	if len(l.segments) == 0 || number < l.segments[0].header.number || number > l.active().header.number {
		return nil
	}
	return l.segments[number-l.segments[0].header.number]
}

// pinLocked returns a segment with a new reference, or nil if it is retired. The caller must unpin it.
func (l *segmentLog) pinLocked(number uint32) *segment {
	s := l.segmentLocked(number)
	if s != nil {
		s.refs.Add(1)
	}
	return s
}

func (l *segmentLog) unpin(s *segment) {
	if err := s.release(); err != nil {
		_ = l.faults.Set(err)
	}
}

// locate returns an entry's location and its pinned segment. The segment is nil for an entry that
// is known to be damaged. For a missing entry the error is ErrNotFound.
func (l *segmentLog) locate(g storage.RaftGroupID, index uint64) (entryLocation, *segment, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	p, ok := l.index.find(g, index)
	switch {
	case !ok:
		return p, nil, storage.ErrNotFound
	case p.segment == 0:
		return p, nil, nil
	}
	s := l.pinLocked(p.segment)
	if s == nil {
		return p, nil, storage.ErrClosed
	}
	return p, s, nil
}

// Get implements LogKV. For an entry's key it reads only that chunk.
func (l *segmentLog) Get(key []byte) ([]byte, io.Closer, error) {
	if err := l.faults.Get(); err != nil {
		return nil, nil, err
	}
	g, index, ok := parseEntryKey(key)
	if !ok {
		return l.getSmallRecord(key)
	}
	p, s, err := l.locate(g, index)
	if err != nil {
		return nil, nil, err
	}
	if s == nil {
		return nil, nil, corruptLog(key, errDamaged)
	}
	defer l.unpin(s)
	b, err := l.cachedChunk(s, p, key)
	if err != nil {
		return nil, nil, err
	}
	return b.value, b, nil
}

// cachedChunk returns the verified chunk with that key, of the entry at p. The caller must close it.
func (l *segmentLog) cachedChunk(s *segment, p entryLocation, key []byte) (*chunkBuffer, error) {
	n := chunkOf(key)
	length := chunkLen(int(p.size), n)
	if length < 0 {
		return nil, storage.ErrNotFound
	}
	off := int64(p.off) + int64(n)*chunkStride
	at := chunkAddress{s.header.number, uint32(off)}
	if b := l.chunkCache.get(at); b != nil {
		return b, nil
	}
	b := l.chunkCache.newBuffer(at)
	value, err := readChunk(s, off, b.bytes[:chunkOverhead+length], key)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	b.value = value
	l.chunkCache.put(b)
	return b, nil
}

var errUnreadable = errors.New("the disk cannot read it")

var errDamaged = errors.New("it was found damaged before")

func readChunk(s *segment, off int64, buf, key []byte) ([]byte, error) {
	if err := readFull(s, off, buf, key); err != nil {
		return nil, err
	}
	return verifyReadChunk(s, off, buf, key)
}

func verifyReadChunk(s *segment, off int64, buf, key []byte) ([]byte, error) {
	value, err := verifyChunk(s.header.nonce, off, buf, key)
	if err != nil && storage.FileHasLostBlock(s.file, off, int64(len(buf))) {
		err = errUnreadable
	}
	if err != nil {
		return nil, corruptLog(key, err)
	}
	return value, nil
}

// readFull fills buf. A file that is too short is damaged.
func readFull(s *segment, off int64, buf, key []byte) error {
	n, err := s.file.ReadAt(buf, off)
	switch {
	case n == len(buf):
		return nil
	case errors.Is(err, io.EOF):
		return corruptLog(key, storage.ErrMissing)
	}
	return &storage.FileError{Op: "read", Name: s.path, Err: err}
}

func (l *segmentLog) getSmallRecord(key []byte) ([]byte, io.Closer, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	r, ok := l.index.smallRecords[string(key)]
	if !ok {
		return nil, nil, storage.ErrNotFound
	}
	return r.value, nothingToClose{}, nil
}

type nothingToClose struct{}

func (nothingToClose) Close() error { return nil }

// ReadAhead hints that a payload is about to be read with ReadAt, and that adjacent payloads may be read soon. It
// does not wait for the disk, and ignores invalid arguments.
func (l *Log) ReadAhead(g storage.RaftGroupID, index uint64, off, n int) {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return
	}
	if p, s, _ := kv.locate(g, index); s != nil {
		defer kv.unpin(s)
		kv.observeRead(s, p, off, n)
	}
}

// observeRead reports a read in the entry at p to l.readAhead. For a large entry, read-ahead stays within the entry,
// because the neighbouring entries may belong to partitions that other nodes deliver.
func (l *segmentLog) observeRead(s *segment, p entryLocation, off, n int) {
	from, to := int64(0), s.end.Load()&^(storage.BlockSize-1) // exclude the last block, because it is still being written
	if p.size >= storage.ReadAheadBytes/2 {
		from, to = int64(p.off), min(to, int64(p.off)+int64(storedBytes(int(p.size))))
	}
	if n >= 0 && off >= 0 && off < int(p.size) {
		l.readAhead.Observe(s.file, &s.pieces, int64(p.off)+int64(off/chunkDataSize)*chunkStride, n, from, to)
	}
}

// liveEntry is an entry and its location.
type liveEntry struct {
	group    storage.RaftGroupID
	index    uint64
	location entryLocation
}

// storedBytes returns the stored size of n chunks, from first on.
func (c *liveEntry) storedBytes(first, n int) int {
	return (n-1)*chunkStride + chunkOverhead + chunkLen(int(c.location.size), first+n-1)
}

// locateIntact is like locate, but fails for an entry that is known to be damaged, and after a fault.
func (l *segmentLog) locateIntact(g storage.RaftGroupID, index uint64) (liveEntry, *segment, error) {
	if err := l.faults.Get(); err != nil {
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
func (l *segmentLog) readRange(g storage.RaftGroupID, index uint64, off, end int, dst []byte) ([]byte, error) {
	c, s, err := l.locateIntact(g, index)
	if err != nil {
		return dst, err
	}
	defer l.unpin(s)
	if end > int(c.location.size) {
		return dst, fmt.Errorf("%w: %d of %d bytes", storage.ErrRange, end, c.location.size)
	}
	return readRangeOf(s, c, off, end, dst)
}

// readRangeOf appends the bytes [off, end) of an entry's data to dst. The range must be inside the entry.
func readRangeOf(s *segment, c liveEntry, off, end int, dst []byte) ([]byte, error) {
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
func (l *segmentLog) entrySize(g storage.RaftGroupID, index uint64) (size uint32, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	p, ok := l.index.find(g, index)
	return p.size, ok
}

// readEntry implements entryReader.
func (l *segmentLog) readEntry(g storage.RaftGroupID, index uint64) (entryChunk, error) {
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
