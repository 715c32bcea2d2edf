package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// buffers are the buffers of all families that were ever written to, or read many keys in a row. Who locks
// several does so by ascending families.
type buffers struct {
	all   atomic.Pointer[map[family]*buffer] // never changed in place
	mu    sync.Mutex                         // of who adds one
	bytes atomic.Int64                       // in all of them
}

// manyBuffers is beyond how many a buffer's memory does not stay when it is drained.
const manyBuffers = 64

func (s *buffers) get(f family) *buffer {
	if m := s.all.Load(); m != nil {
		return (*m)[f]
	}
	return nil
}

func (s *buffers) make(f family) *buffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.get(f); b != nil {
		return b
	}
	next := map[family]*buffer{}
	if m := s.all.Load(); m != nil {
		next = maps.Clone(*m)
	}
	b := newBuffer(f)
	next[f] = b
	s.all.Store(&next)
	return b
}

// between lists the buffers that may have keys in [lower, upper), by ascending families.
func (s *buffers) between(lower, upper []byte) []*buffer {
	m := s.all.Load()
	if m == nil {
		return nil
	}
	if len(lower) >= familyKey && len(upper) >= familyKey && familyOf(lower) == familyOf(upper) {
		if b := (*m)[familyOf(lower)]; b != nil {
			return []*buffer{b}
		}
		return nil
	}
	var list []*buffer
	for _, b := range *m {
		prefix := []byte{byte(b.family >> 8), byte(b.family)}
		if upper != nil && bytes.Compare(prefix, upper) >= 0 || len(lower) >= 2 && bytes.Compare(prefix, lower[:2]) < 0 {
			continue
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(x, y *buffer) int { return int(x.family) - int(y.family) })
	return list
}

// commit takes a batch in: into its family's buffer if that may be, else into the KV.
func (s *State) commit(b *StateBatch) error {
	if err := s.kv.Fault(); err != nil {
		return err
	}
	s.pace.committed()
	f, one := b.family()
	if !one {
		return s.commitMixed(b)
	}
	buf := s.buffers.get(f)
	if buf == nil {
		buf = s.buffers.make(f)
	}
	buf.mu.Lock()
	defer buf.mu.Unlock()
	if !b.plain() {
		if err := s.drainLocked(buf); err != nil {
			return err
		}
		buf.drains++
		return b.direct(s.kv)
	}
	to := buf.now
	before := len(to.arena)
	for i := range b.writes {
		w, key, _ := b.at(i)
		w.hash = maphash.Bytes(buf.seed, key)
	}
	for i := range b.writes {
		to.expect(b.writes, i)
		w, key, value := b.at(i)
		to.write(w.kind, key, value, w.hash)
	}
	if all := s.buffers.bytes.Add(int64(len(to.arena) - before)); to.full(s.live) || all > buffersBytes {
		return s.drainBehind(buf)
	}
	return nil
}

// commitMixed commits what concerns several families behind all that came before it.
func (s *State) commitMixed(b *StateBatch) error {
	for _, buf := range s.buffers.between(nil, nil) {
		buf.mu.Lock()
		defer buf.mu.Unlock()
		if err := s.drainLocked(buf); err != nil {
			return err
		}
		buf.drains++
	}
	return b.direct(s.kv)
}

// drainLocked brings a buffer into the KV, and blocks until it is there. The mutex is held, and free while
// another drain is waited for.
func (s *State) drainLocked(b *buffer) error {
	if err := b.still(); err != nil || len(b.now.records) == 0 {
		return err
	}
	s.arrived(b, b.turn().commit(s.kv, func() {}))
	return b.failed
}

// drainBehind begins to bring a buffer into the KV, and returns at once unless the drain before has not
// ended yet: then there is more than the KV can take, and who commits waits for it. The mutex is held.
func (s *State) drainBehind(b *buffer) error {
	if !s.behind {
		return s.drainLocked(b)
	}
	if err := b.still(); err != nil || len(b.now.records) == 0 {
		return err
	}
	past := b.turn()
	go func() {
		err := past.commit(s.kv, runtime.Gosched)
		b.mu.Lock()
		defer b.mu.Unlock()
		s.arrived(b, err)
	}()
	return nil
}

// arrived ends a buffer's turn. The mutex is held. Where there are many buffers, their memory goes.
func (s *State) arrived(b *buffer, err error) {
	size := len(b.past.arena)
	if b.arrived(err); err != nil {
		return
	}
	s.buffers.bytes.Add(-int64(size))
	if m := s.buffers.all.Load(); len(*m) > manyBuffers {
		b.free()
	}
}

// drain brings what was committed of [lower, upper) before the call into the KV, or more.
func (s *State) drain(lower, upper []byte) error {
	for _, b := range s.buffers.between(lower, upper) {
		if err := s.drainOne(b); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) drainOne(b *buffer) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	until := b.done // what is committed meanwhile need not be waited for
	if b.past != nil {
		until++
	}
	if len(b.now.records) > 0 {
		until++
	}
	for b.done < until && b.failed == nil {
		if b.past != nil {
			b.ended.Wait()
		} else if err := s.drainBehind(b); err != nil {
			return err
		}
	}
	return b.failed
}

// replaced tells who reads with a cursor that the KV has something else in [lower, upper).
func (s *State) replaced(lower, upper []byte) {
	for _, b := range s.buffers.between(lower, upper) {
		b.mu.Lock()
		b.drains++
		b.mu.Unlock()
	}
}

// settle is drain for who can't fail. What failed stays in the buffer, and fails again.
func (s *State) settle(lower, upper []byte) {
	if err := s.drain(lower, upper); err != nil {
		s.log.Error("state could not be written", "error", err)
	}
}

// Get returns a copy of the value, which belongs to the caller, or ErrNotFound.
func (s *State) Get(key []byte) ([]byte, error) {
	if len(key) >= familyKey {
		if b := s.buffers.get(familyOf(key)); b != nil {
			if value, known, err := b.getCopy(key); known {
				return value, err
			}
		}
	}
	// What is drained meanwhile is in the KV before it leaves the buffer.
	return s.reader.Get(key)
}

func (b *buffer) getCopy(key []byte) (value []byte, known bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	v, deleted, known := b.get(key)
	switch {
	case deleted:
		return nil, true, ErrNotFound
	case known:
		return cloneValue(v), true, nil
	}
	return nil, false, nil
}

// Scan visits the keys in [lower, upper) in order until visit returns false.
func (s *State) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	list := s.buffers.between(lower, upper)
	if len(list) == 0 {
		return s.reader.Scan(lower, upper, visit)
	}
	it, over, err := s.view(list, lower, upper)
	if err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	return walk(it, over, visit)
}

