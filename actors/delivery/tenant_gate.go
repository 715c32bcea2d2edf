package delivery

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// tenantGate keeps a group's grants on this node within their tenants' limits, holds and pauses. lease.JudgeClaims has the rule.
//
// How a tenant with a limit gets a packet:
//
//  1. A session picks a lane and prepares the grant as usual, but hands it to the gate. It becomes a claim. If the partition
//     must first borrow a share of the group's limits, the gate is asked before that too (tenant_screen.go).
//  2. The gate's goroutine announces all new claims, and then asks all leaders for the tenants' use and claims
//     (tenant_survey.go). This is a "round".
//  3. A grant that fits is proposed. Its claim counts until the grant is applied, and the tally has taken over.
//  4. Any other grant fails. Its lane goes back, and the window parks the tenant. One claim stays for that partition,
//     and stands for the tenant's first packet there.
//  5. A later round checks the waiting claim: when it can fit, or when the limits or that packet change. Once it fits, the
//     window shows the tenant's lanes again. The next grant inherits the claim's urgency.
//
// The goroutine runs only while there are claims.
type tenantGate struct {
	g           *consumerGroup
	wakeup      chan struct{}
	roundConfig *repository.GroupConfig // the settings by which the current round judges; only the goroutine uses it

	mu      sync.Mutex // taken last: a caller may hold a leader's lock
	claims  map[string][]*tenantClaim
	passed  refusalTimes
	fresh   []*tenantClaim // the grants for the next round
	checks  lease.Deadlines[*tenantClaim]
	running bool
	changed bool // recheckAll was called during the current round
}

const (
	// maxRoundChecks limits the waiting claims of one round, so that they do not delay the grants.
	maxRoundChecks = 256
	// A claim that might fit at any moment is checked after 1/32 of the time for which it has waited, within these bounds.
	minClaimPoll, maxClaimPoll = 10 * time.Millisecond, 160 * time.Millisecond
	// maxClaimSleep bounds the effect of a wrong verdict. That can occur while changed limits reach the partitions, or if
	// another leader's notice is lost. Such a check only reads: the tenant stays parked.
	maxClaimSleep = time.Minute
)

// submit queues a grant for the next round.
func (t *tenantGate) submit(op *grantOp) {
	c := &tenantClaim{
		tenant: op.tenant, leader: op.leader, w: op.w, op: op, since: t.g.service.mono(),
		priority: op.lane.Priority, promoted: op.lane.IsPromoted(), cost: uint64(max(op.cmd.Cost, 1)),
	}
	t.mu.Lock()
	op.claim, t.fresh, t.claims[c.tenant] = c, append(t.fresh, c), append(t.claims[c.tenant], c)
	if waiting := t.waitingClaim(c.tenant, c.w); waiting != nil && waiting.unparked {
		c.since = waiting.since
		t.remove(waiting)
	}
	t.passed.take(c)
	t.mu.Unlock()
	t.wake()
}

// wake starts the goroutine, or makes it begin a round.
func (t *tenantGate) wake() {
	t.mu.Lock()
	start := !t.running
	t.running = true
	t.mu.Unlock()
	if start && !t.g.service.spawn(t.run) {
		t.run() // fails the grants, because the service has stopped
	}
	cadence.Wake(t.wakeup)
}

// raisePriority records that a parked tenant has a lane of this priority in the window.
func (t *tenantGate) raisePriority(tenant string, w *readyWindow, priority repository.Priority) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.waitingClaim(tenant, w)
	if c == nil || priority >= c.priority {
		return
	}
	c.priority = priority
	t.recheckCostly(c) // that lane may be cheaper
}

// recheckTenant checks a tenant's waiting claims again, because one of its first packets may have changed.
func (t *tenantGate) recheckTenant(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.claims[tenant] {
		t.recheckCostly(c)
	}
}

// recheckCostly makes a claim due soon if it waits for its tenant's budget. No other limit depends on the packet. The caller holds t.mu.
func (t *tenantGate) recheckCostly(c *tenantClaim) {
	if c.lacksBudget() && !c.outdated {
		c.outdated = true
		t.checks.Set(&c.check, t.g.service.mono()+minClaimPoll)
		cadence.Wake(t.wakeup)
	}
}

