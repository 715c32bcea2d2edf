package fair

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Round keeps a node's grants within their tenants' limits, holds and pauses, by the rule in JudgeClaims. A Scheduler runs one at a time.
//
// How a tenant with a limit gets a packet:
//
//  1. Its Grant is submitted, and becomes a claim. The tenant may have been screened before (screen.go).
//  2. BeginRound announces all new claims. The caller calls Read and Ask, and sends the request to the leaders of all partitions,
//     which answer with their tallies and claims (answer.go). The caller passes each answer to Add, and calls RecordSilence and EndRound.
//  3. A grant that fits is proposed. Its claim counts until the grant is applied. From then on, the grant counts in the tally.
//  4. Any other grant fails. Its lane returns to the window, which parks the tenant. One waiting claim stays for that window,
//     and stands for the tenant's first packet there.
//  5. A later round checks the waiting claim when it may fit, or when the limits or that packet change. Once it fits, the
//     tenant is unparked. The next grant inherits the claim's urgency.
type Round struct {
	// Open lists the partitions that have not answered.
	Open []uint32

	cfg        *repository.GroupConfig
	nowMs      int64
	claims     []roundClaim
	screenings []screening
	notice     *peerv1.TurnNotice
	borrowers  []*Borrower // they wait for the choice of the group's trial
	tenants    []*roundTenant
	byName     map[string]*roundTenant

	missingSince map[uint32]time.Duration
	gaveUp       bool
}

// roundClaim is a claim in a Round.
type roundClaim struct {
	*claim
	first     *firstPacket // set if the claim waits for a budget
	restraint repository.Restraint
	result    TenantVerdict
}

// roundTenant is what a Round learns about one tenant. The name "" stands for the whole group.
type roundTenant struct {
	name         string
	claims       []*roundClaim
	heldUntilMs  int64 // the end of the hold whose trial is due, or 0
	use          repository.Use
	others       []TenantClaim
	earlierHolds uint64 // this field and the next choose the trial (trial.go); each is the maximum of all answers
	ranks        [trialRules]uint64
}

const (
	// maxRoundChecks limits the waiting claims of one round, and its screenings, so that they do not delay the grants.
	maxRoundChecks = 256
	// missingPartitionWait is how long tenants with limits wait for a partition that does not answer. It is long enough for an election.
	missingPartitionWait = 5 * time.Second
)

// BeginRound returns the next round. If none is due, it returns nil and the time until the next call. 0 means: wait for an event.
func (s *Scheduler) BeginRound(now Time) (r *Round, wait time.Duration) {
	t := &s.gate
	r = &Round{cfg: s.cfg, nowMs: now.Ms, borrowers: s.trials.borrowers, missingSince: t.missingSince}
	for _, c := range t.submitted {
		c.announced, c.inRound, r.claims = true, true, append(r.claims, roundClaim{claim: c})
	}
	t.submitted, t.recheckedAll, t.due, s.trials.borrowers = nil, false, false, nil
	r.addChecks(t, now)
	n := min(len(t.screenings), maxRoundChecks)
	r.screenings, t.screenings = slices.Clone(t.screenings[:n]), slices.Delete(t.screenings, 0, n)
	for i := range r.screenings {
		if p := &r.screenings[i]; p.borrower == nil && !p.w.IsParked(p.tenant) {
			p.listLanes()
		}
	}
	r.notice, wait = s.takeDueNotice(now)
	if len(r.claims)+len(r.screenings)+len(r.borrowers) > 0 || r.notice != nil {
		return r, 0
	}
	if next, waits := t.checks.Next(); waits {
		return nil, max(min(next-now.Mono, cmp.Or(wait, next)), 1)
	}
	t.missingSince, t.unanswered = nil, false
	return nil, wait
}

func (r *Round) addChecks(t *tenantGate, now Time) {
	for range maxRoundChecks {
		check, ok := t.checks.Due(now.Mono)
		if !ok {
			return
		}
		c := roundClaim{claim: check.Value}
		if !c.isParked() {
			t.remove(c.claim)
			continue
		}
		c.outdated, c.inRound = false, true
		if c.lacksBudget() {
			c.first = &firstPacket{w: c.w, tenant: c.tenant}
			c.first.listLanes()
		}
		r.claims = append(r.claims, c)
	}
}

// Read reads the round's first packets, holds and pauses. An unreadable restraint counts as none, and Apply decides.
func (r *Round) Read() {
	for i := range r.claims {
		c := &r.claims[i]
		if c.first != nil {
			c.first.read(r.nowMs)
		}
		_ = c.w.replica.View(func(m *repository.View) (err error) {
			c.restraint, err = m.TenantRestraint(r.cfg.ID, c.tenant)
			return err
		})
	}
	for i := range r.screenings {
		r.screenings[i].read(r.nowMs)
	}
}

