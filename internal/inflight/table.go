// Package inflight has the two structures that match answers to the packets in flight on a stream.
// A Table (table.go) remembers each packet until its answer arrives. A Gatherer (gatherer.go)
// groups the answers by receiver, so that each receiver is called once.
//
// Neither has a goroutine, a clock, a lock or IO. Their zero values are ready to use, and they are
// not safe for concurrent use.
package inflight

const (
	minRing = 256
	// maxRing limits the size of a Table's ring. Older values move to a map.
	maxRing = 1 << 16
)

// Table stores a value for each unanswered packet of a stream. The key is the packet's ordinal:
// its number within the stream, from 0.
//
// Answers arrive in any order, but most arrive soon, so the values are in a ring. A value whose
// answer is very late moves to a map, so that it cannot make the ring grow without limit.
type Table[T any] struct {
	ring       []cell[T] // the length is 0 or a power of two
	head, tail uint64    // the ring holds the ordinals from head to tail-1
	late       map[uint64]T
	n          int
}

type cell[T any] struct {
	v   T
	set bool
}

func (t *Table[T]) cell(ordinal uint64) *cell[T] { return &t.ring[ordinal&uint64(len(t.ring)-1)] }

// Len returns the number of stored values.
func (t *Table[T]) Len() int { return t.n }

// Put stores v under the next ordinal, and returns that ordinal.
func (t *Table[T]) Put(v T) (ordinal uint64) {
	if int(t.tail-t.head) == len(t.ring) {
		t.makeRoom()
	}
	ordinal = t.tail
	t.tail++
	*t.cell(ordinal) = cell[T]{v: v, set: true}
	t.n++
	return ordinal
}

// makeRoom doubles a full ring. At maxRing, it moves the oldest value to the map instead.
func (t *Table[T]) makeRoom() {
	if len(t.ring) < maxRing {
		ring := make([]cell[T], max(minRing, 2*len(t.ring)))
		for o := t.head; o < t.tail; o++ {
			ring[o&uint64(len(ring)-1)] = *t.cell(o)
		}
		t.ring = ring
		return
	}
	if t.late == nil {
		t.late = make(map[uint64]T)
	}
	c := t.cell(t.head)
	if c.set {
		t.late[t.head] = c.v
	}
	*c = cell[T]{}
	for t.head < t.tail && !t.cell(t.head).set {
		t.head++
	}
}

// Peek returns a pointer to the value under ordinal, for prefetching. It returns nil if the ordinal
// is not in the ring, and a pointer to the zero T if the value was taken. The pointer is valid
// until the next Put or Take.
func (t *Table[T]) Peek(ordinal uint64) *T {
	if ordinal < t.head || ordinal >= t.tail {
		return nil
	}
	return &t.cell(ordinal).v
}

// Take removes and returns the value under ordinal. ok is false if the value was taken before or
// was never stored.
func (t *Table[T]) Take(ordinal uint64) (v T, ok bool) {
	if ordinal < t.head {
		if v, ok = t.late[ordinal]; ok {
			delete(t.late, ordinal)
			t.n--
		}
		return v, ok
	}
	if ordinal >= t.tail {
		return v, false
	}
	c := t.cell(ordinal)
	v, ok = c.v, c.set
	if ok {
		*c = cell[T]{}
		t.n--
	}
	for t.head < t.tail && !t.cell(t.head).set {
		t.head++
	}
	return v, ok
}

// All iterates over the stored values and their ordinals, in no defined order. The loop's body may
// call Take, but not Put or Reset.
func (t *Table[T]) All(yield func(ordinal uint64, v T) bool) {
	for o, v := range t.late {
		if !yield(o, v) {
			return
		}
	}
	for o := t.head; o < t.tail; o++ {
		if c := t.cell(o); c.set && !yield(o, c.v) {
			return
		}
	}
}

// Reset empties the table for a new stream. The next ordinal is 0.
func (t *Table[T]) Reset() { *t = Table[T]{} }