// waitingClaim returns the tenant's waiting claim in a window, or nil. The caller holds t.mu.
func (t *tenantGate) waitingClaim(tenant string, w *readyWindow) *tenantClaim {
	list := t.claims[tenant]
	if at := slices.IndexFunc(list, func(c *tenantClaim) bool { return c.op == nil && c.w == w }); at >= 0 {
		return list[at]
	}
	return nil
}

// remove forgets a claim. The caller holds t.mu.
func (t *tenantGate) remove(c *tenantClaim) {
	t.checks.Remove(&c.check)
	if t.claims[c.tenant] = slices.DeleteFunc(t.claims[c.tenant], func(x *tenantClaim) bool { return x == c }); len(t.claims[c.tenant]) == 0 {
		delete(t.claims, c.tenant)
		delete(t.passed, c.tenant)
	}
}

// release ends a grant's claim, once the grant has been applied or has failed.
func (t *tenantGate) release(c *tenantClaim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(c)
}

// recheckAll makes all waiting claims due, because the limits may have changed.
func (t *tenantGate) recheckAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = true
	for _, list := range t.claims {
		for _, c := range list {
			if c.op == nil && !c.unparked {
				t.checks.Set(&c.check, 0)
			}
		}
	}
	cadence.Wake(t.wakeup)
}

func (t *tenantGate) run() {
	d := t.g.service
	survey := newTenantSurvey(t.g)
	for {
		due, wait, more := t.beginRound()
		switch {
		case !more:
			return
		case len(due) == 0:
			cadence.SleepOrWake(d.ctx, wait, t.wakeup)
		default:
			t.roundConfig, survey.changed = t.g.cfg.Load(), t.followFirstPackets(due)
			t.endRound(due, t.judge(survey, due))
		}
	}
}

// beginRound announces the new grants, and returns them together with the waiting claims that are due. If there are
// none, wait is the time until the next check. more is false if the goroutine must end.
func (t *tenantGate) beginRound() (due []*tenantClaim, wait time.Duration, more bool) {
	now, stopped := t.g.service.mono(), t.g.service.ctx.Err() != nil
	t.mu.Lock()
	defer t.mu.Unlock()
	due, t.fresh, t.changed = t.fresh, nil, false
	for _, c := range due {
		c.announced = true
	}
	for range maxRoundChecks {
		check, ok := t.checks.Due(now)
		if !ok {
			break
		}
		if c := check.Value; c.unparked || t.g.windows.Load(c.leader.id) != c.w {
			t.remove(c)
		} else {
			due, c.outdated = append(due, c), false
		}
	}
	next, waits := t.checks.Next()
	t.running = len(due) > 0 || waits && !stopped
	return due, next - now, t.running
}

// followFirstPackets updates the claims that wait for a budget. It returns the tenants whose claims have changed, because
// their claims in other partitions may sleep behind these.
func (t *tenantGate) followFirstPackets(due []*tenantClaim) (changed [][]byte) {
	for _, c := range due {
		t.mu.Lock()
		costly := c.lacksBudget()
		t.mu.Unlock()
		if !costly {
			continue
		}
		head, priority := c.leader.readFirstOf(c.w, c.tenant)
		t.mu.Lock()
		differs := c.cost != head.charge() || c.priority != priority
		c.cost, c.priority = head.charge(), priority
		t.mu.Unlock()
		if differs {
			t.recheckTenant(c.tenant)
			changed = append(changed, []byte(c.tenant))
		}
	}
	return changed
}

