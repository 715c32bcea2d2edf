package client

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// leaseLedger tracks what a worker holds: leases, their deliveries, and unanswered settlements. A grant is one lease
// with its packets. The worker's node and the partition leader track the same leases; package actors/delivery explains
// why.
//
// The ledger has no goroutine, clock or IO. Times are durations on the caller's monotonic clock. The ledger enforces
// the worker's rules for order and leases (see "Leases and settlement" in docs/internals/replication.md):
//
//   - Deliveries of one repository run one at a time, in the order of their grant.
//   - A failure ends its grant. The remaining deliveries are dropped without a settlement, and the leader grants them
//     again without counting an attempt.
//   - After a lost connection, the node may deliver a grant again with the same token. The ledger adds only the
//     deliveries that it does not know yet, so nothing runs twice under one lease.
//   - A renewed lease starts at the time when the renewal was sent, so it expires here before it can expire at the
//     leader. The start of a new lease is calculated from the delivery's estimated age.
//   - A delivery that was in transit for a third of its lease does not run until the lease is renewed, because another
//     worker may have the repository by then. The same holds for all deliveries after the machine was suspended.
type leaseLedger struct {
	lanes          map[string]*leasedLane
	free           []*leasedLane
	unanswered     int // settlements that the node has not answered
	scanInterval   time.Duration
	earliestExpiry time.Duration // no lease expires earlier; 0 if none is held
	dirty          []*leasedLane // lanes with unsent settlements
	// endedGrants has, per repository, the token of the newest grant that failed, was lost or was
	// returned on this stream. It outlives the lane. Late deliveries of such a grant must not run,
	// because an earlier packet was not done.
	endedGrants map[string]uint64
	// renewalNeeded is set when a lane starts to await a renewal. The worker clears it.
	renewalNeeded bool
	doubtedAt     time.Duration // renewals that were sent before this time prove nothing
	distance      leaderDistance
}

// leasedLane is the worker's state for one repository.
type leasedLane struct {
	repo          string
	token         uint64 // lease token of the newest grant
	highest       uint64 // an upper bound on the sequences of the deliveries queued so far
	queue         []*Delivery
	running       []*Delivery // in the handler; they precede queue
	failed        bool        // a packet of the grant failed
	lost          bool        // the lease expired or was revoked
	mayRegain     bool        // lost on an earlier stream, so the node may redeliver the grant
	awaitsRenewal bool        // the lease may have expired unnoticed: nothing runs until it is renewed

	awaitsAnswers bool // the node may refuse an effect of the settlements, and with it the state that the next packet would get

	heldToken uint64 // after HoldGroup, queued packets that have this lease token must not start

	state      []byte // the repository's state after the packets that were done under stateToken
	stateToken uint64
	stateUpTo  uint64 // the sequence of the last of those packets

	handled     int           // packets of the newest grant that handlers have finished
	handlerTime time.Duration // the time that they took

	leaseDuration time.Duration
	expiresAt     time.Duration   // when the worker treats the lease as expired; this is slightly before the leader may expire it
	renewAt       time.Duration   // when to send the next renewal
	renewalsSent  []time.Duration // send times of the unanswered renewals
	refusedSince  time.Duration   // when the first of the currently refused renewals was sent on this stream; 0 if none is refused

	settlements  []settlement // unanswered, in the order in which the packets finished
	resendAt     time.Duration
	dirty        bool
	runnable     bool
	waitingSince time.Duration // when it began to wait with all handlers busy; 0 if it is not waiting

	call   *handlerCall    // the call that has the running deliveries, until its handler returns
	ctx    context.Context // for the handlers of the newest grant; nil until the first one starts
	cancel context.CancelCauseFunc
}

// canBeReturned reports whether the lane has no running handler and no pending settlement.
// Settlements must take effect before the lease is returned.
func (l *leasedLane) canBeReturned() bool {
	return l.running == nil && len(l.settlements) == 0 && !l.dirty
}

