package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
)

// A lease can get more packets while its worker is processing it. Otherwise a busy lane would wait for a commit between two batches (ADR
// 0051). After each grant and each settlement, a lease whose lane has more packets becomes a candidate ("is offered"). When no other lane
// is ready, the session spends its spare credit on the candidates, with at most one grant in flight for each. Apply adds the packets to
// the lease, or starts a new lease if the old one has ended. The session handles the results in log order. So it knows of the added
// packets when it handles a later settlement, and does not end the lease too early.

// growthState says how far the request to add more packets to a lease has progressed. openLease.mu guards it.
type growthState uint8

const (
	growthIdle growthState = iota
	growthOffered
	growthInFlight
	growthRefused // the lease will not grow again
)

// growthAllowed reports whether a group's settings let a lease grow beyond MaxBatch. A MaxBatch below the default
// prevents growth, because the user has asked for small leases. Apply checks the other conditions.
func growthAllowed(c *repository.GroupConfig) bool {
	return c.MaxBatch >= defaultMaxBatch && !c.HasLimits() && c.WorkerRate == 0 && c.NewestBy == ""
}

var defaultMaxBatch = repository.DefaultGroupConfig("").MaxBatch

// offerGrowth queues l to receive the session's spare credit, if l can grow. The caller holds s.mu, and must
// ensure that requestGrants runs afterwards.
func (s *session) offerGrowth(l *openLease) {
	if !s.growingLeases || len(s.growable) == maxLanesPerRound || !growthAllowed(s.g.cfg.Load()) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// If a worker finishes a lease faster than a grant commits, wait for its last settlement, and then propose one large grant. On-demand
	// sessions cannot wait: they would have no credit at that settlement, because they must request it from the entry node.
	due := s.onDemand.enabled || l.batch.StepCompletesLease() || s.g.service.mono() >= l.growsFrom
	if due && l.growth == growthIdle && l.canGrow() {
		l.growth = growthOffered
		s.growable = append(s.growable, l)
	}
}

// withdrawGrowth removes l from the leases that wait for more packets. The caller holds s.mu.
func (s *session) withdrawGrowth(l *openLease) {
	if at := slices.Index(s.growable, l); at >= 0 {
		s.growable = slices.Delete(s.growable, at, at+1)
	}
}

// canGrow reports whether packets may be added to l. A lease that is delivered a second time never grows, because its packets bypass the
// credit that the entry node lends. The caller holds l.mu.
func (l *openLease) canGrow() bool {
	return l.laneHasMore && !l.hasOtherPriorities && !l.redelivered && l.batch.CanGrow()
}

func (l *openLease) setGrowth(state growthState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.growth = state
}

func (s *session) hasGrowthOffers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.growable) > 0
}

// growLeases requests more packets for each lease in s.growable, as long as the session has spare credit. It adds the grants to cb.
func (s *session) growLeases(cb *commandBatch) {
	for {
		s.mu.Lock()
		if len(s.growable) == 0 || !s.takesGrants() || s.freeCredit() == 0 {
			s.mu.Unlock()
			return
		}
		l, requester, leaseMs := s.growable[0], s.conn, s.leaseMs()
		n, after := s.reserveGrowth(l)
		s.mu.Unlock()
		if n.credit == 0 {
			continue
		}
		p, ok := s.pickAhead(l)
		if !ok {
			l.setGrowth(growthRefused)
			s.unreserve(requester, n.credit)
			continue
		}
		s.addGrant(cb, p, requester, n, leaseMs, true)
		op := cb.grants[len(cb.grants)-1]
		op.grows, op.cmd.Grows, op.cmd.After = l, l.token, after
	}
}

// reserveGrowth removes l from the leases that wait for more packets, and reserves credit for those packets if enough is free. It returns
// the grant's size and the sequence of the lease's current last packet. The caller holds s.mu.
func (s *session) reserveGrowth(l *openLease) (n grantSize, after repository.Seq) {
	s.withdrawGrowth(l)
	size, allowed := s.leaseSize(maxGrownLease), growthAllowed(s.g.cfg.Load())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.growth = growthIdle
	if !allowed || !l.canGrow() || l.leaseMs != s.leaseMs() { // a new length needs a new lease
		return grantSize{}, 0
	}
	packets := l.batch.Len()
	if l.batch.StepCompletesLease() { // the grant is applied after the lease's last settlement, so it starts a new lease
		packets = 0
	}
	if n.credit, n.packets = size.Growth(packets, l.batch.Held(), s.freeCredit()); n.credit > 0 {
		s.reserved += s.reserve(n.credit)
		l.growth = growthInFlight
	}
	return n, l.batch.Last()
}

// pickAhead returns l's lane, for a grant that adds packets to l. It returns false if the partition or the group does not allow that now. The
// lane is built here, because a leased lane is not among the ready lanes.
func (s *session) pickAhead(l *openLease) (p fair.Pick, ok bool) {
	pl := l.leader
	if s.g.isPaused() || s.laneChangedVariant(l) {
		return p, false
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	w := pl.windows[s.g.id]
	if w == nil || !pl.serving || l.expiring || w.isLimited() {
		return p, false
	}
	return fair.Pick{Window: w.Window, Lane: &fair.ReadyLane{Repo: l.repo}}, true
}

// finishGrowth adds the granted packets to their lease, and queues them for delivery. If the connection that asked
// for the packets has closed or is draining, they are released once the lease's earlier packets are settled.
func (op *grantOp) finishGrowth(cb *commandBatch) {
	s, l := op.s, op.grows
	s.mu.Lock()
	h, used := s.conn, 0
	l.mu.Lock()
	deliver := h == op.requester && !s.draining && l.batch.CanGrow()
	if deliver {
		used = min(op.reserved, len(op.res.Packets))
		l.batch.Grow(op.res.Packets, len(op.res.Packets)-used)
	} else {
		l.batch.GrowUnwanted(op.res.Packets)
		l.advance(cb)
	}
	l.growth, l.laneHasMore = growthIdle, op.res.More
	l.mu.Unlock()
	s.grantsInFlight--
	op.countUntaken()
	s.reserved -= op.reserved
	s.credit.Release(op.reserved - used)
	s.refundAsk(op.requester, op.reserved-used)
	if deliver {
		l.requester = h
		s.queue.Push(l)
		s.offerGrowth(l)
	}
	s.mu.Unlock()
	if deliver {
		h.signal()
	}
}
