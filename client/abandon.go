package client

import (
	"fmt"
	"slices"
	"time"
)

// A goroutine cannot be stopped. So if a handler ignores a revocation or the end of a drain, the worker abandons it: the handler keeps
// running, but blocks neither its repository nor Work. A handler whose lease has only expired is awaited, because its "done" may still count.

// timeToStop returns how long a cancelled handler may take to return.
func (w *worker) timeToStop(lease time.Duration) time.Duration { return max(lease, w.cfg.drainTimeout) }

// stopHandlers cancels all handlers.
func (w *worker) stopHandlers(cause error) {
	w.cancelHandlers(cause)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.ledger.lanes {
		w.limitCall(l, l.token)
	}
}

// limitCall abandons a lane's call if it does not return in time, unless its lease is newer than token. l may be nil. The caller holds w.mu.
func (w *worker) limitCall(l *leasedLane, token uint64) {
	if l == nil || l.call == nil || l.running[0].LeaseToken > token {
		return
	}
	d, wait := l.running[0], w.timeToStop(l.running[0].lease)
	time.AfterFunc(wait, func() {
		if w.abandon(l, d, settlement{outcome: outcomeRelease, started: true}) {
			w.reportAbandoned(d, "cancelled_for", wait)
		}
	})
}

// hungCheckInterval is how often a worker looks for calls that exceed DefaultPacketTimeout. A timer for each call would slow small packets down.
const hungCheckInterval = time.Minute

// stopHungCalls cancels the calls that exceed DefaultPacketTimeout, and fails their packets if they do not return within half a check interval.
func (w *worker) stopHungCalls() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.ledger.lanes {
		if l.call == nil || w.now()-l.call.startedAt < DefaultPacketTimeout {
			continue
		}
		d, cause := l.running[0], fmt.Errorf("%w: %v", ErrPacketTimeout, DefaultPacketTimeout)
		if l.ctx != nil { // the lease's later packets get a new context
			l.cancel(cause)
			l.ctx, l.cancel = nil, nil
		}
		time.AfterFunc(hungCheckInterval/2, func() {
			if w.abandon(l, d, settlement{outcome: outcomeRetry, message: cause.Error()}) {
				w.reportAbandoned(d, "timeout", DefaultPacketTimeout)
			}
		})
	}
}

// abandon frees the lane and the place of the call that began with d, and reports whether that call was still running.
func (w *worker) abandon(l *leasedLane, d *Delivery, s settlement) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := l.call
	if c == nil || c.batch[0] != d {
		return false
	}
	c.abandoned, l.call, l.running = true, nil, slices.Clone(c.batch) // finish clears the slice, and the handler still has it
	w.unsentSettlements += w.ledger.finish(l, s)
	for _, d := range c.batch {
		if o := d.output; o != nil && o.sent != nil {
			o.abort(ErrLeaseLost)
		}
	}
	if c.reportToBreaker != nil {
		c.reportToBreaker(errNotTried)
	}
	w.running--
	w.packetsStarted -= len(c.batch)
	w.retireHandlerLoop()
	w.schedule(l)
	w.scheduleOthers(l)
	w.ledger.dropIfUnused(l)
	w.unblockHandlers()
	w.wakeSender()
	return true
}