// contains reports whether the newest grant's delivery with this sequence is queued, running,
// being settled, or already part of the state.
func (l *leasedLane) contains(sequence uint64) bool {
	if sequence > l.highest {
		return false // this is the usual case, and returning early avoids a search through thousands of packets
	}
	if l.stateToken == l.token && sequence <= l.stateUpTo {
		return true
	}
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

// available returns how many deliveries a handler can take: none while a handler runs or the lane
// awaits a renewal or answers.
func (l *leasedLane) available() int {
	if l.running != nil || l.awaitsRenewal || l.awaitsAnswers && len(l.settlements) > 0 {
		return 0
	}
	return len(l.queue)
}

// take moves up to n available deliveries to running and returns them. The slice belongs to the
// lane until finish is called.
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

// sentSettlement returns the index of the oldest sent settlement with this sequence, or -1.
func (l *leasedLane) sentSettlement(sequence uint64) int {
	return slices.IndexFunc(l.settlements, func(s settlement) bool { return s.sequence == sequence && s.sent })
}

// removeSettlement removes l.settlements[at]. It removes the first item of a long list without copying the rest,
// because answers mostly arrive in order.
func (l *leasedLane) removeSettlement(at int) {
	if at == 0 && len(l.settlements) > defaultBatch {
		l.settlements[0] = settlement{}
		l.settlements = l.settlements[1:]
		return
	}
	l.settlements = slices.Delete(l.settlements, at, at+1)
}

// isStale reports whether d's lease was lost or replaced.
func (l *leasedLane) isStale(d *Delivery) bool { return d.LeaseToken != l.token || l.lost }

const (
	minScanInterval = 5 * time.Millisecond
	maxScanInterval = 2 * time.Second
)

// maxEndedGrants limits the size of leaseLedger.endedGrants.
const maxEndedGrants = 1 << 16

// leaseMargin ends a lease slightly earlier in the worker than at the leader. The leader reports whole milliseconds, so
// the worker's estimate of the lease's start can be almost one millisecond too late.
const leaseMargin = time.Millisecond

func newLeaseLedger() *leaseLedger {
	return &leaseLedger{lanes: make(map[string]*leasedLane), endedGrants: make(map[string]uint64), scanInterval: maxScanInterval}
}

// laneFor returns the lane of a repository, and creates it if necessary.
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

// deliver queues d in its lane l, unless d is stale or already known. It reports whether d was
// queued.
func (ld *leaseLedger) deliver(now time.Duration, l *leasedLane, d *Delivery) bool {
	if d.LeaseToken < l.token || d.LeaseToken <= ld.endedGrants[l.repo] {
		ld.dropIfUnused(l)
		return false // its grant has ended
	}
	if d.LeaseToken > l.token || l.mayRegain {
		ld.beginGrant(now, l, d)
	}
	if l.failed || l.lost || l.contains(d.Sequence) {
		ld.dropIfUnused(l)
		return false
	}
	ld.distance.recordPacket(len(d.Content))
	l.queue, l.highest = append(l.queue, d), max(l.highest, d.Sequence)
	return true
}

// beginGrant starts tracking a new grant, or resumes one that was considered lost.
func (ld *leaseLedger) beginGrant(now time.Duration, l *leasedLane, d *Delivery) {
	if d.LeaseToken > l.token {
		if l.token > 0 {
			ld.loseLease(l) // the leader has ended the previous grant
		}
		l.token, l.failed = d.LeaseToken, false
		l.handled, l.handlerTime = 0, 0
	}
	l.ctx, l.cancel = nil, nil // the previous context is already canceled
	l.lost, l.mayRegain = false, false
	l.leaseDuration = max(d.lease, 3*minScanInterval)
	ld.scanInterval = min(ld.scanInterval, max(l.leaseDuration/6, minScanInterval))
	granted := now - d.age
	if l.awaitsRenewal = d.age >= l.leaseDuration/3; l.awaitsRenewal {
		granted, ld.renewalNeeded = now, true
	}
	l.expiresAt, l.renewalsSent, l.refusedSince = granted+l.leaseDuration-leaseMargin, nil, 0
	ld.noteExpiry(l.expiresAt)
	l.renewAt = granted + l.leaseDuration/3
	if d.Redelivered || l.awaitsRenewal {
		l.renewAt = now // the remaining lease time is unknown
	}
}

// heldPackets counts the queued and running deliveries.
func (ld *leaseLedger) heldPackets() (n int) {
	for _, l := range ld.lanes {
		n += len(l.running) + len(l.queue)
	}
	return n
}

// loseLease ends l's grant: it drops the queued deliveries and cancels the running handler.
func (ld *leaseLedger) loseLease(l *leasedLane) {
	l.queue, l.lost, l.mayRegain = nil, true, false
	ld.markGrantEnded(l)
	if l.cancel != nil {
		l.cancel(ErrLeaseLost)
	}
}

// finish ends a handler call. list has one settlement for each of the first running deliveries. The
// other deliveries are queued again, unless the grant has failed or ended. finish returns the
// number of settlements to send.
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

// finishDelivery records the settlement of d, and reports whether it must be sent.
func (ld *leaseLedger) finishDelivery(l *leasedLane, d *Delivery, s settlement) bool {
	s.sequence, s.token = d.Sequence, d.LeaseToken
	stale := l.isStale(d)
	if s.outcome != outcomeDone && !stale {
		l.failed, l.queue = true, nil
		ld.markGrantEnded(l)
	}
	if stale && s.outcome != outcomeDone {
		ld.dropIfUnused(l)
		return false // the leader reclaims the packet by itself
	}
	// Send "done" even for a stale delivery. If the lease is in fact still valid, that avoids a
	// second run.
	l.awaitsAnswers = l.awaitsAnswers && len(l.settlements) > 0 || d.Stateful() && len(s.next)+len(s.cancelledTimers) > 0
	l.settlements = append(l.settlements, s)
	ld.unanswered++
	ld.markDirty(l)
	return true
}

// returnLease forgets a grant that is being returned to the node. l.canBeReturned must hold.
func (ld *leaseLedger) returnLease(l *leasedLane) {
	l.queue = nil
	ld.markGrantEnded(l)
	ld.dropIfUnused(l)
}

// markGrantEnded records that l's newest grant has ended.
func (ld *leaseLedger) markGrantEnded(l *leasedLane) {
	if len(ld.endedGrants) >= maxEndedGrants {
		clear(ld.endedGrants) // bound the memory; the leader still refuses stale tokens
	}
	ld.endedGrants[l.repo] = l.token
	l.renewalsSent, l.refusedSince = nil, 0 // the grant has ended, so answers to its renewals no longer matter
}

func (ld *leaseLedger) markDirty(l *leasedLane) {
	if !l.dirty {
		l.dirty = true
		ld.dirty = append(ld.dirty, l)
	}
}

// onSettlementResult processes the node's answer to a settlement. It returns the settlement's
// token and, if the answer is final, its event. After a retriable error the settlement is sent
// again.
func (ld *leaseLedger) onSettlementResult(now time.Duration, l *leasedLane, sequence uint64, err *Error) (token uint64, event *WorkEvent, ended bool) {
	at := l.sentSettlement(sequence)
	if at < 0 {
		return 0, nil, false
	}
	s := &l.settlements[at]
	token, event = s.token, s.event
	failed := s.failIfNextRefused(err)
	if failed && token == l.token {
		ld.loseLease(l)
	}
	if failed || err != nil && err.Retriable() {
		s.sent = false
		l.resendAt = max(l.resendAt, now+max(err.RetryAfter, minScanInterval))
		ld.markDirty(l)
		return token, nil, false
	}
	if err != nil && token == l.token {
		l.cancelIfRevoked(err)
		ld.loseLease(l)
	}
	if err == nil {
		ld.distance.recordRoundTrip(now, now-s.sentAt)
	}
	l.removeSettlement(at)
	ld.unanswered--
	ld.dropIfUnused(l)
	return token, event, true
}

// onRenewalResult processes the node's answer to a renewal. If the lease was extended, it returns
// the time at which the renewal was sent. The caller must then call dropIfUnused.
func (ld *leaseLedger) onRenewalResult(l *leasedLane, token uint64, err *Error) (sent time.Duration, ok bool) {
	if token != l.token || len(l.renewalsSent) == 0 {
		return 0, false
	}
	sent = l.renewalsSent[0]
	l.renewalsSent = l.renewalsSent[1:]
	switch {
	case err == nil && sent < ld.doubtedAt:
	case err == nil:
		l.expiresAt, l.awaitsRenewal, l.refusedSince = max(l.expiresAt, sent+l.leaseDuration-leaseMargin), false, 0
		return sent, true
	case !err.Retriable():
		ld.loseLease(l)
	default:
		l.refusedSince = cmp.Or(l.refusedSince, sent)
		l.renewAt = sent // retry at the next scan: packets may be waiting, and the connection may not last another interval
	}
	ld.dropIfUnused(l)
	return 0, false
}

// forEachDueRenewal calls visit for each lane whose renewal is due, and records the renewal as
// sent.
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

// maxTimeToAsk limits how long a worker that could not renew a lease in time may wait for a renewal afterwards.
const maxTimeToAsk = 5 * time.Second

// doubt shortens all leases by the time that the clock may have missed, and makes all lanes await a renewal. Running
// handlers continue briefly even if their lease has no time left: the wall clock may only have been set.
func (ld *leaseLedger) doubt(now, missed time.Duration) {
	ld.doubtedAt = now
	for _, l := range ld.lanes {
		l.awaitsRenewal, l.renewAt = true, now
		l.expiresAt = min(l.expiresAt, max(l.expiresAt-missed, now+min(l.leaseDuration/2, maxTimeToAsk)))
		ld.noteExpiry(l.expiresAt)
	}
}

// expire ends the leases that may have expired at the leader.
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

func (ld *leaseLedger) expireIfDue(now time.Duration) {
	if ld.earliestExpiry != 0 && now >= ld.earliestExpiry {
		ld.expire(now)
	}
}

// noteExpiry lowers earliestExpiry to until.
func (ld *leaseLedger) noteExpiry(until time.Duration) {
	if ld.earliestExpiry == 0 || until < ld.earliestExpiry {
		ld.earliestExpiry = until
	}
}

// onReconnect marks all unanswered settlements for resending, and makes all renewals due.
func (ld *leaseLedger) onReconnect(now time.Duration) {
	clear(ld.endedGrants) // the node redelivers each open grant completely
	for _, l := range ld.lanes {
		l.mayRegain = l.lost
		l.renewalsSent, l.refusedSince, l.renewAt, l.resendAt = nil, 0, now, 0
		for i := range l.settlements {
			l.settlements[i].sent = false
			ld.markDirty(l)
		}
		ld.dropIfUnused(l)
	}
}

// dropIfUnused removes and recycles l if it has no deliveries, settlements or unanswered renewals. If l were removed
// earlier, the answer to an old renewal could be mistaken for the answer to the repository's next renewal.
func (ld *leaseLedger) dropIfUnused(l *leasedLane) {
	if ld.lanes[l.repo] != l {
		return // already removed
	}
	if len(l.queue) > 0 || l.running != nil || len(l.settlements) > 0 || len(l.renewalsSent) > 0 || l.dirty || l.runnable {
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
