package storage

import (
	"bytes"
	"hash/maphash"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// writeBuffers has a buffer for each family that was ever written, or read through a SeekReader.
// Lock several buffers in ascending order of family.
type writeBuffers struct {
	byFamily atomic.Pointer[map[keyFamily]*writeBuffer] // copy-on-write
	mu       sync.Mutex                                 // serializes additions to byFamily
	bytes    atomic.Int64                               // total size of all buffers
}

// maxBuffersKeepingMemory is the number of buffers above which a drained buffer releases its
// memory.
const maxBuffersKeepingMemory = 64

func (s *writeBuffers) get(f keyFamily) *writeBuffer {
	if m := s.byFamily.Load(); m != nil {
		return (*m)[f]
	}
	return nil
}

func (s *writeBuffers) getOrCreate(f keyFamily) *writeBuffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.get(f); b != nil {
		return b
	}
	next := map[keyFamily]*writeBuffer{}
	if m := s.byFamily.Load(); m != nil {
		next = maps.Clone(*m)
	}
	b := newWriteBuffer(f)
	next[f] = b
	s.byFamily.Store(&next)
	return b
}

// overlapping lists the buffers that may have keys in [lower, upper), sorted by family.
func (s *writeBuffers) overlapping(lower, upper []byte) []*writeBuffer {
	m := s.byFamily.Load()
	if m == nil {
		return nil
	}
	if len(lower) >= minBufferedKeyLen && len(upper) >= minBufferedKeyLen && familyOf(lower) == familyOf(upper) {
		if b := (*m)[familyOf(lower)]; b != nil {
			return []*writeBuffer{b}
		}
		return nil
	}
	var list []*writeBuffer
	for _, b := range *m {
		prefix := []byte{byte(b.family >> 8), byte(b.family)}
		if upper != nil && bytes.Compare(prefix, upper) >= 0 || len(lower) >= 2 && bytes.Compare(prefix, lower[:2]) < 0 {
			continue
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(x, y *writeBuffer) int { return int(x.family) - int(y.family) })
	return list
}

// commit writes a batch to its family's buffer if possible, and otherwise directly to the KV.
func (s *State) commit(b *StateBatch) error {
	if err := s.kv.Fault(); err != nil {
		return err
	}
	s.pacer.countCommit()
	f, one := b.family()
	if !one {
		return s.commitMixed(b)
	}
	buf := s.buffers.get(f)
	if buf == nil {
		buf = s.buffers.getOrCreate(f)
	}
	buf.mu.Lock()
	defer buf.mu.Unlock()
	if !b.fitsBuffer() {
		if err := s.drainLocked(buf); err != nil {
			return err
		}
		buf.kvVersion++
		buf.noteWrites(b)
		return b.commitToKV(s.kv)
	}
	buf.noteWrites(b)
	to := buf.active
	before := len(to.arena)
	for i := range b.writes {
		w, key, _ := b.writeAt(i)
		w.hash = maphash.Bytes(buf.seed, key)
	}
	for i := range b.writes {
		to.prefetch(b.writes, i)
		w, key, value := b.writeAt(i)
		to.write(w.kind, key, value, w.hash)
	}
	if all := s.buffers.bytes.Add(int64(len(to.arena) - before)); to.full(s.maxLiveRecords) || all > maxTotalBufferBytes {
		return s.startDrain(buf)
	}
	return nil
}

// commitMixed commits a batch that spans families. It drains all buffers first, to keep the order
// of commits.
func (s *State) commitMixed(b *StateBatch) error {
	for _, buf := range s.buffers.overlapping(nil, nil) {
		buf.mu.Lock()
		defer buf.mu.Unlock()
		if err := s.drainLocked(buf); err != nil {
			return err
		}
		buf.kvVersion++
		buf.noteWrites(b)
	}
	return b.commitToKV(s.kv)
}

// drainLocked writes a buffer to the KV synchronously. The caller holds b.mu, which is released
// while an earlier drain is awaited.
func (s *State) drainLocked(b *writeBuffer) error {
	if err := b.waitForDrain(); err != nil || len(b.active.records) == 0 {
		return err
	}
	s.endDrain(b, b.startDrain().commit(s.kv, func() {}))
	return b.drainErr
}

// startDrain starts a background drain, if drainAsync is set. It blocks only while the previous
// drain is running, which slows commits down to the speed of the KV. The caller holds b.mu.
func (s *State) startDrain(b *writeBuffer) error {
	if !s.drainAsync {
		return s.drainLocked(b)
	}
	if err := b.waitForDrain(); err != nil || len(b.active.records) == 0 {
		return err
	}
	table := b.startDrain()
	go func() {
		err := table.commit(s.kv, runtime.Gosched)
		b.mu.Lock()
		defer b.mu.Unlock()
		s.endDrain(b, err)
	}()
	return nil
}

// endDrain finishes a buffer's drain and updates the total size. The caller holds b.mu.
func (s *State) endDrain(b *writeBuffer, err error) {
	size := len(b.draining.arena)
	if b.endDrain(err); err != nil {
		return
	}
	s.buffers.bytes.Add(-int64(size))
	if m := s.buffers.byFamily.Load(); len(*m) > maxBuffersKeepingMemory {
		b.releaseMemory()
	}
}

// drain blocks until all earlier commits in [lower, upper) are in the KV.
func (s *State) drain(lower, upper []byte) error {
	for _, b := range s.buffers.overlapping(lower, upper) {
		if err := s.drainBuffer(b); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) drainBuffer(b *writeBuffer) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	until := b.drainsDone // do not wait for later commits
	if b.draining != nil {
		until++
	}
	if len(b.active.records) > 0 {
		until++
	}
	for b.drainsDone < until && b.drainErr == nil {
		if b.draining != nil {
			b.drainEnded.Wait()
		} else if err := s.startDrain(b); err != nil {
			return err
		}
	}
	return b.drainErr
}

// invalidateIters makes each SeekReader reopen its iterator, after [lower, upper) has changed in
// the KV.
func (s *State) invalidateIters(lower, upper []byte) {
	for _, b := range s.buffers.overlapping(lower, upper) {
		b.mu.Lock()
		b.kvVersion++
		b.mu.Unlock()
	}
}

// drainOrLog is drain for callers that cannot return an error. The failed records stay in the
// buffer, and the next drain returns the error again.
func (s *State) drainOrLog(lower, upper []byte) {
	if err := s.drain(lower, upper); err != nil {
		s.log.Error("state could not be written", "error", err)
	}
}
