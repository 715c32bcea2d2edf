package transport

import (
	"errors"
	"sync"
)

// errFull means that a handoff has no room.
var errFull = errors.New("queue is full")

// handoff is a bounded queue for items that must not leak, such as connections. Each item is either received by a
// consumer from the channel handoff.items, or released when the queue is closed.
type handoff[T any] struct {
	items  chan T
	closed chan struct{}

	mu  sync.Mutex // held while an item is added, so that the close method cannot miss the item
	err error      // set once closed
}

func newHandoff[T any](limit int) *handoff[T] {
	return &handoff[T]{items: make(chan T, limit), closed: make(chan struct{})}
}

// push queues item without blocking. It returns errFull, or the error that was passed to close.
func (q *handoff[T]) push(item T) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return q.err
	}
	select {
	case q.items <- item:
		return nil
	default:
		return errFull
	}
}

// close releases the queued items, and makes later pushes fail with err. It may be called twice.
func (q *handoff[T]) close(err error, release func(T)) {
	q.mu.Lock()
	if q.err == nil {
		close(q.closed)
	}
	q.err = err
	q.mu.Unlock()
	for {
		select {
		case item := <-q.items:
			release(item)
		default:
			return
		}
	}
}
