package repository

import (
	"fmt"
	"slices"
)

// This file extends the model of model_newest_test.go with Grant.Grows. Such a grant only adds packets to an
// open lease, so settlements, expiry, cancels and seeks need no new rules.

// grantAhead returns a command that adds packets to a lease. Usually the command names the open lease and its last packet correctly.
func (m *referenceModel) grantAhead(r *modelRepo, g GroupID) modelCommand {
	l := r.lanes[g]
	c := Grant{
		Group: g, Repo: []byte(r.name), Session: fmt.Appendf(nil, "w%d", g), InTurn: true,
		MaxPackets: uint32(1 + m.rng.IntN(9)), MaxBytes: uint32(m.anyOf(1<<20, 1<<20, 30)), Grows: max(l.lease, 1), After: l.last,
	}
	switch m.rng.IntN(10) {
	case 0:
		c.Grows++
	case 1:
		c.After--
	}
	return modelCommand{func(e *EntryBuilder) { e.AddGrant(&c) }, func(res *Results) {
		got := &res.Grants[0]
		res.Grants = res.Grants[1:]
		if l.lease != 0 && !l.group.cfg.Paused {
			want, items := m.expectGrowth(r, l, &c)
			m.compareGrant(r, g, got, want, items)
			return
		}
		m.ahead = m.mayGrow(r, l)
		m.checkGrant(r, g, int(c.MaxPackets), int(c.MaxBytes), true, modelCost{cost: 1}, got)
		if m.ahead = false; got.Code == OK {
			l.worker, l.since = Worker{Name: string(c.Session)}, m.now
		}
		if len(got.Packets) > int(l.group.cfg.MaxBatch) {
			m.sel.seen["beyond the batch"]++
		}
	}}
}

// mayGrow reports whether the lane's packets all have one priority, and the group has no NewestBy, limit or hold.
func (m *referenceModel) mayGrow(r *modelRepo, l *modelLane) bool {
	g, priorities := l.group, 0
	for priority := range Priority(Priorities) {
		priorities += min(1, len(r.next(l, priority)))
	}
	return priorities <= 1 && g.cfg.NewestBy == "" && len(g.marksFor(r.name)) == 0 && !g.onePerLease() && m.now >= g.hold.UntilMs
}

// expectGrowth adds the lane's following packets to the lease, unless the lease's first packet has failed before.
func (m *referenceModel) expectGrowth(r *modelRepo, l *modelLane, c *Grant) (want GrantResult, items []*modelPacket) {
	if c.Grows != l.lease || c.After != l.last || l.heads[l.priority].notBefore != 0 || !m.mayGrow(r, l) {
		return GrantResult{Code: Leased}, nil
	}
	size := int(c.MaxBytes)
	for _, p := range r.next(l, l.priority)[len(l.held):] {
		size -= len(p.content)
		if len(items) == int(c.MaxPackets) || l.delayedUntil(p) > m.now || m.ttlPassed(c.Group, p) || size < 0 && len(items) > 0 {
			break
		}
		items = append(items, p)
	}
	if len(items) == 0 {
		return GrantResult{Code: Leased}, nil
	}
	m.sel.seen["grown"]++
	l.held, l.last = slices.Concat(l.held, items), items[len(items)-1].seq
	l.restartOutputs()
	return GrantResult{Code: OK, Token: l.lease, Priority: l.priority, Attempt: 1}, items
}
