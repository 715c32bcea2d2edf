package fair

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Round keeps a node's grants within their tenants' limits, holds and pauses. JudgeClaims has the rule. A Scheduler has one Round at a time.
//
// How a tenant with a limit gets a packet:
//
//  1. Its Grant is submitted, and becomes a claim. The tenant may have been screened before (screen.go).
//  2. BeginRound announces all new claims. The caller calls Read and Ask, and sends the request to the leaders of all partitions,
//     which answer with the tenants' use and claims (answer.go). It passes each answer to Add, and calls GivesUp and EndRound.
//  3. A grant that fits is proposed. Its claim counts until the grant is applied, and the tally has taken over.
//  4. Any other grant fails. Its lane goes back, and the window parks the tenant. One claim stays for that partition,
//     and stands for the tenant's first packet there.
//  5. A later round checks the waiting claim: when it can fit, or when the limits or that packet change. Once it fits, the
//     window shows the tenant's lanes again. The next grant inherits the claim's urgency.
type Round struct {
	// Open lists the partitions that have not answered.
	Open []uint32

	cfg       *repository.GroupConfig
	nowMs     int64
	cases     []roundCase
	probes    []probe
	notice    *peerv1.TurnNotice
	borrowers []*Borrower // they wait for the choice of the group's trial
	tenants   []*roundTenant
	byName    map[string]*roundTenant

	missingSince map[uint32]time.Duration
	gaveUp       bool
}

// roundCase is a claim in a Round.
type roundCase struct {
	*claim
	first     *firstPacket // set if the claim waits for a budget
	restraint repository.Restraint
	result    TenantVerdict
}

// roundTenant is what a Round learns about one tenant. The name "" stands for the whole group.
type roundTenant struct {
	name        string
	cases       []*roundCase
	heldUntilMs int64 // the end of the hold whose trial is due, or 0
	use         repository.Use
	others      []TenantClaim
	holds       uint64 // this field and the next are the highest values of any node; see trial.go
	ranks       [trialRules]uint64
}

const (
	// maxRoundChecks limits the waiting claims of one round, and its probes, so that they do not delay the grants.
	maxRoundChecks = 256
	// surveyPatience is how long tenants with limits wait for a partition without a leader. It covers an election.
	surveyPatience = 5 * time.Second
)

// BeginRound returns the next round. If nothing is due, it returns nil and the time until the next call, or 0 if only an event can cause a round.
func (s *Scheduler) BeginRound(now Time) (r *Round, wait time.Duration) {
	t := &s.gate
	r = &Round{cfg: s.cfg, nowMs: now.Ms, borrowers: s.trials.borrowers, missingSince: t.missingSince}
	for _, c := range t.fresh {
		c.announced, c.judged, r.cases = true, true, append(r.cases, roundCase{claim: c})
	}
	t.fresh, t.changed, t.due, s.trials.borrowers = nil, false, false, nil
	r.addChecks(t, now)
	n := min(len(t.probes), maxRoundChecks)
	r.probes, t.probes = slices.Clone(t.probes[:n]), slices.Delete(t.probes, 0, n)
	for i := range r.probes {
		if p := &r.probes[i]; p.borrower == nil && !p.w.IsParked(p.tenant) {
			p.listLanes()
		}
	}
	r.notice, wait = s.nextNotice(now)
	if len(r.cases)+len(r.probes)+len(r.borrowers) > 0 || r.notice != nil {
		return r, 0
	}
	if next, waits := t.checks.Next(); waits {
		return nil, max(min(next-now.Mono, cmp.Or(wait, next)), 1)
	}
	t.missingSince, t.unanswered = nil, false
	return nil, wait
}

func (r *Round) addChecks(t *gate, now Time) {
	for range maxRoundChecks {
		check, ok := t.checks.Due(now.Mono)
		if !ok {
			return
		}
		c := roundCase{claim: check.Value}
		if !c.isParked() {
			t.remove(c.claim)
			continue
		}
		if c.outdated, c.judged = false, true; c.lacksBudget() {
			c.first = &firstPacket{w: c.w, tenant: c.tenant}
			c.first.listLanes()
		}
		r.cases = append(r.cases, c)
	}
}

// Read reads the round's first packets, holds and pauses. An unreadable restraint counts as none, and Apply decides.
func (r *Round) Read() {
	for i := range r.cases {
		c := &r.cases[i]
		if c.first != nil {
			c.first.read(r.nowMs)
		}
		_ = c.w.replica.View(func(m *repository.View) (err error) {
			c.restraint, err = m.TenantRestraint(r.cfg.ID, c.tenant)
			return err
		})
	}
	for i := range r.probes {
		r.probes[i].read(r.nowMs)
	}
}

// Ask returns the request for the leaders. One layout serves the whole round, so that each range of hashes counts exactly once.
func (s *Scheduler) Ask(r *Round, layout partition.Layout, now Time) *peerv1.TenantUseRequest {
	q := &peerv1.TenantUseRequest{Group: uint32(r.cfg.ID), Notice: r.notice}
	r.byName = map[string]*roundTenant{}
	for id := range layout.Live() {
		r.Open = append(r.Open, uint32(id))
	}
	for i := range r.cases {
		c := &r.cases[i]
		x := r.about(c.tenant)
		if x.cases = append(x.cases, c); len(x.cases) == 1 && c.restraint.Applies(r.nowMs) && !c.restraint.Stops(r.nowMs) {
			x.heldUntilMs = c.restraint.Hold.UntilMs
		}
		if f := c.first; f != nil && (c.cost != f.head.charge() || c.priority != f.priority) { // its claims in other partitions may sleep behind this one
			c.cost, c.priority, q.Changed = f.head.charge(), f.priority, append(q.Changed, []byte(c.tenant))
			s.gate.recheckTenant(c.tenant, now)
		}
	}
	for i := range r.probes {
		r.about(r.probes[i].tenant)
	}
	for _, b := range r.borrowers {
		r.about("").heldUntilMs = max(r.about("").heldUntilMs, b.trialMs)
	}
	for _, x := range r.tenants {
		q.Tenants, q.HeldUntilMs = append(q.Tenants, []byte(x.name)), append(q.HeldUntilMs, x.heldUntilMs)
	}
	return q
}

