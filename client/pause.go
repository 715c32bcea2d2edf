package client

import (
	"errors"
	"time"
)

// An open breaker ends the worker's stream, as a credit of 0 cannot be said: in order,
// after a drain, which makes the relay take back what was not begun and charge nothing.
// Handlers that run on have their leases renewed until then. When the breaker's time is
// over before theirs is, another stream is opened under the same name, and what is held
// stays held.

var (
	// errBreakerDrained ends a session when all that was held went back.
	errBreakerDrained = errors.New("circuit breaker is open")
	// errDrainCanceled ends a session that was told to drain when there is no more need to.
	errDrainCanceled = errors.New("circuit breaker is not open any more")
)

// pausedFor is for how long the worker wants no packets; 0: it does want some.
func (w *worker) pausedFor() time.Duration {
	if w.breaker == nil || !w.breaker.lacksFallback() {
		return 0
	}
	return w.breaker.openFor()
}

// allSettled: nothing runs, and everything is answered.
func (w *worker) allSettled() bool { return w.running == 0 && w.ledger.unanswered == 0 }

// closeReason says why a stream on which nothing is left to be said is to end; nil: it is
// not. told: the relay sends no more packets on it.
func (w *worker) closeReason(drainSent bool) error {
	switch {
	case w.drained() || w.settleTimedOut():
		return errDrained
	case !drainSent || w.draining:
		return nil
	case w.allSettled():
		w.releasing = true // nothing may begin of what goes back
		return errBreakerDrained
	case w.pausedFor() == 0:
		return errDrainCanceled
	}
	return nil
}

// forgetReleased forgets what the relay has again.
func (w *worker) forgetReleased() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releasing = false
	for w.runnable.n > 0 {
		w.runnable.pop()
	}
	for _, l := range w.ledger.lanes {
		l.queue = nil
		w.ledger.dropIfUnused(l)
	}
}

// waitWhilePaused waits, without a stream, while the breaker is open and there is nothing to
// be said. It says whether there is something to come back for.
func (w *worker) waitWhilePaused() bool {
	for {
		w.mu.Lock()
		left, settled, drained := w.pausedFor(), w.allSettled(), w.drained()
		w.mu.Unlock()
		switch {
		case left == 0 || !settled:
			return true
		case drained || w.c.ctx.Err() != nil:
			return false
		}
		w.waitToReconnect(left)
	}
}
