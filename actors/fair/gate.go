package fair

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// tenantGate holds a Scheduler's claims, and knows when a Round must check each. The comment on Round describes a claim's life.
type tenantGate struct {
	claims       map[string][]*claim
	refusedSince refusalTimes
	submitted    []*claim // the claims of the grants that the next round decides
	checks       lease.Deadlines[*claim]
	screenings   []screening
	due          bool // the next Flush asks for a round
	recheckedAll bool // RecheckTenants was called during the current round
	seed         uint64

	missingSince map[uint32]time.Duration // the partitions that did not answer in the last round
	unanswered   bool                     // the last round decided nothing, because a partition did not answer
}

// claim asks for room in a tenant's limits. It belongs to a grant, or it is the "waiting claim" of a tenant that is parked in one window.
type claim struct {
	tenant       string
	w            *Window
	since        time.Duration // when the partition began to wait
	refusedSince time.Duration // for a grant: its queue's time in refusalTimes, or 0
	priority     repository.Priority
	promoted     bool
	cost         uint64
	grant        *Grant // nil for a waiting claim
	announced    bool   // other nodes must count the grant
	inRound      bool   // the current round decides it

	// These fields are for a waiting claim.
	check      lease.Deadline[*claim]
	verdict    TenantVerdict
	judgedAt   time.Duration
	outdated   bool // the tenant's first packet may have changed since the last check began
	unanswered bool // a partition did not answer in the last round
	// After the tenant is unparked, the claim only keeps `since` for the next grant. Rounds do not count such a claim, because its
	// lane may wait long for a worker or for the group's limits.
	unparked bool
}

// toTenantClaim returns the claim with its current urgency, for JudgeClaims.
func (c *claim) toTenantClaim(now Time) TenantClaim {
	since := min(c.since, cmp.Or(c.refusedSince, c.since))
	x := TenantClaim{Urgency: UrgencyAfter(max(now.Mono-since, 0), c.priority), Priority: c.priority, Cost: c.cost}
	if c.promoted {
		x.Urgency = Promoted
	}
	return x
}

// isParked reports whether the claim stands for a parked tenant.
func (c *claim) isParked() bool { return c.grant == nil && !c.unparked && !c.w.closed }

func (c *claim) lacksBudget() bool {
	return c.isParked() && c.verdict.Lacks.Kind() == repository.ResourceCost
}

// refusalTimes records since when the grants of each refusedQueue have been refused, by tenant. The queue's next grant counts as
// waiting since then. Otherwise a partition's lower priorities would always lose to the lane that is picked first. A tenant's times
// are deleted with its last claim.
type refusalTimes map[string]map[refusedQueue]time.Duration

// refusedQueue names a tenant's lanes of one priority in one partition.
type refusedQueue struct {
	w        *Window
	priority repository.Priority
}

// record notes that a grant was refused.
func (r refusalTimes) record(c *claim, now time.Duration) {
	if r[c.tenant] == nil {
		r[c.tenant] = map[refusedQueue]time.Duration{}
	}
	times, queue := r[c.tenant], refusedQueue{c.w, c.priority}
	times[queue], c.refusedSince = min(cmp.Or(times[queue], now), cmp.Or(c.refusedSince, now)), 0
}

const (
	// If a claim might fit at any moment, its next check is due after 1/64 of its wait so far, within these bounds.
	minClaimPoll, maxClaimPoll = 10 * time.Millisecond, 160 * time.Millisecond
	// maxClaimSleep is the longest time between two checks. It bounds the delay from a wrong verdict, which can occur while changed
	// limits reach the partitions, or if another leader's message is lost. The tenant stays parked during a check.
	maxClaimSleep = time.Minute
)

// Submit queues the grant for the next Round, which decides whether its tenant has room.
func (g *Grant) Submit(now Time) {
	t := &g.Window.s.gate
	c := &claim{
		tenant: g.Tenant, w: g.Window, grant: g, since: now.Mono,
		priority: g.Lane.Priority, promoted: g.Lane.IsPromoted(), cost: g.Head.tenantCost(),
	}
	g.claim, t.submitted, t.due = c, append(t.submitted, c), true
	t.add(c)
	if old := t.waitingClaim(c.tenant, c.w); old != nil && old.unparked { // the grant inherits the urgency of the waiting claim
		c.since = old.since
		t.remove(old)
	}
	queue := refusedQueue{c.w, c.priority}
	c.refusedSince = t.refusedSince[c.tenant][queue]
	delete(t.refusedSince[c.tenant], queue)
}

