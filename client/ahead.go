package client

import "time"

// A worker holds packets ahead of its handlers, so that these need not wait for the network. While they wait here no other
// worker can have them, and if the process is killed they are charged an attempt, as nobody knows what had begun. So:
//
//   - it holds no more than what begins soon, as long as handlers have taken for packets lately, and none ahead before the
//     first handler has ended;
//   - repositories that have waited for a while for a handler go back to the relay, uncharged: another worker may be free. So
//     do all that wait when the worker is to end, or takes a rest;
//   - packets that may have killed their workers begin one at a time, while nothing else waits here. Else those that were
//     lost together would come again together, and the harmless ones among them end as dead letters with the other.
//
// The last two need a relay that takes leases back; older ones do not.

const (
	// readAheadTime is the time within which the packets held ahead should begin.
	readAheadTime = 500 * time.Millisecond
	// maxHandlerWait is how long a repository waits for a handler before it goes back.
	maxHandlerWait = time.Second
	// returnCheckInterval is how often that is looked at.
	returnCheckInterval = maxHandlerWait / 4
)

// readAhead is what a worker knows of what it holds readAhead. It is under the worker's mu.
type readAhead struct {
	measured           bool          // a handler has ended
	timePerPacket      time.Duration // how long handlers take for a packet, smoothed
	stalled            bool          // leases went back, and no handler has ended since
	creditLimited      bool          // the credit follows what handlers are at
	holdsSuspect       bool          // a suspect packet may be held
	afterSuspect       bool          // the last packet was suspect: others that were lost with it may follow
	runningSuspects    int           // that handlers are at
	canReturn          bool          // the relay takes leases back
	unconfirmedReturns int           // leases that it has not confirmed to have back
	nextReturnCheck    time.Duration // when to look next what has waited for long

	isolatedLane *leasedLane   // its suspect packet begins once nothing else waits; nil: there is none
	isolatedAt   time.Duration // when that was decided
}

// record notes how long a handler record for n packets.
func (a *readAhead) record(d time.Duration, n int, suspect bool) {
	if a.afterSuspect = suspect; suspect {
		a.runningSuspects--
	}
	d /= time.Duration(max(n, 1))
	if !a.measured {
		a.timePerPacket = d
	}
	a.timePerPacket += (d - a.timePerPacket) / 4
	a.measured, a.stalled = true, false
}

// limit is how many packets to hold ahead of so many handlers.
func (a *readAhead) limit(handlers, credit int) int {
	switch {
	case !a.measured || a.stalled:
		return 0
	case a.timePerPacket <= 0:
		return credit
	}
	return int(min(time.Duration(handlers)*readAheadTime/a.timePerPacket, time.Duration(credit)))
}

// usefulCredit is how many packets are worth holding: those of repositories that handlers are at, one for each free handler, and
// some ahead.
func (w *worker) usefulCredit() int {
	idleHandlers := w.handlerLimit()
	n := w.readAhead.limit(idleHandlers, w.cfg.credit)
	if w.readAhead.creditLimited = n < w.cfg.credit || w.readAhead.holdsSuspect || w.readAhead.afterSuspect || w.readAhead.isolatedLane != nil; !w.readAhead.creditLimited {
		return n // nearly always
	}
	suspect := false
	held := 0
	for _, l := range w.ledger.lanes {
		suspect = suspect || len(l.running) > 0 && l.running[0].Suspect || len(l.queue) > 0 && l.queue[0].Suspect
		if l.running != nil {
			idleHandlers--
			if !l.lost { // the relay counts it no longer
				held += len(l.running) + len(l.queue)
			}
		}
	}
	free := max(idleHandlers, 0)
	if w.readAhead.holdsSuspect = suspect; suspect || w.readAhead.afterSuspect {
		n = 0
	}
	if w.readAhead.afterSuspect {
		free = min(free, 1)
	}
	if l := w.readAhead.isolatedLane; l != nil { // what came now would go back at once, and come again
		held += len(l.queue)
		free = 0
	}
	if w.cfg.batches {
		free *= w.cfg.maxBatch
	}
	return min(held+free+n, w.cfg.credit)
}

// appendReturns writes the leases that go back, and says when to look again.
func (w *worker) appendReturns(b []byte, now time.Duration) ([]byte, time.Duration) {
	a := &w.readAhead
	// Even if nothing waits now: a delivery that arrives before a.look does not wake the sender.
	if now < a.nextReturnCheck && !w.draining { // the relay may send them again at once
		return b, a.nextReturnCheck - now
	}
	if !a.canReturn || w.releasing || w.runnable.n == 0 && !w.draining {
		return b, maxScanInterval
	}
	a.nextReturnCheck = now + returnCheckInterval
	busy, returnAll := w.running >= w.handlerLimit(), w.draining || w.pausedFor() > 0
	for range w.runnable.n {
		l := w.runnable.pop()
		if !busy {
			l.waitingSince = 0
		} else if l.waitingSince == 0 {
			l.waitingSince = now
		}
		mustReturn := returnAll || busy && now-l.waitingSince >= maxHandlerWait || a.isolatedLane != nil && a.isolatedLane != l
		if !mustReturn || !l.canBeReturned() {
			w.runnable.push(l)
			continue
		}
		b = w.appendReturn(b, l)
	}
	if w.draining {
		for _, l := range w.ledger.lanes {
			if l.canBeReturned() && len(l.queue) > 0 && !l.runnable {
				b = w.appendReturn(b, l)
			}
		}
	}
	return b, returnCheckInterval
}

// canBeReturned says whether no handler is at the lane, and nothing is to be settled: that has to take effect before it goes back.
func (l *leasedLane) canBeReturned() bool {
	return l.running == nil && len(l.settlements) == 0 && !l.dirty
}

func (w *worker) appendReturn(b []byte, l *leasedLane) []byte {
	b = appendLeaseRef(b, 6, l.repo, l.token)
	w.ledger.returnLease(l)
	w.readAhead.unconfirmedReturns++
	w.readAhead.stalled = true
	return b
}

// quiescent says whether no handler is at a suspect packet, and the relay has answered everything: what was done counts as done even if
// the process is killed now, and only so many repositories wait.
func (w *worker) quiescent(waiting int) bool {
	return w.runnable.n == waiting && w.readAhead.unconfirmedReturns+w.readAhead.runningSuspects+w.ledger.unanswered == 0
}

// passesIsolation says whether l's next packet may begin. A suspect one waits until all else is calm, but not for longer than a second.
func (w *worker) passesIsolation(l *leasedLane) bool {
	a := &w.readAhead
	if a.isolatedLane == nil && l.queue[0].Suspect && a.canReturn {
		a.isolatedLane, a.isolatedAt, a.nextReturnCheck = l, w.now(), 0
	}
	switch {
	case a.isolatedLane == nil:
		return true
	case a.isolatedLane == l && (w.quiescent(0) || w.now()-a.isolatedAt >= maxHandlerWait):
		a.isolatedLane = nil
		return true
	}
	w.handlersBlocked = true
	w.wakeSender()
	return false
}

// checkIsolation has the suspect packet tried again once it may begin, and says when to look again.
func (w *worker) checkIsolation(now time.Duration) time.Duration {
	a := &w.readAhead
	if a.isolatedLane == nil {
		return maxScanInterval
	}
	left := maxHandlerWait - (now - a.isolatedAt)
	if a.isolatedLane.available() == 0 || !a.isolatedLane.runnable { // its lease is lost
		a.isolatedLane = nil
	}
	if a.isolatedLane == nil || left <= 0 || w.quiescent(1) {
		w.unblockHandlers()
		return maxScanInterval
	}
	return left
}