// view opens a cursor and copies what is to be laid over it, both of one moment.
func (s *State) view(list []*buffer, lower, upper []byte) (it KVIter, over []found, err error) {
	for _, b := range list {
		b.mu.Lock()
		defer b.mu.Unlock()
	}
	for _, b := range list {
		over = append(over, b.within(lower, upper)...)
	}
	it, err = s.kv.Iter(lower, upper)
	return it, over, err
}

// walk visits what a cursor shows, with records laid over it, and closes it.
func walk(it KVIter, over []found, visit func(key, value []byte) bool) error {
	if err := errors.Join(lay(it, it.First(), nil, over, visit), it.Close()); err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	return nil
}

// lay visits what a cursor shows below upper from where it stands, if ok says that it stands
// somewhere, with records laid over it.
func lay(it KVIter, ok bool, upper []byte, over []found, visit func(key, value []byte) bool) error {
	on := true
	emit := func(f *found) {
		if !f.deleted {
			on = visit(f.key, f.value)
		}
	}
	for ; ok && on; ok = on && it.Next() {
		k := it.Key()
		if upper != nil && bytes.Compare(k, upper) >= 0 {
			break
		}
		for on && len(over) > 0 && bytes.Compare(over[0].key, k) < 0 {
			emit(&over[0])
			over = over[1:]
		}
		if !on {
			break
		}
		if len(over) > 0 && bytes.Equal(over[0].key, k) {
			emit(&over[0])
			over = over[1:]
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return fmt.Errorf("key %x: %w", it.Key(), err)
		}
		on = visit(k, v)
	}
	if err := it.Error(); err != nil {
		return err
	}
	for ; on && len(over) > 0; over = over[1:] {
		emit(&over[0])
	}
	return nil
}