func (r *Round) about(tenant string) *roundTenant {
	if r.byName[tenant] == nil {
		r.byName[tenant] = &roundTenant{name: tenant}
		r.tenants = append(r.tenants, r.byName[tenant])
	}
	return r.byName[tenant]
}

// Add takes a node's answer, which may be nil. It reports whether that covers any partition.
func (r *Round) Add(answer *peerv1.TenantUseResponse) bool {
	if len(answer.GetPartitions()) == 0 || len(answer.GetTenants()) != len(r.tenants) {
		return false
	}
	r.Open = slices.DeleteFunc(r.Open, func(p uint32) bool { return slices.Contains(answer.GetPartitions(), p) })
	for i, x := range answer.GetTenants() {
		r.tenants[i].add(x)
	}
	return true
}

func (t *roundTenant) add(x *peerv1.TenantUse) {
	var use repository.Use
	copy(use.Used[:], x.GetUsed())
	copy(use.FreesInMs[:], x.GetFreesInMs())
	for e := x.GetExpiries(); len(e) >= 3; e = e[3:] {
		use.Expiries = append(use.Expiries, repository.Expiry{Resource: repository.Resource(e[0]), InMs: e[1], Amount: e[2]})
	}
	t.use.Add(&use)
	t.holds = max(t.holds, x.GetHolds())
	for rule, rank := range x.GetTrialRanks()[:min(len(x.GetTrialRanks()), trialRules)] {
		t.ranks[rule] = max(t.ranks[rule], rank)
	}
	for _, c := range x.GetClaims() {
		t.others = append(t.others, TenantClaim{Urgency: c.GetUrgency(), Priority: repository.Priority(c.GetPriority() % repository.Priorities), Cost: c.GetCost()})
	}
}

// GivesUp reports whether partitions are open, and each has been missing for too long. The caller then answers for them from its
// own replicas, as far as it has any.
func (r *Round) GivesUp(now Time) bool {
	before := r.missingSince
	r.missingSince, r.gaveUp = map[uint32]time.Duration{}, len(r.Open) > 0
	for _, p := range r.Open {
		since, ok := before[p]
		if !ok {
			since = now.Mono
		}
		r.missingSince[p], r.gaveUp = since, r.gaveUp && now.Mono-since >= surveyPatience
	}
	return r.gaveUp
}

// EndRound returns the grants to propose, and those that have ended because their tenant has no room. It parks or unparks the
// tenants of the other claims.
func (s *Scheduler) EndRound(r *Round, now Time) (fit, refused []*Grant) {
	t := &s.gate
	if t.missingSince, t.unanswered = r.missingSince, len(r.Open) > 0 && !r.gaveUp; !t.unanswered {
		for _, x := range r.tenants {
			s.judge(r, x, now)
		}
	}
	var fitting []*claim
	for i := range r.cases {
		c := &r.cases[i]
		switch c.judged = false; {
		case c.result.Fits && c.grant == nil:
			fitting = append(fitting, c.claim)
		case c.result.Fits && !c.w.closed: // if this node leads again, it has already loaded its leases and would miss this one
			fit = append(fit, c.grant)
		case c.grant != nil:
			refused = append(refused, c.grant)
			fallthrough
		default:
			t.wait(c.claim, c.result, now)
		}
	}
	for _, g := range slices.Backward(refused) { // backwards, because each lane goes to the front
		g.refuse(now)
	}
	for _, c := range fitting { // after the refusals, which would park the tenant again and leave no claim to end that
		t.unpark(c, now)
	}
	for i := range r.probes {
		p, v := &r.probes[i], TenantVerdict{}
		if limits := r.cfg.LimitsOf(p.tenant); !t.unanswered { // only the tenant's use counts, and no claim
			v = JudgeClaims(&limits, &r.byName[p.tenant].use, []TenantClaim{{Cost: p.head.charge()}}, nil)[0]
		}
		t.endProbe(p, v, now)
	}
	if len(r.borrowers) > 0 { // a missing partition cannot send a trial
		s.startGroupTrial(r.borrowers, r.byName[""], now)
	}
	return fit, refused
}

// judge decides the claims of one tenant. Each partition's own copy of a hold or a pause stops its claims.
func (s *Scheduler) judge(r *Round, x *roundTenant, now Time) {
	if len(x.cases) == 0 {
		return
	}
	if x.heldUntilMs != 0 {
		s.giveHeadStart(x, now)
	}
	limits, own := r.cfg.LimitsOf(x.name), make([]TenantClaim, len(x.cases))
	for i, c := range x.cases {
		limits, own[i] = c.restraint.Narrow(limits, r.nowMs), c.at(now)
	}
	for i, v := range JudgeClaims(&limits, &x.use, own, x.others) {
		c := x.cases[i]
		if c.result = v; c.restraint.Paused {
			c.result = TenantVerdict{Lacks: repository.ResourceTrials, Wait: maxClaimSleep}
		} else if c.restraint.Stops(r.nowMs) {
			c.result = TenantVerdict{Lacks: repository.ResourceTrials, Wait: time.Duration(c.restraint.Hold.UntilMs-r.nowMs) * time.Millisecond}
		}
	}
}
