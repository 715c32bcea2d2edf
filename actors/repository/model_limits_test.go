package repository

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/testkit"
)

// This file extends model_newest_test.go with limits, holds, output and next packets. Lending is not modelled: the
// partition borrows more than any limit. TestLoansNeverExceedTheLimits tests the lending.

// modelAccount records a group's use of its limits.
type modelAccount struct {
	funded, trialsFunded bool
	windows              map[modelLimit]*modelWindow
	hold                 Hold
}

// modelLimit identifies one limit of a group.
type modelLimit struct {
	scope  string // modelOwn, modelFurther, modelShared or modelTenant
	kind   Resource
	period Period
}

const modelOwn, modelFurther, modelShared, modelTenant = "its own limit", "a further window", "a shared limit", "a tenant's limit"

// modelLimits returns the limits that are set. All repositories of the model belong to the tenant "acme".
func modelLimits(c *GroupConfig) map[modelLimit]uint64 {
	all := map[modelLimit]uint64{}
	add := func(scope string, s *LimitSet) {
		for r, x := range s {
			if x.Most != 0 {
				all[modelLimit{scope, Resource(r).Kind(), x.Period}] = x.Most
			}
		}
	}
	add(modelOwn, &LimitSet{{Most: c.RateLimit, Period: minute}, {Most: c.Budget, Period: minute}, {Most: c.MaxInFlight}})
	add(modelFurther, cmp.Or(c.Further, &LimitSet{}))
	add(modelShared, &cmp.Or(c.Shared, &SharedLimit{}).Limits)
	add(modelTenant, new(c.LimitsOf("acme")))
	return all
}

// followLimits forgets the loan and the windows that end with the new settings.
func (g *modelGroup) followLimits(c *GroupConfig) {
	moves, kept := c.Joins != g.cfg.Joins, modelLimits(c)
	g.funded, g.trialsFunded = g.funded && !moves, g.trialsFunded && !moves
	maps.DeleteFunc(g.windows, func(x modelLimit, _ *modelWindow) bool {
		return x.scope == modelShared && moves || kept[x] == 0 && (x.scope == modelShared || x.scope == modelFurther)
	})
}

func (g *modelGroup) window(x modelLimit) *modelWindow {
	if g.windows == nil {
		g.windows = map[modelLimit]*modelWindow{}
	}
	if g.windows[x] == nil {
		g.windows[x] = &modelWindow{}
	}
	return g.windows[x]
}

// add charges n to all windows of a kind. Those of the group's first limits count even while these are not set.
func (g *modelGroup) add(kind Resource, tenant bool, at int64, n uint64) *modelCharge {
	x, all := &modelCharge{at: at, n: n}, modelLimits(&g.cfg)
	all[modelLimit{modelOwn, kind, minute}] = 1
	maps.DeleteFunc(all, func(limit modelLimit, _ uint64) bool { return limit.scope == modelTenant })
	if tenant { // the lease's tenant counts it even if its limits were removed meanwhile
		all[modelLimit{modelTenant, ResourcePackets, minute}], all[modelLimit{modelTenant, ResourceCost, hour}] = 1, 1
	}
	for limit := range all {
		if w := g.window(limit); limit.kind == kind && n > 0 {
			*w = append(*w, x)
		}
	}
	return x
}

type modelCharge struct {
	at            int64
	n             uint64
	freeForTenant bool
}

type modelWindow []*modelCharge

// sum adds up the unexpired charges. All charges in a time step expire together, slightly more than a period after the step's last charge.
func (w *modelWindow) sum(limit modelLimit, now int64) (n uint64) {
	period := int64(limit.period)
	step, kept := period/64, period+min(period/32, 2*second)
	for _, x := range *w {
		if x.freeForTenant && limit.scope == modelTenant {
			continue
		}
		if slices.ContainsFunc(*w, func(y *modelCharge) bool { return y.at/step == x.at/step && y.at+kept > now }) {
			n += x.n
		}
	}
	return n
}

// modelCharges holds one lease's charges to the group's limits.
type modelCharges struct {
	packets, cost *modelCharge
	trialOf       uint64 // the hold's epoch, if the lease is a trial
	tenant        bool   // the tenant had limits at the grant
}

// modelCost is the packet cost in a grant command.
type modelCost struct {
	cost uint32
	of   Seq
}

func (g *modelGroup) onePerLease() bool { return len(modelLimits(&g.cfg)) > 0 || g.hold.Trials() > 0 }

func (m *referenceModel) fund(id GroupID) modelCommand {
	g := m.groups[id]
	loan := Loan{Lent: amountOf(99, 99), Hold: Hold{Epoch: g.hold.Epoch, Resumes: g.cfg.Resumes}, Joins: g.cfg.Joins}
	return modelCommand{borrowOf(Borrow{id, loan, KeepAll}), func(*Results) {
		if g := m.groups[id]; loan.Joins == g.cfg.Joins {
			g.funded, g.trialsFunded = true, g.trialsFunded || loan.Hold.Epoch == g.hold.Epoch && loan.Hold.Resumes == g.cfg.Resumes
		}
	}}
}

