package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// isLimited reports whether a limit or a hold of the group may restrict grants in this partition.
func (w *readyWindow) isLimited() bool {
	b := w.borrower.Load()
	return w.g.cfg.Load().HasLimits() || b != nil && b.inForce.Load()
}

// admission is the part of a group's limits that is reserved for one grant. It is zero if no limit applies.
type admission struct {
	borrower *borrower
	charge   repository.Amount
	head     laneHead
	tenant   string // set only if the lane's tenant has a limit, or is held or paused
}

// laneHead is the packet that a lane's next grant starts with.
type laneHead struct {
	seq        repository.Seq // 0 if the lane has no packet to grant
	cost       uint32         // 0 if the group has no budget
	overBudget bool           // true if the packet exceeds the budget; it becomes a dead letter and needs no share
	tenant     string         // empty if the group has no tenants
	stopped    bool           // true if the tenant is paused or held; the tenant gate parks the lane, so it needs no share either
}

// charge returns the cost for which the packet needs room in its tenant's budget.
func (h *laneHead) charge() uint64 {
	if h.overBudget {
		return 1
	}
	return uint64(max(h.cost, 1))
}

// readHead returns the lane's next packet, and may read from the disk. An unreadable packet gets a cost of 1, so that
// it is granted and then settled like any other unreadable packet.
func (pl *partitionLeader) readHead(id repository.GroupID, repo string, inTurn bool) (head laneHead, err error) {
	var ref repository.Ref
	var budget uint64
	err = pl.partition.View(func(m *repository.View) error {
		c, _ := m.GroupByID(id)
		info, err := m.Lane(id, nocopy.Bytes(repo))
		if err != nil {
			return err
		}
		head.tenant = c.TenantOf(repo, info.Tenant)
		restraint, err := m.TenantRestraint(id, head.tenant)
		if err != nil {
			return err
		}
		if head.stopped = restraint.Stops(pl.service.cfg.NowMs()); c.Counts(repository.ResourceCost) {
			budget = c.MaxCost(head.tenant)
		}
		next, err := m.NextToGrant(id, nocopy.Bytes(repo), inTurn, pl.service.cfg.NowMs())
		head.seq, ref = next.Seq, next.Ref
		return err
	})
	if err != nil || head.seq == 0 || budget == 0 {
		return head, err
	}
	head.cost = 1
	if raw, unreadable := pl.readFields(ref); unreadable == nil {
		head.cost = wire.CostOf(raw)
	}
	head.overBudget = uint64(head.cost) > budget
	return head, nil
}

// limitedTenant returns the tenant of a lane, or "" if that tenant has no limit. named is the lane's LaneInfo.Tenant.
func limitedTenant(c *repository.GroupConfig, repo, named string) string {
	if len(c.TenantLimits) == 0 {
		return ""
	}
	if tenant := c.TenantOf(repo, named); c.LimitsOf(tenant) != (repository.LimitSet{}) {
		return tenant
	}
	return ""
}

// releaseLimits ends a grant's reservations, once the grant has been applied or has failed.
func (op *grantOp) releaseLimits() {
	if op.admission.release(); op.claim != nil {
		op.w.g.gate.release(op.claim)
	}
}

// admit reserves a part of the group's limits for a grant of l, and returns how many packets may be granted. If it returns 0, the caller
// must put back l and the lanes that were picked after l. The parameter `later` is the number of those lanes.
func (pl *partitionLeader) admit(w *readyWindow, l *lease.ReadyLane, preview *lanePreview, want, later int) (n int, x admission, err error) {
	inTurn := preview.mixedPriorities
	if w.g.cfg.Load().Counts(repository.ResourceCost) || preview.restrained != "" {
		if x.head, err = pl.readHead(w.g.id, l.Repo, inTurn); err != nil || x.head.overBudget || x.head.stopped {
			return 1, x, err
		}
	}
	claim := lease.Claim{Repo: l.Repo, Priority: l.Priority, Cost: max(x.head.cost, 1), Packets: want, Lanes: later + int(w.readyCount()), InTurn: inTurn}
	if w.fairness.FairBy != "" {
		claim.Tenant = l.Tenant
	}
	if n, err = x.reserve(pl, w, claim, true); err == nil && n == 0 {
		w.g.keepTurn(l.Priority)
		x.borrower.updateWindow()
		x.borrower.wake()
	}
	return n, x, err
}

// reserve returns how many of the requested packets fit into the group's limits. mayWait is false if a session wants to continue a lane
// that it already holds. If the group allows only one packet per lease, such a session gets 0 packets, so that other lanes go next.
func (x *admission) reserve(pl *partitionLeader, w *readyWindow, c lease.Claim, mayWait bool) (n int, err error) {
	b, d := w.borrower.Load(), pl.service
	if b == nil {
		if b = pl.borrowerFor(w.g.id); b == nil {
			return c.Packets, nil // reserve nothing: the term has ended, so the grant will be refused
		}
	}
	err = pl.partition.View(func(m *repository.View) error {
		a, inForce := m.Allowance(w.g.id, d.cfg.NowMs())
		w.g.limiter.setExact(a.Limit[repository.ResourcePackets] > 0 || w.g.cfg.Load().Further != nil)
		switch {
		case !inForce:
			n = c.Packets
		case mayWait || !a.OnePerLease:
			b.mu.Lock()
			defer b.mu.Unlock()
			x.borrower = b
			pl.hasCharged.Store(true)
			if n, x.charge = b.core.Reserve(&a, c, d.mono()); n == 0 && mayWait && b.core.Wait(c) {
				b.waitSince = d.mono()
			}
		}
		return nil
	})
	return n, err
}

