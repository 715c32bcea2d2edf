package quota

import (
	"context"

	"github.com/waystation/waystation/internal/cadence"
)

// line is the queue of callers that wait for one kind of slot. Only the first caller tries to take a slot.
type line struct {
	first chan struct{} // a lock (capacity 1) that the first caller holds; the other callers get it in order
	freed chan struct{} // capacity 1
}

// Await acquires a short-lived slot. Unlike Acquire, it waits in a queue until a slot is free or ctx ends.
func (a *Account) Await(ctx context.Context, s Slot) bool {
	a.mu.Lock()
	if a.lines[s] == nil {
		a.lines[s] = &line{make(chan struct{}, 1), make(chan struct{}, 1)}
	}
	l := a.lines[s]
	a.mu.Unlock()
	select {
	case l.first <- struct{}{}:
		defer func() { <-l.first }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		if a.Acquire(ctx, s, false) {
			return true
		}
		cadence.SleepOrWake(ctx, shareInterval, l.freed) // poll, because other nodes free their slots without a signal
	}
	return false
}
