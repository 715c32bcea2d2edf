package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// openLease is the leader's record of a lease. mu guards the fields below it. While mu is held, the only locks that may
// be taken are those of workerSpeed, workerLimiter and package timing.
type openLease struct {
	s                  *session
	leader             *partitionLeader
	repo               string
	token              repository.Token
	firstSeq           repository.Seq
	attempt            uint32 // of the first packet
	leaseMs            uint32
	createdAt          time.Duration
	hasOtherPriorities bool   // the lane had packets of other priorities
	suspect            bool   // the first packet may have crashed its workers
	startsFirst        bool   // see Delivery.StartsFirst
	tenant             string // see Delivery.Tenant
	isLong             bool   // its renewals are logged, even without a stored end
	anyOrder           bool   // settlements may go ahead, because the group is not stateful: see settle_ahead.go
	hasCheckpoints     bool   // its lane had checkpoints at the grant

	priority    repository.Priority
	expired     *repository.ExpiredLeases // earlier attempts at the packets after the first
	storedEndMs int64                     // the stored end at the grant or at the start of the term, as log time; 0: none
	renewedMs   int64                     // GrantResult.RenewedMs at the grant or at the start of the term

	times      *lease.EndTimes            // not nil if the lease has a stored end; guarded by leader.mu
	deadline   lease.Deadline[*openLease] // guarded by leader.mu
	expiring   bool                       // an expiry command is in flight; guarded by leader.mu
	expiresAt  atomic.Int64               // in ns on the monotonic clock
	settledEnd atomic.Int64               // the same clock; the last settlement has made the lease last until then under any leader; 0 without one
	resumedAt  atomic.Int64               // the same clock at the last election or reconnect since the grant; 0 without one

	// leader.mu guards these two. See renew_inherited.go.
	leftMs       uint32        // what the log may say is left of the lease, or 0
	leftLoggedAt time.Duration // when the last such command was known to be applied; far in the future until then

	next, prev *openLease // the session's list; s.mu guards the fields up to hold
	linked     bool
	requester  *Connection // whose Ask paid for the packets that are not handed out yet
	outlet     uint32      // the Handouts.Outlet that may take the lease back
	hold       *leaseHold  // nil: the packets may be handed out

	mu          sync.Mutex
	batch       lease.Batch[settleTicket]
	laneHasMore bool // the lane had more packets than were granted
	growth      growthState
	growsFrom   time.Duration // the earliest time to grow the lease; by then the lease has existed for as long as its grant took
	redelivered bool
	movedAsDead []repository.Seq // packets that were settled with wire.MovedAsDead
	promisedMs  int64            // wall-clock time until which the worker may rely on the lease
	settledAt   time.Duration    // when packets were last settled
	timing      leaseTiming

	refusedSeq repository.Seq // the first packet whose settlement on a stream was refused, or 0

	confirmation confirmation // of the last delivery
}

func newLease(s *session, pl *partitionLeader, repo string, leaseMs uint32, res *repository.GrantResult) *openLease {
	l := &openLease{
		s: s, leader: pl, repo: repo, token: res.Token, attempt: res.Attempt, leaseMs: leaseMs, laneHasMore: res.More, hasOtherPriorities: res.OtherPriorities, suspect: res.Suspect,
		isLong: res.RenewedMs != 0, anyOrder: res.AnyOrder, priority: res.Priority, expired: res.Expired, storedEndMs: res.EndMs, renewedMs: res.RenewedMs, leftMs: res.LeftMs, tenant: res.Tenant,
		hasCheckpoints: res.Checkpoints,
	}
	l.deadline.Value, l.createdAt = l, pl.service.mono()
	l.batch.Reset(res.Packets)
	if len(res.Packets) > 0 {
		l.firstSeq = res.Packets[0].Seq
	}
	return l
}

func (l *openLease) key() laneKey { return laneKey{l.s.g.id, l.repo} }

// canResume reports whether this record still describes the lease, whose unsettled packets are given.
func (l *openLease) canResume(unsettled []repository.GrantedPacket) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.batch.CanResume(unsettled)
}

func (l *openLease) length() time.Duration { return time.Duration(l.leaseMs) * time.Millisecond }

// restart makes the lease run for its full length from now.
func (l *openLease) restart(now time.Duration) (until time.Duration) {
	return l.runUntil(now + l.length())
}

func (l *openLease) runUntil(end time.Duration) time.Duration {
	l.expiresAt.Store(int64(end))
	return end
}

// isExpired reports whether the lease's time has passed. Its expiry may not be applied yet.
func (l *openLease) isExpired(now time.Duration) bool { return l.expiresAt.Load() <= int64(now) }

// pending is the number of packets that are still to be handed out.
func (l *openLease) pending() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.batch.Undelivered()
}

// advance refuses the settlements that can no longer take effect, and adds the next settle command
// to cb, if one is ready. The caller holds l.mu.
func (l *openLease) advance(cb *commandBatch) {
	cb.finished = l.batch.TakeStranded(cb.finished[:0])
	cb.replyFinished(l, nil)
	step, ok := l.batch.NextStep()
	if !ok {
		return
	}
	op := l.leader.service.newSettleOp()
	op.l, op.s, op.leader, op.step = l, l.s, l.leader, step.ID
	op.cmd, op.arrivals = step.Settle, l.timing.arrivals.take()
	op.cmd.Group, op.cmd.Repo, op.cmd.Token = l.s.g.id, nocopy.Bytes(l.repo), l.token
	op.cmd.Unstarted = step.Unstarted
	l.s.refs.Add(1)
	cb.settles = append(cb.settles, op)
}

