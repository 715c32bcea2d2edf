package client

import (
	"context"
	"slices"
	"time"
)

// The leaseLedger is what a worker holds: grants, their deliveries, and settlements
// that have no answer yet. It has no goroutine, no clock and no IO; times are
// durations on a monotonic clock that the caller reads. What keeps order and
// leases right in a worker is decided here:
//
//   - deliveries of one repository run one at a time, in the order granted;
//   - a failure ends its grant: the rest is dropped unsettled, and comes back
//     uncharged in another grant (PROTOCOL 3.3);
//   - a grant that comes again after a lost connection (same token) adds only
//     what is not known of it, so that nothing runs twice under one lease;
//   - a lease counts from the sending of the renewal that prolonged it, so that it
//     ends here before it can end at the relay. Its first length counts from the grant,
//     as far as the delivery's age is known. A delivery that was on its way for a third
//     of the lease does not run until the lease is renewed: another worker may have the
//     repository by then.
type leaseLedger struct {
	lanes          map[string]*leasedLane
	free           []*leasedLane
	unanswered     int // settlements without an answer
	scanInterval   time.Duration
	earliestExpiry time.Duration // no lease that is held ends before; 0: none is held
	dirty          []*leasedLane // with settlements that are not sent
	// endedGrants has the newest grant of repositories that failed or was lost in this
	// session, though nothing of it is held any more: what else comes of it must
	// not run, for what stands before it did not get done.
	endedGrants map[string]uint64
	// renewalNeeded: a lease is to be renewed before its packets run.
	renewalNeeded bool
}

// leasedLane is what the worker holds of one repository.
type leasedLane struct {
	repo          string
	token         uint64 // of the newest grant
	queue         []*Delivery
	running       []*Delivery // in the handler; they lie before the queue
	failed        bool        // the grant had a failure
	lost          bool        // the grant's lease can no longer be held
	mayRegain     bool        // lost in a session before: it may come again
	awaitsRenewal bool        // the lease may have ended before its delivery arrived: nothing runs until it is renewed

	leaseDuration time.Duration   // of a lease
	expiresAt     time.Duration   // when the lease may have ended
	renewAt       time.Duration   // when to send the next renewal
	renewalsSent  []time.Duration // when the renewals without an answer were sent

	settlements  []settlement // without an answer, in the order of their ends
	resendAt     time.Duration
	dirty        bool
	runnable     bool
	waitingSince time.Duration // since when it has waited for a handler while all were in use; 0: not
	next         *leasedLane

	ctx    context.Context // of the newest grant's handlers; nil before the first
	cancel context.CancelCauseFunc
}

type settlementOutcome uint8

// The values are those of the wire.
const (
	outcomeDone  settlementOutcome = 1
	outcomeRetry settlementOutcome = 2
	outcomeDead  settlementOutcome = 3
)

type settlement struct {
	sequence, token uint64
	outcome         settlementOutcome
	message         string
	result          []byte
	retryAfter      time.Duration // with a retry: no attempt before
	uncharged       bool          // with a retry: the attempt does not count
	sent            bool
	event           *WorkEvent // to report with the answer; nil: none
}

const (
	minScanInterval = 5 * time.Millisecond
	maxScanInterval = 2 * time.Second
)

// maxEndedGrants bounds what is remembered of grants that are over.
const maxEndedGrants = 1 << 16

func newLeaseLedger() *leaseLedger {
	return &leaseLedger{lanes: make(map[string]*leasedLane), endedGrants: make(map[string]uint64), scanInterval: maxScanInterval}
}

// laneFor returns the laneFor of a repository, a new one if need be.
func (ld *leaseLedger) laneFor(repo []byte) *leasedLane {
	if l := ld.lanes[string(repo)]; l != nil {
		return l
	}
	l := &leasedLane{}
	if n := len(ld.free); n > 0 {
		l, ld.free = ld.free[n-1], ld.free[:n-1]
	}
	l.repo = string(repo)
	ld.lanes[l.repo] = l
	return l
}

// deliver takes a delivery of the lane's repository, and says whether it is one
// to be worked off.
func (ld *leaseLedger) deliver(now time.Duration, l *leasedLane, d *Delivery) bool {
	if d.LeaseToken < l.token || d.LeaseToken <= ld.endedGrants[l.repo] {
		ld.dropIfUnused(l)
		return false // of a grant that is over
	}
	if d.LeaseToken > l.token || l.mayRegain {
		ld.beginGrant(now, l, d)
	}
	if l.failed || l.lost || l.contains(d.Sequence) {
		ld.dropIfUnused(l)
		return false
	}
	l.queue = append(l.queue, d)
	return true
}