// judge returns a verdict for each claim. It returns nil if a partition has not answered.
func (t *tenantGate) judge(survey *tenantSurvey, due []*tenantClaim) map[*tenantClaim]lease.TenantVerdict {
	byTenant, judged := map[string][]*tenantClaim{}, map[*tenantClaim]bool{}
	var tenants []string
	for _, c := range due {
		if byTenant[c.tenant] == nil {
			tenants = append(tenants, c.tenant)
		}
		byTenant[c.tenant], judged[c] = append(byTenant[c.tenant], c), true
	}
	nowMs, heldUntilMs := t.g.service.cfg.NowMs(), make([]int64, len(tenants))
	for i, tenant := range tenants {
		c := byTenant[tenant][0]
		if r := c.leader.restraintOf(t.g.id, tenant); r.Applies(nowMs) && !r.Stops(nowMs) {
			heldUntilMs[i] = r.Hold.UntilMs
		}
	}
	reports, complete := survey.ask(tenants, heldUntilMs, judged)
	if !complete {
		return nil
	}
	verdicts := map[*tenantClaim]lease.TenantVerdict{}
	for i, tenant := range tenants {
		claims := byTenant[tenant]
		if heldUntilMs[i] != 0 {
			claims = t.giveHeadStart(claims, heldUntilMs[i], &reports[i], verdicts)
		}
		for k, v := range t.judgeTenant(tenant, claims, &reports[i], nowMs) {
			verdicts[claims[k]] = v
		}
	}
	return verdicts
}

// judgeTenant decides the claims of one tenant. Each partition's own copy of a hold or a pause stops its claims.
func (t *tenantGate) judgeTenant(tenant string, claims []*tenantClaim, report *tenantReport, nowMs int64) []lease.TenantVerdict {
	limits, restraints := t.roundConfig.LimitsOf(tenant), make([]repository.Restraint, len(claims))
	for i, c := range claims {
		restraints[i] = c.leader.restraintOf(t.g.id, tenant)
		limits = restraints[i].Narrow(limits, nowMs)
	}
	verdicts := lease.JudgeClaims(&limits, &report.use, t.snapshot(claims), report.claims)
	for i, r := range restraints {
		if r.Paused {
			verdicts[i] = lease.TenantVerdict{Lacks: repository.ResourceTrials, Wait: maxClaimSleep}
		} else if r.Stops(nowMs) {
			verdicts[i] = lease.TenantVerdict{Lacks: repository.ResourceTrials, Wait: time.Duration(r.Hold.UntilMs-nowMs) * time.Millisecond}
		}
	}
	return verdicts
}

func (t *tenantGate) snapshot(claims []*tenantClaim) (list []lease.TenantClaim) {
	now := t.g.service.mono()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range claims {
		list = append(list, c.at(now))
	}
	return list
}

// endRound proposes the grants that fit, and parks or unparks the tenants of the other claims.
func (t *tenantGate) endRound(due []*tenantClaim, verdicts map[*tenantClaim]lease.TenantVerdict) {
	var refused []*grantOp
	var fitting []*tenantClaim
	for _, c := range due {
		switch v, op := verdicts[c], c.op; {
		case op == nil && v.Fits:
			fitting = append(fitting, c)
		case op == nil:
			t.wait(c, v, verdicts == nil)
		case v.Fits:
			op.proposeLate()
		default:
			t.wait(c, v, verdicts == nil)
			refused = append(refused, op)
		}
	}
	for _, op := range slices.Backward(refused) { // backwards, because each lane goes to the front
		op.refuseForTenant()
	}
	for _, c := range fitting { // last, because a refused grant would park the tenant again, and no claim would be left to end that
		t.unpark(c, verdicts[c])
	}
}

// wait makes a claim wait for its next check. A grant's claim becomes its partition's waiting claim. If there is one
// already, it stands for the lane with the higher priority.
func (t *tenantGate) wait(c *tenantClaim, v lease.TenantVerdict, unknown bool) {
	now := t.g.service.mono()
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.op != nil {
		t.passed.record(c, now)
	}
	waiting, followed := t.waitingClaim(c.tenant, c.w), c.lacksBudget()
	switch {
	case waiting == nil:
		c.op.claim = nil
		waiting, c.check.Value, c.op, c.announced = c, c, nil, false
	case waiting == c:
	case waiting.unparked || c.promoted || c.priority < waiting.priority:
		waiting.priority, waiting.promoted, waiting.cost = c.priority, c.promoted, c.cost
	default:
		return
	}
	delay := checkDelay(v, now-waiting.since)
	if t.changed || waiting.outdated { // the change came during the round
		delay = 0
	}
	waiting.verdict, waiting.judgedAt, waiting.unknown, waiting.unparked = v, now, unknown, false
	if t.checks.Set(&waiting.check, now+delay); !followed { // its cost may be that of a packet that is no longer the first
		t.recheckCostly(waiting)
	}
}

