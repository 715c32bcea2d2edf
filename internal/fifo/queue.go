// Package fifo has a first-in, first-out queue. It uses no lock or clock, so deterministic code can use it. The caller
// must limit the queue's length.
package fifo

import "slices"

// Queue is a FIFO queue that stores its items in a slice and reuses the slice's memory. It keeps no reference to a
// removed item. The zero value is an empty queue. A Queue is not safe for concurrent use.
type Queue[T any] struct {
	items []T // items[head:] are queued
	head  int
}

// In returns an empty queue that uses the memory of buf until it needs more.
func In[T any](buf []T) Queue[T] { return Queue[T]{items: buf[:0]} }

// Len returns the number of items.
func (q *Queue[T]) Len() int { return len(q.items) - q.head }

// Cap returns the number of items that the queue has memory for.
func (q *Queue[T]) Cap() int { return cap(q.items) }

// Items returns the items, oldest first. The slice is the queue's own memory, and is valid until an
// item is added or removed.
func (q *Queue[T]) Items() []T { return q.items[q.head:] }

// Peek returns the item at index n, where 0 is the oldest, or the zero value if there is none.
func (q *Queue[T]) Peek(n int) (v T) {
	if n < q.Len() {
		v = q.items[q.head+n]
	}
	return v
}

// Push adds v as the newest item.
func (q *Queue[T]) Push(v T) {
	if len(q.items) == cap(q.items) && 2*q.head >= len(q.items) { // compact only if at least half is unused, so that copying stays cheap
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, v)
}

// PushFront adds v as the oldest item. It is cheap directly after a Pop, and otherwise may have to move all items.
func (q *Queue[T]) PushFront(v T) {
	if q.head == 0 {
		q.items = slices.Insert(q.items, 0, v)
		return
	}
	q.head--
	q.items[q.head] = v
}

// Insert adds v at index n, where 0 is the oldest.
func (q *Queue[T]) Insert(n int, v T) {
	if n == 0 {
		q.PushFront(v)
		return
	}
	q.Push(v)
	items := q.Items()
	copy(items[n+1:], items[n:])
	items[n] = v
}

// Pop removes and returns the oldest item. It panics if the queue is empty.
func (q *Queue[T]) Pop() (v T) {
	v, q.items[q.head] = q.items[q.head], v
	if q.head++; q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
	return v
}

// Drop removes the n oldest items.
func (q *Queue[T]) Drop(n int) {
	clear(q.Items()[:n])
	if q.head += n; q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
}

// Clear removes all items.
func (q *Queue[T]) Clear() { q.Drop(q.Len()) }

// TakeAll removes and returns all items. The caller then owns the slice.
func (q *Queue[T]) TakeAll() []T {
	items := q.Items()
	*q = Queue[T]{}
	return items
}

// Shrink frees the memory of an empty queue whose capacity exceeds the given number of items.
func (q *Queue[T]) Shrink(keep int) {
	if cap(q.items) > keep && q.Len() == 0 {
		*q = Queue[T]{}
	}
}