// beginGrant starts a grant, or starts one again that was thought to be lost.
func (ld *leaseLedger) beginGrant(now time.Duration, l *leasedLane, d *Delivery) {
	if d.LeaseToken > l.token {
		if l.token > 0 {
			ld.loseLease(l) // the relay has ended the one before
		}
		l.token, l.failed = d.LeaseToken, false
	}
	l.ctx, l.cancel = nil, nil // the old one has ended
	l.lost, l.mayRegain = false, false
	l.leaseDuration = max(d.lease, 3*minScanInterval)
	ld.scanInterval = min(ld.scanInterval, max(l.leaseDuration/6, minScanInterval))
	granted := now - d.age
	if l.awaitsRenewal = d.age >= l.leaseDuration/3; l.awaitsRenewal {
		granted, ld.renewalNeeded = now, true
	}
	l.expiresAt, l.renewalsSent = granted+l.leaseDuration, nil
	ld.noteExpiry(l.expiresAt)
	l.renewAt = granted + l.leaseDuration/3
	if d.Redelivered || l.awaitsRenewal {
		l.renewAt = now // it began we do not know when
	}
}

// heldPackets is how many deliveries there are, with those in handlers.
func (ld *leaseLedger) heldPackets() (n int) {
	for _, l := range ld.lanes {
		n += len(l.running) + len(l.queue)
	}
	return n
}

// contains says whether a delivery of the newest grant is here already.
func (l *leasedLane) contains(sequence uint64) bool {
	for _, d := range l.running {
		if d.Sequence == sequence && d.LeaseToken == l.token {
			return true
		}
	}
	for _, d := range l.queue {
		if d.Sequence == sequence {
			return true
		}
	}
	for i := range l.settlements {
		if s := &l.settlements[i]; s.sequence == sequence && s.token == l.token {
			return true
		}
	}
	return false
}

// loseLease ends a lane's grant: what waits is dropped, a handler told.
func (ld *leaseLedger) loseLease(l *leasedLane) {
	l.queue, l.lost, l.mayRegain = nil, true, false
	ld.markGrantEnded(l)
	if l.cancel != nil {
		l.cancel(ErrLeaseLost)
	}
}

// available is how many deliveries a handler may have: none while one runs, or while the lease may have ended.
func (l *leasedLane) available() int {
	if l.running != nil || l.awaitsRenewal {
		return 0
	}
	return len(l.queue)
}

// take gives the next deliveries to a handler, up to n, if none runs. They are the
// lane's until it is finished with them.
func (l *leasedLane) take(n int) []*Delivery {
	if n = min(n, l.available()); n == 0 {
		return nil
	}
	l.running = l.queue[:n:n]
	if l.queue = l.queue[n:]; len(l.queue) == 0 {
		l.queue = nil
	}
	return l.running
}

// finish ends the deliveries in the handler with a settlement each, from the first on,
// and returns how many are to be sent. Those that have none are next again, unless a
// failure is before them.
func (ld *leaseLedger) finish(l *leasedLane, list ...settlement) (open int) {
	batch := l.running
	l.running = nil
	for i := range list {
		if ld.finishDelivery(l, batch[i], list[i]) {
			open++
		}
	}
	left := batch[len(list):]
	if len(left) > 0 && left[0].LeaseToken == l.token && !l.lost && !l.failed {
		l.queue = append(left, l.queue...)
	}
	clear(batch[:len(list)])
	return open
}

// isStale says whether a delivery's grant is over.
func (l *leasedLane) isStale(d *Delivery) bool { return d.LeaseToken != l.token || l.lost }

// finishDelivery ends a delivery, and says whether it is to be settled.
func (ld *leaseLedger) finishDelivery(l *leasedLane, d *Delivery, s settlement) bool {
	s.sequence, s.token = d.Sequence, d.LeaseToken
	stale := l.isStale(d)
	if s.outcome != outcomeDone && !stale {
		l.failed, l.queue = true, nil
		ld.markGrantEnded(l)
	}
	if stale && s.outcome != outcomeDone {
		ld.dropIfUnused(l)
		return false // the relay takes it back by itself
	}
	// A done is worth a try even so: if the lease did live on, no second run.
	l.settlements = append(l.settlements, s)
	ld.unanswered++
	ld.markDirty(l)
	return true
}

// returnLease forgets a grant that goes back to the relay. No handler is at it, and nothing of it is to be settled.
func (ld *leaseLedger) returnLease(l *leasedLane) {
	l.queue = nil
	ld.markGrantEnded(l)
	ld.dropIfUnused(l)
}

