package repository

// A grant ahead (Grant.Grows) adds packets to a lane's open lease, so that they are sent while the worker still
// handles the earlier packets (ADR 0051). The token and the worker stay the same, so the lane still has one lease,
// whose packets are settled in order. If the lease has ended meanwhile, the command is an ordinary grant. In both
// cases the group's MaxBatch does not apply if mayGrow returns true.

// AllowsGrowth reports whether the feature level allows [Grant.Grows].
func (m *View) AllowsGrowth() bool { return m.cfg.FeatureLevel >= LevelPacked }

// mayGrow reports whether the lane's lease may grow. Some features need a separate lease for each batch: priorities
// alternate between leases, limits are charged per lease, and only a packet without a lease can be superseded.
func (m *View) mayGrow(g *group, r *repo, l *lane) bool {
	if _, mixed := l.priorityOrder(r, false); mixed || g.Cfg.NewestBy != "" || len(g.marksFor(r.id)) > 0 {
		return false
	}
	if !m.mayBeLimited(g) {
		return true
	}
	a := g.allowance(m.logTimeMs)
	return a.Limit == Amount{} && !a.Held
}

// growLease adds the lane's next packets to its lease, and returns Leased if it adds none. No attempt is
// counted for the added packets, because a grant counts an attempt only for the first packet of a lease.
func (m *Machine) growLease(g *group, r *repo, l *lane, q *grantRequest) (GrantResult, error) {
	priority, refused := l.LeasePriority, GrantResult{Code: Leased}
	// The lease must end at q.after. Otherwise the leader does not know all packets of the lease, and would skip some.
	if l.Token != q.grows || l.LeaseLast != q.after || l.Heads[priority].NotBeforeMs != 0 || !m.mayGrow(g, r, l) {
		return refused, nil
	}
	// Picking stops at an expired or delayed packet, which the next ordinary grant handles.
	if _, _, err := m.pickAfter(g, r, l, priority, l.LeaseLast, q.maxAhead, q.maxBytes); err != nil || len(m.picked) == 0 {
		return refused, err
	}
	l.LeaseLast, l.dirty = m.picked[len(m.picked)-1].Seq, true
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
