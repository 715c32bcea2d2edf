package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A "grant ahead" (Grant.Grows) adds packets to a lane's open lease, so that they are sent while the worker still
// handles the earlier packets (ADR 0051). The token and the worker stay the same, so the lane still has one lease.
// If the lease has ended meanwhile, the command is an ordinary grant. In both
// cases the group's MaxBatch does not apply if mayGrow returns true.

// mayGrow reports whether packets may be added to the lane's open lease. Some features need a new lease for each batch: priorities take
// turns between leases, limits are checked per lease, and only a packet without a lease can be superseded.
func (m *Machine) mayGrow(g *state.Group, r *state.Repo, l *state.Lane) bool {
	if _, mixed := l.PriorityOrder(r, false); mixed || g.Cfg.NewestBy != "" || len(g.MarksFor(r, l)) > 0 {
		return false
	}
	if !m.state.MayBeLimited(g) {
		return true
	}
	a := m.state.Allowance(g, m.state.LogTimeMs)
	return !a.Applies()
}

// growLease adds the lane's next packets to its open lease. If it adds none, the result's code is Leased. No attempt is counted for the
// added packets, because attempts are counted only for a lease's first packet. The result has no Expired: the leader keeps that of the
// lease's first grant.
func (m *Machine) growLease(g *state.Group, r *state.Repo, l *state.Lane, q *grantRequest) (GrantResult, error) {
	priority, refused := l.LeasePriority, GrantResult{Code: Leased}
	// The lease must end at q.after. Otherwise the leader does not know all packets of the lease, and would skip some.
	if l.Token != q.grows || l.LeaseLast != q.after || l.Heads[priority].NotBeforeMs != 0 || !m.mayGrow(g, r, l) {
		return refused, nil
	}
	// Picking stops at an expired or delayed packet, which the next ordinary grant handles.
	_, _, err := m.pickAfter(g, r, l, priority, l.LeaseLast, q.maxAhead, q.maxBytes)
	if err == nil && l.Valued > 0 && !m.state.Replays(legacy.BlindGrowth) { // successors may remain from an earlier NewestBy
		_, err = m.pickNewest(g, r, l, priority)
	}
	if err != nil || len(m.picked) == 0 {
		return refused, err
	}
	l.LeaseLast, l.Dirty = m.picked[len(m.picked)-1].Seq, true
	m.touchLane(g, r, l)
	res := GrantResult{
		Code: OK, Token: l.Token, Priority: priority, Attempt: 1, Packets: m.keepPicked(),
		More: r.Priorities[priority].Last > l.LeaseLast || l.Redriven[priority] > 0,
	}
	if l.OutputThrough == 0 {
		return res, nil
	}
	return res, m.renewLeasedOutputs(g, r, l)
}
