package client

import "time"

// handlerCall is one handlerCall of a handler, and what it may do.
type handlerCall struct {
	batch     []*Delivery
	startedAt time.Duration
	// suspect: the first packet is.
	suspect         bool
	reportToBreaker func(error) // the breaker, what became of it; nil: it does not ask, or was told
	// breakerErr, if set, is why the handler is not to be called: the packet is the
	// fallback's.
	breakerErr error
	// done is how many packets are done. rescued is the handler's error at the last of them, if the fallback did it.
	done       int
	primaryErr error
}

// admit lets a handler begin for up to most packets, or says 0: then none may begin
// until unbar is called. Leases are renewed meanwhile.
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
		w.wakeSender() // the credit is more by what runs
	}
	c.startedAt = w.now()
	if w.adaptive != nil {
		w.adaptive.saturated = w.adaptive.saturated || w.running+1 >= w.adaptive.limit
	}
	return maxPackets
}

// hasAdmissionLimits says whether admit may say 0.
func (w *worker) hasAdmissionLimits() bool {
	return w.breaker != nil || w.rateLimiter != nil || w.adaptive != nil || w.slowStart.credit > 0
}

// handlerLimit is how many handlers may run.
func (w *worker) handlerLimit() int {
	n := w.slowStart.limit(w.cfg.concurrency)
	if w.adaptive != nil {
		n = min(n, w.adaptive.limit)
	}
	return n
}

// unblockHandlers has lanes tried again that wait for a place.
func (w *worker) unblockHandlers() {
	if w.handlersBlocked {
		w.handlersBlocked = false
		w.handlerCond.Signal()
	}
}