// Ask returns the request for the leaders. The whole round uses one layout, so that no tally counts twice during a split.
func (s *Scheduler) Ask(r *Round, layout partition.Layout, now Time) *peerv1.TenantUseRequest {
	q := &peerv1.TenantUseRequest{Group: uint32(r.cfg.ID), Notice: r.notice}
	r.byName = map[string]*roundTenant{}
	for id := range layout.Live() {
		r.Open = append(r.Open, uint32(id))
	}
	for i := range r.claims {
		c := &r.claims[i]
		x := r.ensureTenant(c.tenant)
		x.claims = append(x.claims, c)
		if len(x.claims) == 1 && c.restraint.Applies(r.nowMs) && !c.restraint.Stops(r.nowMs) {
			x.heldUntilMs = c.restraint.Hold.UntilMs
		}
		// If the first packet has changed, recheck the tenant's claims in other partitions: they may be waiting behind this one.
		if f := c.first; f != nil && (c.cost != f.head.tenantCost() || c.priority != f.priority) {
			c.cost, c.priority, q.Changed = f.head.tenantCost(), f.priority, append(q.Changed, []byte(c.tenant))
			s.gate.recheckTenant(c.tenant, now)
		}
	}
	for i := range r.screenings {
		r.ensureTenant(r.screenings[i].tenant)
	}
	for _, b := range r.borrowers {
		r.ensureTenant("").heldUntilMs = max(r.ensureTenant("").heldUntilMs, b.trialMs)
	}
	for _, x := range r.tenants {
		q.Tenants, q.HeldUntilMs = append(q.Tenants, []byte(x.name)), append(q.HeldUntilMs, x.heldUntilMs)
	}
	return q
}

func (r *Round) ensureTenant(tenant string) *roundTenant {
	if r.byName[tenant] == nil {
		r.byName[tenant] = &roundTenant{name: tenant}
		r.tenants = append(r.tenants, r.byName[tenant])
	}
	return r.byName[tenant]
}

// Add records a node's answer, which may be nil. It reports whether the answer covers any partition.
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
	t.earlierHolds = max(t.earlierHolds, x.GetHolds())
	for rule, rank := range x.GetTrialRanks()[:min(len(x.GetTrialRanks()), trialRules)] {
		t.ranks[rule] = max(t.ranks[rule], rank)
	}
	for _, c := range x.GetClaims() {
		t.others = append(t.others, TenantClaim{Urgency: c.GetUrgency(), Priority: repository.Priority(c.GetPriority() % repository.Priorities), Cost: c.GetCost()})
	}
}

// RecordSilence records which partitions have not answered, and reports whether there are some and all have been silent for too long. If
// so, the caller answers for them from its own replicas, as far as it has any.
func (r *Round) RecordSilence(now Time) bool {
	before := r.missingSince
	r.missingSince, r.gaveUp = map[uint32]time.Duration{}, len(r.Open) > 0
	for _, p := range r.Open {
		since, ok := before[p]
		if !ok {
			since = now.Mono
		}
		r.missingSince[p], r.gaveUp = since, r.gaveUp && now.Mono-since >= missingPartitionWait
	}
	return r.gaveUp
}

// EndRound returns the grants to propose, and those that have ended because their tenant has no room. It parks or unparks the
// tenants of the other claims.
func (s *Scheduler) EndRound(r *Round, now Time) (fit, refused []*Grant) {
	t := &s.gate
	if t.missingSince, t.unanswered = r.missingSince, len(r.Open) > 0 && !r.gaveUp; !t.unanswered {
		for _, x := range r.tenants {
			s.judgeTenant(r, x, now)
		}
	}
	var fitting []*claim
	for i := range r.claims {
		c := &r.claims[i]
		c.inRound = false
		switch {
		case c.result.Fits && c.grant == nil:
			fitting = append(fitting, c.claim)
		case c.result.Fits && !c.w.closed: // if this node leads again, it has already loaded its leases and would miss this one
			fit = append(fit, c.grant)
		case c.grant != nil:
			refused = append(refused, c.grant)
			fallthrough
		default:
			t.keepWaiting(c.claim, c.result, now)
		}
	}
	for _, g := range slices.Backward(refused) { // backwards, because each lane goes to the front
		g.refuse(now)
	}
	for _, c := range fitting { // last, because a later refusal would park the tenant again, with no waiting claim to unpark it
		t.unpark(c, now)
	}
	for i := range r.screenings {
		p, v := &r.screenings[i], TenantVerdict{}
		if limits := r.cfg.LimitsOf(p.tenant); !t.unanswered { // a screening counts the tenant's use, and ignores its claims
			v = JudgeClaims(&limits, &r.byName[p.tenant].use, []TenantClaim{{Cost: p.head.tenantCost()}}, nil)[0]
		}
		t.endScreening(p, v, now)
	}
	if len(r.borrowers) > 0 { // even if answers are missing: such a partition cannot send a trial
		s.startGroupTrial(r.borrowers, r.byName[""], now)
	}
	return fit, refused
}

// judgeTenant decides the claims of one tenant. A claim is refused if the tenant is held or paused in the claim's own partition.
func (s *Scheduler) judgeTenant(r *Round, x *roundTenant, now Time) {
	if len(x.claims) == 0 {
		return
	}
	if x.heldUntilMs != 0 {
		s.giveHeadStart(x, now)
	}
	limits, own := r.cfg.LimitsOf(x.name), make([]TenantClaim, len(x.claims))
	for i, c := range x.claims {
		limits, own[i] = c.restraint.Narrow(limits, r.nowMs), c.toTenantClaim(now)
	}
	for i, v := range JudgeClaims(&limits, &x.use, own, x.others) {
		c := x.claims[i]
		if c.result = v; c.restraint.Paused {
			c.result = TenantVerdict{Lacks: repository.ResourceTrials, Wait: maxClaimSleep}
		} else if c.restraint.Stops(r.nowMs) {
			c.result = TenantVerdict{Lacks: repository.ResourceTrials, Wait: time.Duration(c.restraint.Hold.UntilMs-r.nowMs) * time.Millisecond}
		}
	}
}