// releasePending releases the packets that were not handed out, and returns their number.
func (l *openLease) releasePending(cb *commandBatch) (freed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	freed = l.batch.ReleaseUndelivered()
	l.advance(cb)
	return freed
}

// proposeRelease proposes releasing the rest of the lease, so that the lane does not stall until
// the lease expires.
func (l *openLease) proposeRelease(cb *commandBatch) {
	op := l.leader.service.newSettleOp()
	op.leader, op.repo = l.leader, l.repo
	op.lateTicket = settleTicket{call: &settleCall{done: func([]SettleReply) {}}}
	op.cmd = repository.Settle{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, Kind: repository.SettleRelease}
	cb.settles = append(cb.settles, op)
}

// suspend refuses the lease's pending settlements, because this node has stopped leading.
func (l *openLease) suspend(why *refuse.Refusal) {
	cb := l.leader.service.newBatch()
	l.mu.Lock()
	if l.batch.StepInFlight() {
		why = refusedSettleUnknown // its entry may still be committed
	}
	answers, held, unseen := l.batch.Suspend(cb.finished[:0])
	cb.finished = answers
	cb.refuseFinished(l, why)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	l.clearHold()
	s.credit.MarkExpired(held)
	s.releaseCredit(l, unseen, unseen)
	s.mu.Unlock()
	cb.submit()
}

// resume continues a suspended lease in a new term. first is its first unsettled packet. The outlet is the stored
// one, because another leader may have cleared it.
func (l *openLease) resume(first repository.Seq, outlet uint32, holds *leaseHolds) {
	l.s.mu.Lock()
	l.outlet = outlet
	onDemand := l.s.onDemand.enabled
	l.s.mu.Unlock()
	l.mu.Lock()
	held := l.batch.Resume(first)
	l.redelivered = l.redelivered || onDemand // suspend has refunded the Ask
	pending := l.batch.Undelivered() > 0
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	s.credit.Hold(held)
	if pending {
		holds.add(l, nil)
	}
	s.mu.Unlock()
}

// expiry returns the command that ends an expired lease. The command counts an attempt only if the worker has
// received at least one of the unsettled packets, and the cluster is not to blame. The caller holds the leader's lock.
func (l *openLease) expiry() repository.Settle {
	excused := l.times == nil && l.wasLostInOutage() // a stored end does not depend on the worker's connection
	l.mu.Lock()
	defer l.mu.Unlock()
	s := repository.Settle{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, Kind: repository.SettleExpire, Unstarted: l.batch.Unstarted()}
	if excused || l.confirmation.isMissing() || !l.redelivered && l.batch.NoneDelivered() {
		s.Kind = repository.SettleRelease
	} else if l.times != nil {
		s.Failed = l.batch.LastReceived()
	}
	return s
}

// wasLostInOutage reports whether the lease has probably expired because the partition had no leader, or the worker had no stream.
// The extra quarter of the lease's length allows for a renewal or settlement that arrives right after the outage. The result is
// false for a disconnected worker, because the packet may have crashed both the worker and the node.
func (l *openLease) wasLostInOutage() bool {
	resumedAt := l.resumedAt.Load()
	return resumedAt != 0 && time.Duration(l.expiresAt.Load()-resumedAt) < l.length()+l.length()/4 && l.s.isConnected()
}

// markResumed records the end of an outage.
func (l *openLease) markResumed(now time.Duration) { l.resumedAt.Store(max(int64(now), 1)) }

// endExpired ends a lease whose expiry was applied. The packets that the worker holds keep using
// its credit until the worker is heard from, so that a hung worker gets no more. That does
// not apply if the worker has requested the expiry.
func (l *openLease) endExpired(requested bool) { l.endWith(refusedStale, !requested) }

// end removes a lease that is no longer in the applied state. Its pending settlements are refused
// with why, or as stale if why is nil.
func (l *openLease) end(why *refuse.Refusal) { l.endWith(why, false) }

func (l *openLease) endWith(why *refuse.Refusal, expired bool) {
	cb := l.leader.service.newBatch()
	l.leader.removeLease(l)
	l.mu.Lock()
	answers, held, unseen := l.batch.End(cb.finished[:0])
	cb.finished = answers
	cb.replyFinished(l, why)
	l.mu.Unlock()
	s, freed := l.s, held+unseen
	s.mu.Lock()
	linked := s.unlinkLease(l)
	if expired {
		s.credit.MarkExpired(held)
		freed = unseen
	}
	h := s.conn
	clogged := expired && unseen > 0 && h != nil
	if clogged {
		h.clogged = true
	}
	s.releaseCredit(l, freed, unseen)
	s.mu.Unlock()
	if clogged {
		h.signal() // so that Take is called as soon as the stream has room
	}
	if expired && held > 0 {
		s.markSilent()
	}
	cb.submit()
	if linked {
		s.unref()
	}
}
