package order

// maxRing limits the ring of Slots. Older values move to the overflow map.
const maxRing = 1 << 16

// Slots maps the ordinals of a stream to the values that were sent under them, until they are
// answered. Answers of different repositories arrive in any order. Recent ordinals are kept in a
// ring and very late ones in a map, so that one late answer does not make the ring grow without
// bound. The zero value is ready to use. It is not safe for concurrent use.
type Slots[T any] struct {
	ring       []slot[T]
	head, tail uint64
	overflow   map[uint64]T
	n          int
}

type slot[T any] struct {
	v   T
	set bool
}

// Len returns the number of unanswered ordinals.
func (s *Slots[T]) Len() int { return s.n }

// Put stores v under the next ordinal.
func (s *Slots[T]) Put(v T) (ordinal uint64) {
	if int(s.tail-s.head) == len(s.ring) {
		s.makeRoom()
	}
	ordinal = s.tail
	s.tail++
	s.ring[ordinal&uint64(len(s.ring)-1)] = slot[T]{v: v, set: true}
	s.n++
	return ordinal
}

// Peek returns a pointer to the value of ordinal, valid until the next Put or Take. It returns nil
// if ordinal is not in the ring, and points to the zero T if the value was taken.
func (s *Slots[T]) Peek(ordinal uint64) *T {
	if ordinal < s.head || ordinal >= s.tail {
		return nil
	}
	return &s.ring[ordinal&uint64(len(s.ring)-1)].v
}

// Take removes and returns the value of ordinal.
func (s *Slots[T]) Take(ordinal uint64) (v T, ok bool) {
	if ordinal < s.head {
		if v, ok = s.overflow[ordinal]; ok {
			delete(s.overflow, ordinal)
			s.n--
		}
		return v, ok
	}
	if ordinal >= s.tail {
		return v, false
	}
	p := &s.ring[ordinal&uint64(len(s.ring)-1)]
	v, ok = p.v, p.set
	if ok {
		*p = slot[T]{}
		s.n--
	}
	for s.head < s.tail && !s.ring[s.head&uint64(len(s.ring)-1)].set {
		s.head++
	}
	return v, ok
}

// Each calls visit for each unanswered value, in no particular order.
func (s *Slots[T]) Each(visit func(T)) {
	for _, v := range s.overflow {
		visit(v)
	}
	for o := s.head; o < s.tail; o++ {
		if p := &s.ring[o&uint64(len(s.ring)-1)]; p.set {
			visit(p.v)
		}
	}
}

// Reset removes all values and restarts the ordinals at 0, for a new stream.
func (s *Slots[T]) Reset() { *s = Slots[T]{} }

func (s *Slots[T]) makeRoom() {
	if len(s.ring) < maxRing {
		ring := make([]slot[T], max(256, 2*len(s.ring)))
		for o := s.head; o < s.tail; o++ {
			ring[o&uint64(len(ring)-1)] = s.ring[o&uint64(len(s.ring)-1)]
		}
		s.ring = ring
		return
	}
	if s.overflow == nil {
		s.overflow = make(map[uint64]T)
	}
	p := &s.ring[s.head&uint64(len(s.ring)-1)]
	if p.set {
		s.overflow[s.head] = p.v
	}
	*p = slot[T]{}
	s.head++
	for s.head < s.tail && !s.ring[s.head&uint64(len(s.ring)-1)].set {
		s.head++
	}
}