func (t *tenantGate) add(c *claim) {
	c.check.Value, t.claims[c.tenant] = c, append(t.claims[c.tenant], c)
}

func (t *tenantGate) remove(c *claim) {
	t.checks.Remove(&c.check)
	if t.claims[c.tenant] = slices.DeleteFunc(t.claims[c.tenant], func(x *claim) bool { return x == c }); len(t.claims[c.tenant]) == 0 {
		delete(t.claims, c.tenant)
		delete(t.refusedSince, c.tenant)
	}
}

// waitingClaim returns the tenant's waiting claim in a window, or nil.
func (t *tenantGate) waitingClaim(tenant string, w *Window) *claim {
	for _, c := range t.claims[tenant] {
		if c.grant == nil && c.w == w {
			return c
		}
	}
	return nil
}

// raisePriority records that a parked tenant has a lane of this priority in the window.
func (t *tenantGate) raisePriority(tenant string, w *Window, priority repository.Priority, now Time) {
	if c := t.waitingClaim(tenant, w); c != nil && priority < c.priority {
		c.priority = priority
		t.recheckIfLacksBudget(c, now) // that lane may be cheaper
	}
}

// recheckTenant checks a tenant's waiting claims again, because one of its first packets may have changed.
func (t *tenantGate) recheckTenant(tenant string, now Time) {
	for _, c := range t.claims[tenant] {
		t.recheckIfLacksBudget(c, now)
	}
}

// recheckIfLacksBudget makes a claim due soon if it waits for its tenant's budget. No other limit depends on the packet.
func (t *tenantGate) recheckIfLacksBudget(c *claim, now Time) {
	if c.lacksBudget() && !c.outdated {
		c.outdated, t.due = true, true
		t.checks.Set(&c.check, now.Mono+minClaimPoll)
	}
}

// RecheckTenants makes all waiting claims due, because a limit, a hold or a pause may have changed.
func (s *Scheduler) RecheckTenants() {
	t := &s.gate
	t.recheckedAll, t.due = true, t.due || len(t.claims) > 0
	for _, tenant := range slices.Sorted(maps.Keys(t.claims)) {
		for _, c := range t.claims[tenant] {
			if c.grant == nil && !c.unparked {
				t.checks.Set(&c.check, 0)
			}
		}
	}
}

// keepWaiting records a refusal, and schedules the claim's next check. A grant's claim becomes its window's waiting claim. If the
// window already has one, that claim stays, and stands for the more urgent of the two lanes.
func (t *tenantGate) keepWaiting(c *claim, v TenantVerdict, now Time) {
	if c.grant != nil {
		t.refusedSince.record(c, now.Mono)
	}
	waiting, lackedBudget := t.waitingClaim(c.tenant, c.w), c.lacksBudget()
	switch {
	case waiting == nil:
		c.grant.claim = nil
		waiting, c.grant, c.announced = c, nil, false
	case waiting == c:
	case waiting.unparked || c.promoted || c.priority < waiting.priority:
		waiting.priority, waiting.promoted, waiting.cost = c.priority, c.promoted, c.cost
	default:
		return
	}
	delay := t.drawCheckDelay(v, now.Mono-waiting.since)
	if t.recheckedAll || waiting.outdated { // the change came during the round
		delay = 0
	}
	waiting.verdict, waiting.judgedAt, waiting.unanswered, waiting.unparked = v, now.Mono, t.unanswered, false
	t.checks.Set(&waiting.check, now.Mono+delay)
	if !lackedBudget { // the claim's cost may belong to a packet that is no longer the first
		t.recheckIfLacksBudget(waiting, now)
	}
}

// drawCheckDelay returns the time until a refused claim's next check. Random jitter separates two nodes that have refused each other.
func (t *tenantGate) drawCheckDelay(v TenantVerdict, waited time.Duration) time.Duration {
	t.seed = t.seed*6364136223846793005 + 1442695040888963407 // Knuth's linear congruential generator
	poll := min(max(waited/64, minClaimPoll), maxClaimPoll)
	poll += time.Duration(t.seed>>32) % (poll / 4)
	return min(max(poll, v.Wait), maxClaimSleep)
}

// unpark ends the wait of a claim that fits.
func (t *tenantGate) unpark(c *claim, now Time) {
	c.unparked, c.verdict, c.unanswered, c.outdated = true, TenantVerdict{Fits: true}, false, false
	t.checks.Set(&c.check, now.Mono+maxClaimSleep)
	c.w.unpark(c.tenant)
}
