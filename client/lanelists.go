package client

import (
	"container/heap"
	"slices"
)

// busyLanes finds the lanes that are not idle. A producer with a stable name keeps a lane for every repository that it has
// used, and a walk through millions of them would stop all sending at each change of leader.
type busyLanes struct {
	lanes   []*publishLane // may include lanes that have become idle
	pruneAt int
}

// add must be called whenever a lane gets a packet.
func (b *busyLanes) add(l *publishLane) {
	if l.listed {
		return
	}
	if len(b.lanes) >= b.pruneAt {
		b.list()
	}
	l.listed, b.lanes = true, append(b.lanes, l)
}

// list returns the lanes that are not idle. The result is valid until the next call of add or list.
func (b *busyLanes) list() []*publishLane {
	b.lanes = slices.DeleteFunc(b.lanes, func(l *publishLane) bool {
		l.listed = !l.Idle()
		return !l.listed
	})
	const minGrowth = 256
	b.pruneAt = 2*len(b.lanes) + minGrowth
	return b.lanes
}

// readyList is an intrusive FIFO list of the lanes that have packets to send.
type readyList struct{ head, tail *publishLane }

func (q *readyList) push(l *publishLane) {
	l.next, l.prev = nil, q.tail
	if q.tail == nil {
		q.head = l
	} else {
		q.tail.next = l
	}
	q.tail = l
}

func (q *readyList) pop() *publishLane {
	l := q.head
	if l != nil {
		q.remove(l)
	}
	return l
}

// remove unlinks l, which must be in the list.
func (q *readyList) remove(l *publishLane) {
	if l.prev == nil {
		q.head = l.next
	} else {
		l.prev.next = l.next
	}
	if l.next == nil {
		q.tail = l.prev
	} else {
		l.next.prev = l.prev
	}
	l.next, l.prev = nil, nil
}

// delayQueue holds the lanes that are backing off, ordered by resumeAt.
type delayQueue struct {
	lanes     delayHeap
	unordered bool // a resumeAt was lowered, so the heap must be rebuilt
}

// push adds l, and reports whether it is now the first lane.
func (q *delayQueue) push(l *publishLane) (front bool) {
	if !l.delayed {
		l.delayed = true
		heap.Push(&q.lanes, l)
	}
	return q.lanes[0] == l
}

// first returns the lane that resumes first, or nil.
func (q *delayQueue) first() *publishLane {
	if len(q.lanes) == 0 {
		return nil
	}
	if q.unordered {
		heap.Init(&q.lanes)
		q.unordered = false
	}
	return q.lanes[0]
}

// pop removes the lane that first returned.
func (q *delayQueue) pop() {
	heap.Pop(&q.lanes).(*publishLane).delayed = false
}

type delayHeap []*publishLane

func (h delayHeap) Len() int           { return len(h) }
func (h delayHeap) Less(i, j int) bool { return h[i].resumeAt.Before(h[j].resumeAt) }
func (h delayHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *delayHeap) Push(l any)        { *h = append(*h, l.(*publishLane)) }

func (h *delayHeap) Pop() any {
	old := *h
	l := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return l
}
