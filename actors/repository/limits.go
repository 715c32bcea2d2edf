package repository

import (
	"cmp"
	"fmt"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// A group's limits on rate, budget and packets in flight apply to all partitions together, but an entry changes
// only one partition. So each partition borrows a share of the limit from the group's home partition (loan.go). It
// counts its own grants in a sliding window, and keeps the sum within its share. The home never lends more than
// the limit in total, and a partition returns only unused amounts. So the limit holds even if leaders fail, and
// the partitions never compare their clocks (ADR 0041).

// openAccount starts counting the group's use of its limits, beginning with its open leases. Call it before loading a lane.
func (m *Machine) openAccount(g *state.Group) error {
	if g.Account != nil {
		return nil
	}
	if err := m.storeTouched(); err != nil { // the scan must see the leases that this entry has granted
		return err
	}
	prefix := m.state.Keys.GroupPrefix(record.TableLease, g.Cfg.ID)
	leases, err := m.state.ListKeys(prefix, storage.PrefixEnd(prefix), math.MaxInt)
	g.Account = &record.Account{Leases: uint64(len(leases))}
	m.endResumedHold(g)
	m.touchGroup(g)
	return err
}

// limitLease caps a grant's number of packets according to the group's limits. The result is at least 1.
func (m *Machine) limitLease(g *state.Group, maxItems int) int {
	a := m.state.Allowance(g, m.state.LogTimeMs)
	if a.OnePerLease {
		return 1
	}
	room := uint64(maxItems)
	for r := range Resource(Resources) { // all limits are rate limits now
		room = min(room, a.Room(r))
	}
	return int(max(room, 1))
}

// chargeLease counts the packets in m.picked against the group's limits and returns OK, or returns why the lane is not granted.
func (m *Machine) chargeLease(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, q *grantRequest) (Code, error) {
	a, tenant, charge := m.state.Allowance(g, m.state.LogTimeMs), g.Cfg.TenantOf(r.ID, l.Tenant), record.Charge{}
	if g.Cfg.Counts(ResourceCost) {
		switch charge.Cost = max(q.cost, 1); {
		case q.costOf == 0:
			return Limited, nil
		case q.costOf != m.picked[0].Seq:
			return NotReady, nil
		case charge.Cost > g.Cfg.MaxCost(tenant):
			return NotReady, m.endTooCostly(g, r, l, priority, charge.Cost, tenant)
		}
	}
	t, limits, err := m.tallyToCharge(g, tenant)
	if _, lacks := a.Lacks(charge.Cost); lacks || err != nil || !t.admitsPacket(&limits, charge.Cost, m.state.LogTimeMs) {
		return Limited, err
	}
	if t.name != "" {
		charge.Tenant = tenant
	}
	if g.Cfg.Counts(ResourcePackets) {
		charge.Packets = uint64(len(m.picked))
	}
	if a.Limit[ResourceTrials] != 0 {
		charge.HoldEpoch = a.Loan.Hold.Epoch
		g.Account.Trials++
	}
	g.Account.Leases++
	t.Leases++
	t.Follow(&limits)
	m.touchGroup(g)
	if charge != (record.Charge{}) {
		m.chargeNow(g, &t, l, charge)
	}
	m.storeTally(&t)
	return OK, nil
}

// metersOf returns the meters that count a lease: those of the given windows of the group, and those of its tenant. The result is valid until the next call.
func (m *Machine) metersOf(g *state.Group, t *tally, windows record.WindowSet) record.Meters {
	m.meters = g.Account.AppendMeters(append(m.meters[:0], t.Meters...), &g.Cfg, windows)
	return m.meters
}

func (m *Machine) chargeNow(g *state.Group, t *tally, l *state.Lane, charge record.Charge) {
	charge.AtMs, charge.Windows = m.state.LogTimeMs, g.Cfg.WindowSet()
	meters := m.metersOf(g, t, charge.Windows)
	meters.Charge(ResourcePackets, charge.AtMs, charge.Packets)
	meters.Charge(ResourceCost, charge.AtMs, charge.Cost)
	l.Charge, l.Dirty = &charge, true
}

// endTooCostly turns a lane's head into a dead letter, because its cost exceeds a whole budget.
func (m *Machine) endTooCostly(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, cost uint64, tenant string) error {
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil {
		return err
	}
	attempts, budget, whose := l.Heads[priority].ForPacket(head.Info.Seq), g.Cfg.MaxCost(tenant), "the shared limit's"
	if own := g.Cfg.OwnLimits(); own.Smallest(ResourceCost) == budget {
		whose = "the group's"
	} else if tenants := g.Cfg.LimitsOf(tenant); tenants.Smallest(ResourceCost) == budget {
		whose = "its tenant's"
	}
	attempts.Failures = attempts.Failures.Add(Failure{
		AtMs: m.state.LogTimeMs, Error: fmt.Sprintf("the packet costs %d, more than %s whole budget of %d: raise the budget and redrive it, or send it in parts", cost, whose, budget),
	})
	if err := m.addDeadLetter(g, r, priority, &head, ReasonBudget, &attempts); err != nil {
		return err
	}
	blocks := g.Cfg.Blocks(r.ID, ReasonBudget) && !m.state.MayStopNewer(g, l, &head)
	if !blocks && !m.state.Replays(legacy.OverBudgetBlocks) { // nor does it park the lane
		return m.advanceCursor(g, r, l, priority, head.Info.Seq)
	}
	l.LeasePriority = priority // the priority that the order policy acts on
	return m.applyOrderPolicy(g, r, l, head.Info.Seq, ReasonBudget)
}

// dischargeLease updates the group's use of its limits when a lease ends. The lease no longer counts as in flight, unstarted packets are
// refunded, and the reported cost replaces the estimate. The hold that a settlement asks for starts here too.
func (m *Machine) dischargeLease(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) (err error) {
	a, charge, failedAfterMs := g.Account, l.Charge, int64(0)
	inOutage := charge != nil && isOutageTrial(charge, &a.Loan.Hold)
	a.Leases -= min(a.Leases, 1)
	l.Charge = nil
	m.touchGroup(g)
	if charge != nil && charge.HoldEpoch != 0 && charge.HoldEpoch == a.Loan.Hold.Epoch {
		a.Trials -= min(a.Trials, 1)
		if s.Kind == SettleDone || s.Kind == SettleDead {
			a.Loan.Hold.Answers++
		} else if h := &a.Loan.Hold; inOutage && !m.state.Replays(legacy.NoLateTrials) {
			failedAfterMs = h.UntilMs - int64(h.Epoch)
		}
	}
	if charge != nil {
		err = m.correctCharge(g, charge, s)
	}
	if s.HoldGroup {
		for _, member := range m.heldWith(g, inOutage) {
			m.startHold(member, holdLength(g, s.RetryAfterMs, failedAfterMs))
		}
	}
	if err != nil || !m.hasTenantHolds(g) {
		return err
	}
	return m.updateTenantHold(g, r, l, charge, s)
}

func (m *Machine) correctCharge(g *state.Group, charge *record.Charge, s *Settle) error {
	t, err := m.tenantTally(g, charge.Tenant)
	if err != nil {
		return err
	}
	// The tenant does not pay for an uncharged retry, so that an outage does not use up its quota.
	free := s.Uncharged && !m.state.Replays(legacy.TenantPaysRetries)
	paysPackets, paysCost, reported := &t, &t, s.Cost
	if free {
		t.Meters.Refund(ResourcePackets, charge.AtMs, charge.Packets)
		paysPackets = &tally{}
	}
	switch {
	case free && g.Cfg.HasTenantBudget() && !m.state.Replays(legacy.UnequalCosts):
		// A tenant's budget must cap what it takes from the group's. So both pay the reported cost, and neither pays the estimate.
		reported = cmp.Or(reported, new(uint32))
	case free:
		t.Meters.Refund(ResourceCost, charge.AtMs, charge.Cost)
		paysCost = &tally{}
	}
	if s.Unstarted != 0 {
		m.metersOf(g, paysPackets, charge.Windows).Refund(ResourcePackets, charge.AtMs, min(uint64(s.Unstarted), charge.Packets))
		if reported == nil { // refund the whole cost, because a lease with a cost has only one packet
			m.metersOf(g, paysCost, charge.Windows).Refund(ResourceCost, charge.AtMs, charge.Cost)
		}
	}
	if charge.Cost != 0 && reported != nil {
		cost := uint64(*reported)
		m.metersOf(g, paysCost, charge.Windows).Refund(ResourceCost, charge.AtMs, charge.Cost-min(cost, charge.Cost))
		m.metersOf(g, paysCost, g.Cfg.WindowSet()).Charge(ResourceCost, m.state.LogTimeMs, cost-min(cost, charge.Cost))
	}
	t.Leases -= min(t.Leases, 1)
	m.storeTally(&t)
	return nil
}

// AddRecharge adds a command that makes an open lease count against the group's rate and budget from the current log time. Use it when a
// lease is delivered again, because the work may start only then.
func (e *EntryBuilder) AddRecharge(g GroupID, repo []byte, token Token) {
	e.add(cmdRecharge, record.AppendBytes(record.AppendUvarints(nil, uint64(g), uint64(token)), repo))
}

func (m *Machine) applyRecharge(body []byte) error {
	d := decode.New(body)
	g, token, name := m.state.Group(GroupID(d.Uvarint())), Token(d.Uvarint()), d.Bytes()
	if d.Err() != nil {
		return fmt.Errorf("decode recharge: %w", d.Err())
	}
	r, l, err := m.loadLeasedLane(g, name, token)
	if l == nil || l.Charge == nil {
		return err
	}
	charge := *l.Charge
	t, err := m.tenantTally(g, charge.Tenant)
	if err != nil {
		return err
	}
	meters := m.metersOf(g, &t, charge.Windows)
	meters.Refund(ResourcePackets, charge.AtMs, charge.Packets)
	meters.Refund(ResourceCost, charge.AtMs, charge.Cost)
	m.chargeNow(g, &t, l, charge)
	m.storeTally(&t)
	m.touchGroup(g)
	m.touchLane(g, r, l)
	return nil
}

// loadLeasedLane returns the lane if its open lease has the given token, and nil otherwise. g may be nil.
func (m *Machine) loadLeasedLane(g *state.Group, name []byte, token Token) (*state.Repo, *state.Lane, error) {
	if g == nil || token == 0 || !g.TakesRepo(string(name)) {
		return nil, nil, nil
	}
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil || l.Token != token {
		return nil, nil, err
	}
	return r, l, nil
}
