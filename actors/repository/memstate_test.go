package repository

import (
	"bytes"
	"fmt"
	"iter"
)

// memState is a minimal sorted Reader: a skip list. It overwrites the values that it has returned,
// to expose callers that keep them too long, and it counts reads.
type memState struct {
	head     skipNode
	rng      uint64
	noPoison bool // return the stored values themselves, for benchmarks
	last     []byte
	gets     int
	scans    int
	visits   int
	bytes    int // of the values that were read
	// tombstones has the deleted keys, where a test counts them: a scan of Pebble steps over each of them, until a
	// compaction removes them. nil: they are not counted.
	tombstones *memState
	skipped    int // tombstones that scans stepped over

	onWrite func(kind OpKind, k, v []byte) // may be nil
}

const skipLevels = 20

type skipNode struct {
	key   string
	value []byte
	next  [skipLevels]*skipNode
}

func newMemState() *memState { return &memState{rng: 1} }

// seek finds the first node at or above key, and the nodes before it by level.
func (s *memState) seek(key []byte, before *[skipLevels]*skipNode) *skipNode {
	n := &s.head
	for level := skipLevels - 1; level >= 0; level-- {
		for n.next[level] != nil && n.next[level].key < string(key) {
			n = n.next[level]
		}
		if before != nil {
			before[level] = n
		}
	}
	return n.next[0]
}

func (s *memState) set(key, value []byte) {
	if s.tombstones != nil {
		s.tombstones.delete(key)
	}
	var before [skipLevels]*skipNode
	n := s.seek(key, &before)
	if n != nil && n.key == string(key) {
		n.value = bytes.Clone(value)
		return
	}
	n = &skipNode{key: string(key), value: bytes.Clone(value)}
	s.rng ^= s.rng << 13
	s.rng ^= s.rng >> 7
	s.rng ^= s.rng << 17
	for level := range skipLevels {
		n.next[level], before[level].next[level] = before[level].next[level], n
		if s.rng>>level&1 == 0 {
			break
		}
	}
}

func (s *memState) delete(key []byte) {
	var before [skipLevels]*skipNode
	n := s.seek(key, &before)
	if n == nil || n.key != string(key) {
		return
	}
	if s.tombstones != nil {
		s.tombstones.set(key, nil)
	}
	for level := range skipLevels {
		if before[level].next[level] == n {
			before[level].next[level] = n.next[level]
		}
	}
}

func (s *memState) Get(key []byte) ([]byte, bool, error) {
	s.gets++
	n := s.seek(key, nil)
	ok := n != nil && n.key == string(key)
	if ok {
		s.bytes += len(n.value)
	}
	if s.noPoison {
		if !ok {
			return nil, false, nil
		}
		return n.value, true, nil
	}
	for i := range s.last {
		s.last[i] = 0xdb
	}
	if s.last = nil; ok {
		s.last = bytes.Clone(n.value)
	}
	return s.last, ok, nil
}

// Near returns s itself.
func (s *memState) Near() (Reader, func()) { return s, func() {} }

func (s *memState) Scan(lower, upper []byte, visit func(k, v []byte) bool) error {
	s.scans++
	end := string(upper)
	defer func() { s.stepOver(string(lower), end) }()
	var kb, vb []byte
	for n := s.seek(lower, nil); n != nil && n.key < string(upper); n = n.next[0] {
		s.visits++
		s.bytes += len(n.value)
		kb = append(kb[:0], n.key...)
		if s.noPoison {
			if !visit(kb, n.value) {
				end = n.key
				break
			}
			continue
		}
		vb = append(vb[:0], n.value...)
		ok := visit(kb, vb)
		clear(kb)
		clear(vb)
		if !ok {
			end = n.key
			break
		}
	}
	return nil
}

// stepOver counts the tombstones between two keys.
func (s *memState) stepOver(lower, upper string) {
	if s.tombstones == nil {
		return
	}
	for n := s.tombstones.seek([]byte(lower), nil); n != nil && n.key < upper; n = n.next[0] {
		s.skipped++
	}
}

func (s *memState) write(eff *Effects) {
	eff.Each(func(kind OpKind, k, v []byte) {
		if s.onWrite != nil {
			s.onWrite(kind, k, v)
		}
		switch kind {
		case OpSet:
			s.set(k, v)
		case OpSetNew:
			if n := s.seek(k, nil); n != nil && n.key == string(k) {
				panic(fmt.Sprintf("key %x is not new", k))
			}
			s.set(k, v)
		case OpDelete:
			s.delete(k)
		case OpDeleteRange:
			for n := s.seek(k, nil); n != nil && n.key < string(v); n = s.seek(k, nil) {
				s.delete([]byte(n.key))
			}
		}
	})
}

// all visits the records in order. The loop may change them.
func (s *memState) all() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for n := s.head.next[0]; n != nil; n = n.next[0] {
			if !yield(n.key, n.value) {
				return
			}
		}
	}
}

func (s *memState) first() *skipNode { return s.head.next[0] }

// logical returns the first node from n on whose key is not local to the replica.
func (n *skipNode) logical() *skipNode {
	for n != nil && IsLocalKey([]byte(n.key)) {
		n = n.next[0]
	}
	return n
}