// charge checks a packet's grant against the group's limits, and returns the expected result code.
func (m *referenceModel) charge(r *modelRepo, l *modelLane, p *modelPacket, x modelCost) Code {
	g, limits, tenant, tooCostly := l.group, modelLimits(&l.group.cfg), false, false
	var need Amount
	for limit, most := range limits {
		need[limit.kind], tenant = limit.kind.Need(uint64(x.cost)), tenant || limit.scope == modelTenant
		tooCostly = tooCostly || need[limit.kind] > most
	}
	switch {
	case need[ResourceCost] == 0:
	case x.of == 0:
		return Limited
	case x.of != p.seq:
		return NotReady
	case tooCostly:
		m.endTooCostly(r, l, p)
		return NotReady
	}
	var leases, tenantLeases, trials uint64
	for _, r := range m.repos {
		if other := r.lanes[g.cfg.ID]; other.lease != 0 {
			if leases++; other.charges.trialOf == g.hold.Epoch {
				trials++
			}
			if other.charges.tenant {
				tenantLeases++
			}
		}
	}
	allowed := g.hold.Trials() + uint64(max(m.now-g.hold.UntilMs, 0)/(15*second))
	limited := m.now < g.hold.UntilMs || g.hold.Trials() != 0 && (!g.trialsFunded || trials >= allowed)
	for limit, most := range limits {
		used := leases
		if limit.kind != ResourceSlots {
			used = g.window(limit).sum(limit, m.now)
		} else if limit.scope == modelTenant {
			used = tenantLeases
		}
		if used+need[limit.kind] > most {
			m.sel.seen["limited by "+limit.scope]++
		}
		limited = limited || used+need[limit.kind] > most || !g.funded && limit.scope != modelTenant
	}
	if limited {
		m.sel.seen["limited"]++
		return Limited
	}
	l.charges = modelCharges{
		g.add(ResourcePackets, tenant, m.now, need[ResourcePackets]), g.add(ResourceCost, tenant, m.now, need[ResourceCost]), g.hold.Epoch * min(g.hold.Trials(), 1), tenant,
	}
	return OK
}

func (m *referenceModel) endTooCostly(r *modelRepo, l *modelLane, p *modelPacket) {
	m.sel.seen["too costly"]++
	h := l.heads[p.priority]
	if h.seq != p.seq {
		h = modelHead{}
	}
	policy := l.group.cfg.OrderPolicy
	blocks := l.group.cfg.Stateful || policy == OrderBlockUnlessRejected && (p.only == 0 || l.group.cfg.NewestBy == "")
	if !blocks {
		policy = OrderSkip
	}
	m.applyOrderPolicy(r, l, p, ReasonBudget, policy)
	l.dead[p.seq] = modelDead{reason: ReasonBudget, at: m.now, attempts: h.attempts, failures: min(h.failures+1, 10)}
}

// discharge updates the group's charges and hold after a settlement has ended the lane's lease.
func (m *referenceModel) discharge(l *modelLane, s *Settle) {
	g, c, reported := l.group, l.charges, s.Cost
	ownTrial := c.trialOf != 0 && g.hold.Answers == 0 && c.packets.at < g.hold.UntilMs+minute
	if c.trialOf != 0 && c.trialOf == g.hold.Epoch && (s.Kind == SettleDone || s.Kind == SettleDead) {
		g.hold.Answers++
	}
	if s.Uncharged && g.cfg.HasTenantBudget() {
		c.packets.freeForTenant, reported = true, cmp.Or(reported, new(uint32))
	} else if s.Uncharged && c.tenant {
		c.packets.freeForTenant, c.cost.freeForTenant, c.tenant = true, true, false
	}
	if s.Unstarted > 0 {
		if c.packets.n = 0; s.Cost == nil {
			c.cost.n = 0
		}
	}
	if reported != nil && c.cost.n > 0 {
		cost := uint64(*reported)
		g.add(ResourceCost, c.tenant, m.now, cost-min(cost, c.cost.n))
		c.cost.n = min(cost, c.cost.n)
	}
	until := m.now + int64(cmp.Or(s.RetryAfterMs, g.cfg.BackoffBaseMs))
	for _, x := range m.groups {
		if s.HoldGroup && (x == g || x.cfg.Pool() == g.cfg.Pool() && !ownTrial) {
			x.hold, x.trialsFunded = Hold{Epoch: max(x.hold.Epoch+1, uint64(m.now)), UntilMs: max(x.hold.UntilMs, until)}, false
			m.sel.seen[map[bool]string{true: "held", false: "held by another group"}[x == g]]++
		}
	}
}

