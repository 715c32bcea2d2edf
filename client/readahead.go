package client

import (
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// A worker reads packets ahead, so that its handlers do not wait for the network. This has a cost.
// No other worker can get a packet that waits here. And if the process is killed, each packet is
// charged an attempt, because the cluster cannot know which ones had started. Three rules limit the
// cost:
//
//  - The worker holds only as many packets as it can start within readAheadTime, judging by
//    recent handler times. It reads nothing ahead until the first handler has returned.
//  - A lease that has waited maxHandlerWait for a handler is returned to the cluster, uncharged,
//    because another worker may be free. All waiting leases are returned when the worker's
//    circuit breaker opens.
//  - A suspect packet, which may have killed its previous workers, starts only when nothing else
//    waits here. Otherwise packets that were lost together would be redelivered together, and
//    the harmless ones would become dead letters along with the harmful one. That is slow, so it
//    begins only with the third attempt, if the group allows one. One dead worker is usually no packet's fault.
//
// The last two rules need a node that accepts returned leases. Older nodes do not.

const (
	// readAheadTime is the time within which packets that were read ahead should start.
	readAheadTime = 500 * time.Millisecond
	// maxHandlerWait is how long a lease waits for a handler before it is returned.
	maxHandlerWait = time.Second
	// returnCheckInterval is how often the waiting leases are checked.
	returnCheckInterval = maxHandlerWait / 4
)

// readAhead is the state behind the rules above. It is guarded by worker.mu.
type readAhead struct {
	measured           bool          // at least one handler has returned
	timePerPacket      time.Duration // moving average of the handler time
	stalled            bool          // leases were returned, and no handler has finished since
	creditLimited      bool          // the credit depends on the lanes that are running
	holdsSuspect       bool          // the worker may hold a suspect packet
	afterSuspect       bool          // the last packet was suspect; others that were lost with it may follow
	runningSuspects    int           // suspect packets in handlers
	canReturn          bool          // the node accepts returned leases
	unconfirmedReturns int           // returned leases that the node has not confirmed yet
	nextReturnCheck    time.Duration // when to look for leases to return

	isolatedLane *leasedLane   // its suspect packet starts once nothing else waits; nil if none
	isolatedAt   time.Duration // when isolatedLane was set
}

// record notes that a handler took d for n packets.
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

// limit returns how many packets to read ahead for the given number of handlers.
func (a *readAhead) limit(handlers, credit int) int {
	switch {
	case !a.measured || a.stalled:
		return 0
	case a.timePerPacket <= 0:
		return credit
	}
	return int(min(time.Duration(handlers)*readAheadTime/a.timePerPacket, time.Duration(credit)))
}

// usefulCredit returns how many packets are worth holding: the packets of the running lanes, one
// call's worth for each free handler, and the read-ahead.
func (w *worker) usefulCredit() int {
	idleHandlers, full := w.handlerLimit(), w.fullCredit()
	n := w.readAhead.limit(idleHandlers, full)
	if w.readAhead.creditLimited = n < full || w.readAhead.holdsSuspect || w.readAhead.afterSuspect || w.readAhead.isolatedLane != nil; !w.readAhead.creditLimited {
		return n // the common case
	}
	suspect := false
	held := 0
	for _, l := range w.ledger.lanes {
		suspect = suspect || len(l.running) > 0 && l.running[0].startsAlone || len(l.queue) > 0 && l.queue[0].startsAlone
		if l.running != nil {
			idleHandlers--
			if !l.lost { // a lost lease no longer uses credit at the node
				held += creditUsed(l.running) + creditUsed(l.queue)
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
	if l := w.readAhead.isolatedLane; l != nil { // new deliveries would be returned at once, and then delivered again
		held += creditUsed(l.queue)
		free = 0
	}
	if w.cfg.batches {
		free *= w.cfg.maxBatch
	}
	return min(held+free+n, full)
}

// appendReturns encodes the leases to return into b, and returns the time until the next check.
func (w *worker) appendReturns(b []byte, now time.Duration) ([]byte, time.Duration) {
	a := &w.readAhead
	// Wake up for the next check even if nothing waits now: a delivery that arrives before then
	// does not wake the sender.
	if now < a.nextReturnCheck { // rate-limited, because the leader may redeliver returned leases at once
		return b, a.nextReturnCheck - now
	}
	if !a.canReturn || w.releasing || w.runnable.Len() == 0 || w.draining {
		return b, maxScanInterval
	}
	a.nextReturnCheck = now + returnCheckInterval
	busy, returnAll := w.running >= w.handlerLimit(), w.pausedFor() > 0
	for range w.runnable.Len() {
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
	return b, returnCheckInterval
}

func (w *worker) appendReturn(b []byte, l *leasedLane) []byte {
	b = wire.AppendReturn(b, l.repo, l.token)
	w.ledger.returnLease(l)
	w.readAhead.unconfirmedReturns++
	w.readAhead.stalled = true
	return b
}

// quiescent reports whether exactly the given number of lanes wait, no suspect packet is running,
// and the node has answered all settlements and returns. Finished work then stays finished even if
// the process is killed.
func (w *worker) quiescent(waiting int) bool {
	return w.runnable.Len() == waiting && w.readAhead.unconfirmedReturns+w.readAhead.runningSuspects+w.ledger.unanswered == 0
}

// passesIsolation reports whether l's next packet may start. A suspect packet waits until the
// worker is quiescent, but at most maxHandlerWait. No other packet starts during that wait.
func (w *worker) passesIsolation(l *leasedLane) bool {
	a := &w.readAhead
	if a.isolatedLane == nil && l.queue[0].startsAlone && a.canReturn {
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

// checkIsolation unblocks the handlers once the isolated packet may start. It returns the time
// until the next check.
func (w *worker) checkIsolation(now time.Duration) time.Duration {
	a := &w.readAhead
	if a.isolatedLane == nil {
		return maxScanInterval
	}
	left := maxHandlerWait - (now - a.isolatedAt)
	if a.isolatedLane.available() == 0 || !a.isolatedLane.runnable { // its lease was lost
		a.isolatedLane = nil
	}
	if a.isolatedLane == nil || left <= 0 || w.quiescent(1) {
		w.unblockHandlers()
		return maxScanInterval
	}
	return left
}
