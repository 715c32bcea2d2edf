package httpapi

import (
	"slices"
	"sync"
	"time"
)

// waitLine queues requests for memory, in order of arrival. A request that does not fit does not block later requests, because it may only
// have hit the limit of its own sender or repository. The zero value is ready for use.
type waitLine struct {
	mu      sync.Mutex
	waiters []*waiter
}

type waiter struct {
	take   func() bool
	served chan struct{}
}

// wait blocks until the callback returns true, or until the deadline. The callback reserves the memory, and must not block.
func (l *waitLine) wait(deadline time.Time, take func() bool) bool {
	if !time.Now().Before(deadline) {
		return false
	}
	l.mu.Lock()
	if take() {
		l.mu.Unlock()
		return true
	}
	w := &waiter{take, make(chan struct{})}
	l.waiters = append(l.waiters, w)
	l.mu.Unlock()
	select {
	case <-w.served:
		return true
	case <-time.After(time.Until(deadline)):
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiters, w)
	if i >= 0 {
		l.waiters = slices.Delete(l.waiters, i, i+1)
	}
	return i < 0
}

// serve wakes the waiting requests that can now reserve their memory. It must be called after memory is released.
func (l *waitLine) serve() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiters = slices.DeleteFunc(l.waiters, func(w *waiter) bool {
		served := w.take()
		if served {
			close(w.served)
		}
		return served
	})
}
