package order

// ring is a growable FIFO ring buffer. Each element has a key, and keys only increase.
type ring[E any] struct {
	buf        []E
	head, tail uint64 // key of the oldest element, and the next key to assign
}

const maxIdleCapacity = 16 // an empty ring frees a larger buffer

func (q *ring[E]) len() int { return int(q.tail - q.head) }

func (q *ring[E]) at(key uint64) *E { return &q.buf[key&uint64(len(q.buf)-1)] }

// find is like at, but returns nil for a key that is not in the ring.
func (q *ring[E]) find(key uint64) *E {
	if key < q.head || key >= q.tail {
		return nil
	}
	return q.at(key)
}

func (q *ring[E]) push(e E) (key uint64) {
	if q.len() == len(q.buf) {
		q.grow()
	}
	key = q.tail
	q.tail++
	*q.at(key) = e
	return key
}

func (q *ring[E]) pop() {
	var zero E
	*q.at(q.head) = zero
	q.head++
	if q.len() == 0 && len(q.buf) > maxIdleCapacity {
		q.buf = nil
	}
}

func (q *ring[E]) grow() {
	next := ring[E]{buf: make([]E, max(1, 2*len(q.buf))), head: q.head, tail: q.tail}
	for key := q.head; key < q.tail; key++ {
		*next.at(key) = *q.at(key)
	}
	*q = next
}