func (m *referenceModel) recharge(r *modelRepo, g GroupID, token Token) modelCommand {
	return modelCommand{func(e *EntryBuilder) { e.AddRecharge(g, []byte(r.name), token) }, func(*Results) {
		if l := r.lanes[g]; l.lease == token {
			old := l.charges
			l.charges.packets, l.charges.cost = l.group.add(ResourcePackets, old.tenant, m.now, old.packets.n), l.group.add(ResourceCost, old.tenant, m.now, old.cost.n)
			old.packets.n, old.cost.n = 0, 0
		}
	}}
}

// addCostlySettlement sometimes adds a cost, a hold or next packets.
func (m *referenceModel) addCostlySettlement(r *modelRepo, s *Settle) {
	if m.rng.IntN(3) == 0 {
		s.Cost = new(uint32(m.rng.IntN(12)))
	}
	if s.Kind != SettleDone {
		s.Unstarted = uint32(m.index() % 3)
	}
	s.Paid = s.Kind == SettleRetry && m.index()%2 == 0
	s.HoldGroup = s.Uncharged && m.rng.IntN(3) == 0
	if g := m.groups[s.Group]; g != nil && g.cfg.Shared != nil && s.Kind == SettleRetry {
		s.HoldGroup, s.Uncharged = true, true
	}
	for i := range s.Results {
		if m.rng.IntN(2) == 0 {
			p := m.packet(r)
			p.Producer, s.Results[i].Next = nil, make([]PublishPacket, 1)
			s.Results[i].Next[0] = *p
		}
	}
}

// afterSettlement models the effects of a valid settlement on limits, superseding and next packets.
func (m *referenceModel) afterSettlement(r *modelRepo, s *Settle, held []*modelPacket, ended bool) {
	if ended {
		m.discharge(r.lanes[s.Group], s)
		m.supersedeOutdated(r)
	}
	for _, x := range s.Results {
		if first := len(r.packets); len(x.Next) > 0 && (x.Seq <= s.Through || slices.Contains(s.Ahead, x.Seq)) && slices.Contains(held, r.packets[x.Seq-1]) {
			m.expectPublish(r, &x.Next[0], false)
			m.compareFrom(r, first)
			m.sel.seen["next"]++
		}
	}
}

// modelOutput is the output of a packet's latest attempt.
type modelOutput struct {
	run    Token
	data   string
	ttl    int64 // a lower bound on the output's time to live
	until  int64
	lapsed bool // housekeeping may have deleted the output
}

func (m *referenceModel) writeOutput(r *modelRepo, g GroupID, token Token, p *modelPacket) modelCommand {
	first, data, offset := cmp.Or(p.first, p.seq), strings.Repeat(string(rune('a'+m.rng.IntN(26))), m.anyOf(1, 5, 3000)), 0
	if o := r.lanes[g].outputs[first]; o != nil {
		offset = max(len(o.data)+m.anyOf(0, 0, 0, -2, 1), 0)
	}
	build := outputOf(OutputWrite{Group: g, Repo: []byte(r.name), Token: token, Seq: p.seq, Offset: uint64(offset), Data: []byte(data)})
	return modelCommand{build, func(res *Results) {
		l, want := r.lanes[g], OutputOutcome{Code: Stale}
		o := cmp.Or(l.outputs[first], &modelOutput{run: token, ttl: day})
		if l.lease == token && l.holds(p) {
			if want.Code = Gap; offset <= len(o.data) {
				o.data += data[min(len(o.data)-offset, len(data)):]
				o.ttl = min(o.ttl, int64(cmp.Or(l.group.cfg.ResultTTLMs, hour)))
				want.Code, l.outputs[first], o.until, o.lapsed = OK, o, m.now+o.ttl, false
				m.sel.seen["output"]++
			}
			want.Size = uint64(len(o.data))
		}
		if res.Outputs[0] != want {
			m.t.Fatalf("entry %d writes at %d of %q/%d: got %+v, want %+v", m.index(), offset, r.name, p.seq, res.Outputs[0], want)
		}
		res.Outputs = res.Outputs[1:]
	}}
}

// restartOutputs empties the outputs of the packets in a new lease.
func (l *modelLane) restartOutputs() {
	for _, p := range l.held {
		if o := l.outputs[cmp.Or(p.first, p.seq)]; o != nil && o.run != l.lease {
			o.run, o.data = l.lease, ""
		}
	}
}

func (m *referenceModel) checkOutputs() {
	for _, r := range m.repos {
		for g, l := range r.lanes {
			for seq, o := range l.outputs {
				got := testkit.Must(m.replicas[m.index()%2].m.Output(g, []byte(r.name), seq, 0, 0, MaxOutputBytes, m.now))
				if o.lapsed = o.lapsed || o.until <= m.now; (got.Run != o.run || string(got.Data) != o.data) && (got.Run != 0 || !o.lapsed) {
					m.t.Fatalf("entry %d: the output of %q/%d in group %d is %+v, want %+v", m.index(), r.name, seq, g, got, o)
				}
			}
		}
	}
}
