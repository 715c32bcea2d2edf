package lease

import (
	"container/heap"
	"time"
)

// Deadline is one element of Deadlines.
type Deadline[T any] struct {
	Value   T
	at      time.Duration // when it is due
	heapKey time.Duration // its time in the heap, never after at
	heapPos int           // index in the heap plus 1; 0: not in the heap
}

// At returns when d is due.
func (d *Deadline[T]) At() time.Duration { return d.at }

// IsQueued reports whether d is in a Deadlines queue.
func (d *Deadline[T]) IsQueued() bool { return d.heapPos > 0 }

// Deadlines is a priority queue of leases by expiry time, on the caller's monotonic clock. A
// renewal only stores the new time. The heap is corrected when the old time is reached, so it
// changes once per lease period and not once per renewal.
type Deadlines[T any] struct{ heap deadlineHeap[T] }

// Set adds d or changes its due time, and reports whether d is now first in the queue.
func (q *Deadlines[T]) Set(d *Deadline[T], at time.Duration) (earliest bool) {
	d.at = at
	switch {
	case d.heapPos == 0:
		d.heapKey = at
		heap.Push(&q.heap, d)
	case at < d.heapKey:
		d.heapKey = at
		heap.Fix(&q.heap, d.heapPos-1)
	}
	return d.heapPos == 1
}

// Remove removes d if it is in the queue.
func (q *Deadlines[T]) Remove(d *Deadline[T]) {
	if d.heapPos > 0 {
		heap.Remove(&q.heap, d.heapPos-1)
	}
}

// Due removes and returns one deadline that is due at now.
func (q *Deadlines[T]) Due(now time.Duration) (d *Deadline[T], ok bool) {
	for len(q.heap) > 0 && q.heap[0].heapKey <= now {
		d = q.heap[0]
		if d.at <= now {
			heap.Pop(&q.heap)
			return d, true
		}
		d.heapKey = d.at
		heap.Fix(&q.heap, 0)
	}
	return nil, false
}

// Next returns when to call Due again. The time may be too early, but never too late.
func (q *Deadlines[T]) Next() (at time.Duration, ok bool) {
	if len(q.heap) == 0 {
		return 0, false
	}
	return q.heap[0].heapKey, true
}

// Len returns the number of deadlines.
func (q *Deadlines[T]) Len() int { return len(q.heap) }

type deadlineHeap[T any] []*Deadline[T]

func (h deadlineHeap[T]) Len() int           { return len(h) }
func (h deadlineHeap[T]) Less(i, j int) bool { return h[i].heapKey < h[j].heapKey }
func (h deadlineHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapPos, h[j].heapPos = i+1, j+1
}

func (h *deadlineHeap[T]) Push(x any) {
	d := x.(*Deadline[T])
	*h = append(*h, d)
	d.heapPos = len(*h)
}

func (h *deadlineHeap[T]) Pop() any {
	old := *h
	d := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	d.heapPos = 0
	return d
}