// checkDelay returns the time until the next check of a refused claim.
func checkDelay(v lease.TenantVerdict, waited time.Duration) time.Duration {
	poll := min(max(waited/32, minClaimPoll), maxClaimPoll)
	poll += rand.N(poll / 4) // separates two nodes whose claims have refused each other
	return min(max(poll, v.Wait), maxClaimSleep)
}

// unpark lets the sessions pick the lanes of a waiting claim's tenant again.
func (t *tenantGate) unpark(c *tenantClaim, v lease.TenantVerdict) {
	t.mu.Lock()
	c.unparked, c.verdict, c.unknown, c.outdated = true, v, false, false
	t.checks.Set(&c.check, t.g.service.mono()+maxClaimSleep)
	t.mu.Unlock()
	c.leader.unparkTenant(c.w, c.tenant)
}

// proposeLate proposes a grant that has waited at the gate.
func (op *grantOp) proposeLate() {
	pl := op.leader
	pl.mu.Lock()
	current := pl.term == op.term
	pl.mu.Unlock()
	if op.at = time.Now(); current {
		pl.partition.Grant(&op.cmd, op.onDone)
	} else { // if this node leads again, it has already loaded its leases and would miss this one
		op.done(nil, refuse.NotLeader)
	}
}

// refuseForTenant ends a grant for which the tenant's limits have no room. The lane's priority has used its turn,
// so that a costly lane is not picked again and again before a cheaper one.
func (op *grantOp) refuseForTenant() {
	op.res.Code = repository.Limited
	op.releaseLimits()
	op.leader.mu.Lock()
	op.w.g.gate.raisePriority(op.tenant, op.w, op.w.Park(op.lane, op.tenant))
	grown := op.w.updateCounts() // a lane may have moved to another tenant
	op.leader.mu.Unlock()
	op.w.g.wake(grown)
	op.s.post(op)
}

func (pl *partitionLeader) unparkTenant(w *readyWindow, tenant string) {
	pl.mu.Lock()
	w.Unpark(tenant)
	var waiting [repository.Priorities]bool
	for _, l := range w.LanesOf(tenant) {
		if waiting[l.Priority] = true; w.g.variants.route.Load() != nil {
			w.routeToVariant(l.Repo, l.Tenant, l.Priority)
		}
	}
	grown, blocked := w.updateCounts(), w.blocked
	pl.mu.Unlock()
	for priority, waits := range waiting {
		if waits { // parked lanes do not count as ready, so their priority would lose its place in the rotation
			w.g.keepTurn(repository.Priority(priority))
		}
	}
	if blocked { // the home must learn that the tenant waits again
		w.borrower.Load().wake()
	}
	w.g.wake(grown)
}

// isExhausted reports whether a parked tenant waits for longer than placeKept in all, and not merely for one of its leases to end.
func (t *tenantGate) isExhausted(tenant string, w *readyWindow) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.waitingClaim(tenant, w)
	return c != nil && c.verdict.Lacks != repository.ResourceSlots && max(t.g.service.mono(), c.judgedAt+c.verdict.Wait)-c.since > placeKept
}

// status returns the limit for which a tenant's lanes wait in a partition.
func (t *tenantGate) status(tenant string, pl *partitionLeader) (x diagnosis.Limit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.waitingClaim(tenant, t.g.windows.Load(pl.id))
	if c == nil || c.unparked {
		return x
	}
	x = diagnosis.Limit{Waits: true, OfTenant: true, Resource: c.verdict.Lacks, Cost: c.cost, Unanswered: c.unknown}
	if c.verdict.FitsIn > 0 {
		x.UntilMs = t.g.service.cfg.NowMs() + (c.judgedAt + c.verdict.FitsIn - t.g.service.mono()).Milliseconds()
	}
	return x
}
