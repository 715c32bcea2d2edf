package actors

// queue is a FIFO in a slice. It frees a large slice when it becomes empty.
type queue[T any] struct {
	items []T
	head  int
}

func (q *queue[T]) len() int { return len(q.items) - q.head }

func (q *queue[T]) push(v T) { q.items = append(q.items, v) }

func (q *queue[T]) pop() T {
	var zero T
	v := q.items[q.head]
	q.items[q.head] = zero
	q.head++
	if q.head == len(q.items) {
		q.clear()
	} else if q.head >= 32 && q.head > len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	return v
}

// peek returns the item at offset n from the head, or the zero value.
func (q *queue[T]) peek(n int) (v T) {
	if n < q.len() {
		v = q.items[q.head+n]
	}
	return v
}

func (q *queue[T]) clear() {
	clear(q.items)
	q.items, q.head = q.items[:0], 0
	if cap(q.items) > 64 {
		q.items = nil
	}
}
