package storage

import (
	"errors"
	"io"
)

// pinLocked returns a segment with a new reference, or nil if it is gone. The caller must unpin it.
func (l *segmentLog) pinLocked(number uint32) *segment {
	if len(l.segments) == 0 || number < l.segments[0].header.number {
		return nil
	}
	i := int(number - l.segments[0].header.number)
	if i >= len(l.segments) {
		return nil
	}
	l.segments[i].refs.Add(1)
	return l.segments[i]
}

func (l *segmentLog) unpin(s *segment) {
	if err := s.release(); err != nil {
		_ = l.faults.set(err)
	}
}

// locate returns an entry's location and its pinned segment. The segment is nil for an entry that
// is known to be damaged. For a missing entry the error is ErrNotFound.
func (l *segmentLog) locate(g RaftGroupID, index uint64) (entryLocation, *segment, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	p, ok := l.index.find(g, index)
	switch {
	case !ok:
		return p, nil, ErrNotFound
	case p.segment == 0:
		return p, nil, nil
	}
	s := l.pinLocked(p.segment)
	if s == nil {
		return p, nil, ErrClosed
	}
	return p, s, nil
}

// Get implements LogKV. For an entry's key it reads only that chunk.
func (l *segmentLog) Get(key []byte) ([]byte, io.Closer, error) {
	if err := l.faults.get(); err != nil {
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
	n := chunkOf(key)
	length := chunkLen(int(p.size), n)
	if length < 0 {
		return nil, nil, ErrNotFound
	}
	off := int64(p.off) + int64(n)*chunkStride
	at := chunkAddress{s.header.number, uint32(off)}
	if b := l.chunkCache.get(at); b != nil {
		return b.value, b, nil
	}
	b := l.chunkCache.newBuffer(at)
	value, err := readChunk(s, off, b.bytes[:chunkOverhead+length], key)
	if err != nil {
		return nil, nil, errors.Join(err, b.Close())
	}
	b.value = value
	l.chunkCache.put(b)
	return value, b, nil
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
	if err != nil && fileHasLostBlock(s.file, off, int64(len(buf))) {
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
		return corruptLog(key, errMissing)
	}
	return &fileError{"read", s.path, err}
}

func (l *segmentLog) getSmallRecord(key []byte) ([]byte, io.Closer, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	r, ok := l.index.smallRecords[string(key)]
	if !ok {
		return nil, nil, ErrNotFound
	}
	return r.value, nothingToClose{}, nil
}

type nothingToClose struct{}

func (nothingToClose) Close() error { return nil }