// continueLimited grants a session up to n more packets of its lane, within the group's limits. Credit for n packets must be reserved.
func (s *session) continueLimited(cb *commandBatch, p *pickedLane, requester *Connection, n int, leaseMs uint32, inTurn bool) {
	var x admission
	admitted, _ := x.reserve(p.leader, p.w, lease.Claim{Repo: p.lane.Repo, Cost: 1, Packets: n}, false) // the lane's next grant handles any error
	if admitted > 0 {
		s.addAdmittedGrant(cb, p, requester, admitted, leaseMs, inTurn, &x)
	} else {
		p.leader.finishLane(p.w, p.lane, dropLane, 0) // the settlement makes the lane ready again
	}
	if admitted < n {
		s.unreserve(requester, n-admitted)
		s.refundTokens(n - admitted)
		s.wake()
	}
}

// release ends the reservation, once the grant has been applied or has failed.
func (x *admission) release() {
	if b := x.borrower; b != nil {
		b.mu.Lock()
		b.core.Release(x.charge)
		b.mu.Unlock()
		b.wake()
	}
}

// addAdmittedGrant adds a grant to cb, together with its reservation in the group's limits.
func (s *session) addAdmittedGrant(cb *commandBatch, p *pickedLane, requester *Connection, n int, leaseMs uint32, inTurn bool, x *admission) {
	s.addGrant(cb, p, requester, grantSize{n, n}, leaseMs, inTurn)
	op := cb.grants[len(cb.grants)-1]
	if op.admission = *x; x.head.cost > 0 {
		op.cmd.Cost, op.cmd.CostOf = x.head.cost, x.head.seq
	}
	if !x.head.overBudget {
		op.tenant = x.tenant
	}
}

// takeServedLane takes the lane that has waited for the group's limits and may now be granted, so that no other lane overtakes it. The
// caller holds the leader's lock.
func (w *readyWindow) takeServedLane(r repository.Priority) (l *lease.ReadyLane, ok bool) {
	b := w.borrower.Load()
	if b == nil {
		return nil, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if repo := b.core.Served(); repo != "" && !w.g.variants.routes(repo) {
		if l, ok = w.Claim(repo, r); ok {
			b.core.MarkPicked()
		}
	}
	return l, ok
}

// servedAmong returns the repository of the lane that has waited for the group's limits and goes first, or "" if it was not picked.
func (b *borrower) servedAmong(picks []pickedLane) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if repo := b.core.Served(); slices.ContainsFunc(picks, func(p pickedLane) bool { return p.lane.Repo == repo }) {
		b.core.MarkPicked()
		return repo
	}
	return ""
}

// endTurn frees any part of the group's limits that is still reserved for a picked lane. A part remains if the lane got no grant.
func (b *borrower) endTurn(repo string) {
	if repo == "" {
		return
	}
	b.mu.Lock()
	b.core.EndPick(repo)
	b.mu.Unlock()
	b.wake()
}

// recharge is called before leases are delivered again. The worker may start their packets only now, so recharge charges them to the
// group's rate and budget at the current time. It returns true if it has proposed a command. The delivery must then wait until that
// command is applied. Otherwise the worker could settle first, and the charges would keep their old time.
func (r *leaseHold) recharge(now time.Duration) bool {
	s, pl := r.s, r.leader
	if c := s.g.cfg.Load(); !c.HasLimits() || !c.Counts(repository.ResourcePackets) && !c.Counts(repository.ResourceCost) {
		return false
	}
	inForce := false
	_ = pl.partition.View(func(m *repository.View) error { // if the state is unreadable, the command would fail too
		_, inForce = m.Allowance(s.g.id, pl.service.cfg.NowMs())
		return nil
	})
	list := slices.DeleteFunc(slices.Clone(r.leases), func(l *openLease) bool { return l.isExpired(now) || l.pending() == 0 })
	if !inForce || len(list) == 0 {
		return false
	}
	s.refs.Add(1)
	pl.partition.Command(func(e *repository.EntryBuilder) {
		for _, l := range list {
			e.AddRecharge(s.g.id, nocopy.Bytes(l.repo), l.token)
		}
	}, func(_ *repository.Results, err error) {
		r.err, r.recharged = err, err == nil
		pl.borrowerFor(s.g.id).wake() // the renewed charges may exceed the partition's share
		s.post(r)
	})
	return true
}

// slotTransit is how long another partition may need to learn that a limit on packets in flight has room again: a few raft commits.
const slotTransit = 250 * time.Millisecond

// PullWait adjusts the waiting time that a pull has requested. If the group limits its packets in flight, the result is
// at least slotTransit, so that a worker can settle a packet and then use the freed slot in its next pull.
func (h *Connection) PullWait(wait time.Duration) time.Duration {
	if c := h.s.g.cfg.Load(); c.HasLimits() && c.Counts(repository.ResourceSlots) {
		return max(wait, slotTransit)
	}
	return wait
}
