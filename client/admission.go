package client

import "time"

// handlerCall is the state of one call of a handler.
type handlerCall struct {
	batch           []*Delivery
	startedAt       time.Duration
	reportToBreaker func(error) // nil without a breaker, and once the result is reported
	// breakerErr is set if the open breaker rejected the call. The packet then goes straight to the
	// fallback.
	breakerErr error
	// holdTenantFor is set if the breaker wants the packet's tenant held, should the call end with a retry.
	holdTenantFor time.Duration
	// done counts the packets that are done. If the fallback handled the last of them, primaryErr
	// is the handler's error.
	done       int
	primaryErr error
	// abandoned is set once the worker no longer waits for the call. worker.mu guards it.
	abandoned bool
}

// admit returns how many packets, up to most, a handler may start with now. After 0, no handler
// starts until unblockHandlers is called. Leases are still renewed meanwhile.
func (w *worker) admit(c *handlerCall, maxPackets int) int {
	if w.releasing || w.running >= w.handlerLimit() {
		w.handlersBlocked = true
		return 0
	}
	if w.rateLimiter != nil {
		if maxPackets = w.rateLimiter.allow(time.Now(), maxPackets); maxPackets == 0 {
			w.handlersBlocked = true
			return 0
		}
	}
	if w.breaker != nil {
		report, err := w.breaker.allow()
		switch {
		case err == nil:
			c.reportToBreaker = report
		case w.breaker.lacksFallback():
			w.handlersBlocked = true
			return 0
		default:
			c.breakerErr, maxPackets = err, 1
		}
	}
	if w.rateLimiter != nil {
		w.rateLimiter.consume(maxPackets)
		w.wakeSender() // running packets raise the credit
	}
	if w.adaptive != nil {
		w.adaptive.saturated = w.adaptive.saturated || w.running+1 >= w.adaptive.limit
	}
	return maxPackets
}

// hasAdmissionLimits reports whether any option that makes admit return 0 is in effect.
func (w *worker) hasAdmissionLimits() bool {
	return w.breaker != nil || w.rateLimiter != nil || w.adaptive != nil || w.slowStart.credit > 0
}

// handlerLimit returns how many handlers may run at once.
func (w *worker) handlerLimit() int {
	n := w.slowStart.limit(w.cfg.concurrency)
	if w.adaptive != nil {
		n = min(n, w.adaptive.limit)
	}
	return n
}

// unblockHandlers lets the waiting lanes try admit again.
func (w *worker) unblockHandlers() {
	if w.handlersBlocked {
		w.handlersBlocked = false
		w.handlerCond.Signal()
	}
}
