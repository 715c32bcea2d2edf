package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// isLimited reports whether a limit or a hold of the group may restrict grants in this partition.
func (w *readyWindow) isLimited() bool {
	b := w.borrower.Load()
	return w.g.cfg.Load().HasLimits() || b != nil && b.inForce.Load()
}

// grantLimited adds a grant of up to n packets within the group's limits, and returns their number. later is as in fair.Grant.Admit.
func (s *session) grantLimited(cb *commandBatch, grant *fair.Grant, requester *Connection, n, later int, leaseMs uint32, inTurn bool) (admitted int) {
	w := windowOf(grant.Window)
	if w.borrower.Load() == nil {
		w.leader.borrowerFor(s.g.id)
	}
	_ = w.leader.withState(s.g.id, "", func(st *fair.State, now fair.Time) { // the lane's next preview gets the same error
		admitted = grant.Admit(st, n, later, now)
	})
	if admitted == 0 { // the caller ends the pick, and thereby carries out the effects
		return 0
	}
	s.addGrant(cb, grant.Pick, requester, grantSize{admitted, admitted}, leaseMs, inTurn)
	op := cb.grants[len(cb.grants)-1]
	if op.grant = *grant; grant.Head.Cost > 0 {
		op.cmd.Cost, op.cmd.CostOf = grant.Head.Cost, grant.Head.Seq
	}
	return admitted
}

// continueLimited grants a session up to n more packets of its lane, within the group's limits. Credit for n packets must be reserved.
func (s *session) continueLimited(cb *commandBatch, p fair.Pick, requester *Connection, n int, leaseMs uint32, inTurn bool) {
	admitted := s.grantLimited(cb, &fair.Grant{Pick: p}, requester, n, 0, leaseMs, inTurn)
	if admitted == 0 {
		s.g.schedule(p.Drop)
	}
	if admitted < n {
		s.unreserve(requester, n-admitted)
		s.refundTokens(n - admitted)
		s.wake()
	}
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