// markGrantEnded remembers that the lane's newest grant is over.
func (ld *leaseLedger) markGrantEnded(l *leasedLane) {
	if len(ld.endedGrants) >= maxEndedGrants {
		clear(ld.endedGrants) // better than to grow: tokens still fence
	}
	ld.endedGrants[l.repo] = l.token
}

func (ld *leaseLedger) markDirty(l *leasedLane) {
	if !l.dirty {
		l.dirty = true
		ld.dirty = append(ld.dirty, l)
	}
}

// onSettlementResult takes the answer to a settlement, and returns its token and, if the answer is final, its event.
func (ld *leaseLedger) onSettlementResult(now time.Duration, l *leasedLane, sequence uint64, err *Error) (token uint64, event *WorkEvent, ended bool) {
	at := slices.IndexFunc(l.settlements, func(s settlement) bool { return s.sequence == sequence && s.sent })
	if at < 0 {
		return 0, nil, false
	}
	s := &l.settlements[at]
	token, event = s.token, s.event
	if err != nil && err.Retriable() {
		s.sent = false
		l.resendAt = max(l.resendAt, now+max(err.RetryAfter, minScanInterval))
		ld.markDirty(l)
		return token, nil, false
	}
	if err != nil && token == l.token {
		ld.loseLease(l)
	}
	l.settlements = slices.Delete(l.settlements, at, at+1)
	ld.unanswered--
	ld.dropIfUnused(l)
	return token, event, true
}

// onRenewalResult takes the answer to a renewal, and returns when that was sent, if it prolonged the lease.
func (ld *leaseLedger) onRenewalResult(l *leasedLane, token uint64, err *Error) (sent time.Duration, ok bool) {
	if token != l.token || len(l.renewalsSent) == 0 {
		return 0, false
	}
	sent = l.renewalsSent[0]
	l.renewalsSent = l.renewalsSent[1:]
	switch {
	case err == nil:
		l.expiresAt, l.awaitsRenewal = max(l.expiresAt, sent+l.leaseDuration), false
		return sent, true
	case !err.Retriable():
		ld.loseLease(l)
		ld.dropIfUnused(l)
	default:
		l.renewAt = sent // at the next look: packets may wait for it, and the connection may not last until the next turn
	}
	return 0, false
}

// forEachDueRenewal visits the lanes whose lease is to be renewed now.
func (ld *leaseLedger) forEachDueRenewal(now time.Duration, visit func(l *leasedLane)) {
	for _, l := range ld.lanes {
		if l.lost || now < l.renewAt || l.failed && len(l.settlements) == 0 {
			continue
		}
		l.renewalsSent = append(l.renewalsSent, now)
		l.renewAt = now + l.leaseDuration/3
		visit(l)
	}
}

// expire ends the leases that can no longer be held.
func (ld *leaseLedger) expire(now time.Duration) {
	ld.earliestExpiry = 0
	for _, l := range ld.lanes {
		switch {
		case l.lost:
		case now >= l.expiresAt:
			ld.loseLease(l)
			ld.dropIfUnused(l)
		default:
			ld.noteExpiry(l.expiresAt)
		}
	}
}

// noteExpiry notes when a lease may end.
func (ld *leaseLedger) noteExpiry(until time.Duration) {
	if ld.earliestExpiry == 0 || until < ld.earliestExpiry {
		ld.earliestExpiry = until
	}
}

// onReconnect has everything sent again that has no answer.
func (ld *leaseLedger) onReconnect(now time.Duration) {
	clear(ld.endedGrants) // what is open comes again, and as a whole
	for _, l := range ld.lanes {
		l.mayRegain = l.lost
		l.renewalsSent, l.renewAt, l.resendAt = nil, now, 0
		for i := range l.settlements {
			l.settlements[i].sent = false
			ld.markDirty(l)
		}
	}
}

// dropIfUnused forgets a lane of which nothing is left.
func (ld *leaseLedger) dropIfUnused(l *leasedLane) {
	if ld.lanes[l.repo] != l {
		return // forgotten before
	}
	if len(l.queue) > 0 || l.running != nil || len(l.settlements) > 0 || l.dirty || l.runnable {
		return
	}
	if l.cancel != nil {
		l.cancel(nil)
	}
	delete(ld.lanes, l.repo)
	*l = leasedLane{settlements: l.settlements[:0]}
	if len(ld.free) < 1024 {
		ld.free = append(ld.free, l)
	}
}
