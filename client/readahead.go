package client

import (
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// A worker reads packets ahead, so that its handlers do not wait for the network. This has a cost.
// No other worker can get a packet that waits here. And if the process is killed, each packet is
// charged an attempt, because the cluster cannot know which ones had started. Two rules limit the
// cost:
//
//  - The worker holds only as many packets as it can start within readAheadTime, judging by
//    recent handler times. It reads nothing ahead until the first handler has returned.
//  - A lease that has waited maxHandlerWait for a handler is returned to the cluster, uncharged,
//    because another worker may be free. All waiting leases are returned when the worker's
//    circuit breaker opens.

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
	measured        bool          // at least one handler has returned
	timePerPacket   time.Duration // moving average of the handler time
	stalled         bool          // leases were returned, and no handler has finished since
	creditLimited   bool          // the credit depends on the lanes that are running
	canReturn       bool          // the node accepts returned leases
	nextReturnCheck time.Duration // when to look for leases to return
}

// record notes that a handler took d for n packets.
func (a *readAhead) record(d time.Duration, n int) {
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
	if w.readAhead.creditLimited = n < full; !w.readAhead.creditLimited {
		return n // the common case
	}
	held := 0
	for _, l := range w.ledger.lanes {
		if l.running != nil {
			idleHandlers--
			if !l.lost { // a lost lease no longer uses credit at the node
				held += creditUsed(l.running) + creditUsed(l.queue)
			}
		}
	}
	free := max(idleHandlers, 0)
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
		mustReturn := returnAll || busy && now-l.waitingSince >= maxHandlerWait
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
	w.readAhead.stalled = true
	return b
}
