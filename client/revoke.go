package client

import (
	"fmt"
	"time"
)

// isRevocation reports whether e says that a cancel, seek or purge has ended a lease. e may be nil.
func (e *Error) isRevocation() bool {
	return e != nil && e.Code == CodeStaleLease && e.Field == "revoked"
}

// revoke ends a grant that the leader has revoked. The notice may overtake the grant's deliveries,
// which must then not run.
func (ld *leaseLedger) revoke(repo string, token uint64, why *Error) {
	l := ld.laneFor([]byte(repo))
	if token > l.token && token > ld.endedGrants[repo] {
		ld.loseLease(l) // the leader ended any earlier grant before it made this one
		l.token = token
	}
	if token == l.token {
		l.cancelIfRevoked(why)
		ld.loseLease(l)
	}
	ld.dropIfUnused(l)
}

// cancelIfRevoked cancels the lane's handler with the leader's explanation, if why is a revocation.
func (l *leasedLane) cancelIfRevoked(why *Error) {
	if l.cancel != nil && why.isRevocation() {
		l.cancel(fmt.Errorf("%w: %s", ErrLeaseRevoked, why.Message))
	}
}

// timeToStop returns how long a handler may take to return after its lease was revoked.
func (w *worker) timeToStop(lease time.Duration) time.Duration { return max(lease, w.cfg.drainTimeout) }

// limitRevokedCall abandons the call of a revoked lease if it does not return in time. The caller holds w.mu.
func (w *worker) limitRevokedCall(repo string, token uint64) {
	l := w.ledger.lanes[repo]
	if l == nil || l.call == nil || l.running[0].LeaseToken > token {
		return
	}
	d := l.running[0]
	time.AfterFunc(w.timeToStop(d.lease), func() {
		if w.abandon(l, d) {
			w.reportAbandoned(d)
		}
	})
}

// abandon frees the lane and the place of the call that began with d, and reports whether that call was still running.
func (w *worker) abandon(l *leasedLane, d *Delivery) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := l.call
	if c == nil || c.batch[0] != d {
		return false
	}
	c.abandoned, l.call, l.running = true, nil, nil
	for _, d := range c.batch {
		if o := d.output; o != nil && o.sent != nil {
			o.abort(ErrLeaseLost)
		}
	}
	if c.reportToBreaker != nil {
		c.reportToBreaker(errNotTried)
	}
	if c.suspect {
		w.readAhead.runningSuspects--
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
