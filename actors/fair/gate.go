package fair

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// gate holds a Scheduler's claims, and knows when each is due for a Round. round.go tells their story.
type gate struct {
	claims  map[string][]*claim
	passed  refusalTimes
	fresh   []*claim // the grants for the next round
	checks  lease.Deadlines[*claim]
	probes  []probe
	due     bool // for Flush
	changed bool // RecheckTenants was called during the current round
	seed    uint64

	missingSince map[uint32]time.Duration // the partitions that did not answer in the last round
	unanswered   bool                     // the last round decided nothing for that reason
}

// claim asks for room in a tenant's limits: for a grant, or for a partition in which the tenant is parked (a "waiting claim").
type claim struct {
	tenant    string
	w         *Window
	since     time.Duration // when the partition began to wait
	passedAt  time.Duration // for a grant, its time from refusalTimes, or 0
	priority  repository.Priority
	promoted  bool
	cost      uint64
	grant     *Grant // nil for a waiting claim
	announced bool   // other nodes must count the grant
	judged    bool   // the current round decides it

	// These fields are for a waiting claim.
	check    lease.Deadline[*claim]
	verdict  TenantVerdict
	judgedAt time.Duration
	outdated bool // something has changed since the last round began
	unknown  bool // a partition did not answer in the last round
	// An unparked claim only remembers `since`. Others do not count it, because its lane may wait long for a worker or
	// for the group's limits.
	unparked bool
}

// at returns the claim for JudgeClaims.
func (c *claim) at(now Time) TenantClaim {
	since := min(c.since, cmp.Or(c.passedAt, c.since))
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

// refusalTimes has, for each tenant, the time since which each of its queues has been refused. A queue's next grant counts as that old.
// Otherwise the lower priorities in a partition would always lose against the lane that is picked first. A tenant's times are
// deleted with its last claim.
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
	times[queue], c.passedAt = min(cmp.Or(times[queue], now), cmp.Or(c.passedAt, now)), 0
}

const (
	// A claim that might fit at any moment is checked after 1/64 of the time for which it has waited, within these bounds.
	minClaimPoll, maxClaimPoll = 10 * time.Millisecond, 160 * time.Millisecond
	// maxClaimSleep bounds the effect of a wrong verdict. That can occur while changed limits reach the partitions, or if
	// another leader's notice is lost. Such a check only reads: the tenant stays parked.
	maxClaimSleep = time.Minute
)

// Submit queues the grant for the next Round, which decides whether its tenant has room.
func (g *Grant) Submit(now Time) {
	t := &g.Window.s.gate
	c := &claim{tenant: g.Tenant, w: g.Window, grant: g, since: now.Mono, priority: g.Lane.Priority, promoted: g.Lane.IsPromoted(), cost: g.Head.charge()}
	g.claim, t.fresh, t.due = c, append(t.fresh, c), true
	t.add(c)
	if old := t.waitingClaim(c.tenant, c.w); old != nil && old.unparked { // the grant inherits its urgency
		c.since = old.since
		t.remove(old)
	}
	queue := refusedQueue{c.w, c.priority}
	c.passedAt = t.passed[c.tenant][queue]
	delete(t.passed[c.tenant], queue)
}

func (t *gate) add(c *claim) { c.check.Value, t.claims[c.tenant] = c, append(t.claims[c.tenant], c) }

func (t *gate) remove(c *claim) {
	t.checks.Remove(&c.check)
	if t.claims[c.tenant] = slices.DeleteFunc(t.claims[c.tenant], func(x *claim) bool { return x == c }); len(t.claims[c.tenant]) == 0 {
		delete(t.claims, c.tenant)
		delete(t.passed, c.tenant)
	}
}

// waitingClaim returns the tenant's waiting claim in a window, or nil.
func (t *gate) waitingClaim(tenant string, w *Window) *claim {
	for _, c := range t.claims[tenant] {
		if c.grant == nil && c.w == w {
			return c
		}
	}
	return nil
}

// raisePriority records that a parked tenant has a lane of this priority in the window.
func (t *gate) raisePriority(tenant string, w *Window, priority repository.Priority, now Time) {
	if c := t.waitingClaim(tenant, w); c != nil && priority < c.priority {
		c.priority = priority
		t.recheckCostly(c, now) // that lane may be cheaper
	}
}

// recheckTenant checks a tenant's waiting claims again, because one of its first packets may have changed.
func (t *gate) recheckTenant(tenant string, now Time) {
	for _, c := range t.claims[tenant] {
		t.recheckCostly(c, now)
	}
}

// recheckCostly makes a claim due soon if it waits for its tenant's budget. No other limit depends on the packet.
func (t *gate) recheckCostly(c *claim, now Time) {
	if c.lacksBudget() && !c.outdated {
		c.outdated, t.due = true, true
		t.checks.Set(&c.check, now.Mono+minClaimPoll)
	}
}

// RecheckTenants makes all waiting claims due, because a limit, a hold or a pause may have changed.
func (s *Scheduler) RecheckTenants() {
	t := &s.gate
	t.changed, t.due = true, t.due || len(t.claims) > 0
	for _, tenant := range slices.Sorted(maps.Keys(t.claims)) {
		for _, c := range t.claims[tenant] {
			if c.grant == nil && !c.unparked {
				t.checks.Set(&c.check, 0)
			}
		}
	}
}

// wait makes a claim wait for its next check. A grant's claim becomes its partition's waiting claim. If there is one
// already, it stands for the lane with the higher priority.
func (t *gate) wait(c *claim, v TenantVerdict, now Time) {
	if c.grant != nil {
		t.passed.record(c, now.Mono)
	}
	waiting, followed := t.waitingClaim(c.tenant, c.w), c.lacksBudget()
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
	delay := t.checkDelay(v, now.Mono-waiting.since)
	if t.changed || waiting.outdated { // the change came during the round
		delay = 0
	}
	waiting.verdict, waiting.judgedAt, waiting.unknown, waiting.unparked = v, now.Mono, t.unanswered, false
	if t.checks.Set(&waiting.check, now.Mono+delay); !followed { // its cost may be that of a packet that is no longer the first
		t.recheckCostly(waiting, now)
	}
}

// checkDelay returns the time until the next check of a refused claim. Its jitter separates two nodes whose claims have refused each other.
func (t *gate) checkDelay(v TenantVerdict, waited time.Duration) time.Duration {
	t.seed = t.seed*6364136223846793005 + 1442695040888963407 // Knuth's linear congruential generator
	poll := min(max(waited/64, minClaimPoll), maxClaimPoll)
	poll += time.Duration(t.seed>>32) % (poll / 4)
	return min(max(poll, v.Wait), maxClaimSleep)
}

// unpark ends the wait of a claim that fits.
func (t *gate) unpark(c *claim, now Time) {
	c.unparked, c.verdict, c.unknown, c.outdated = true, TenantVerdict{Fits: true}, false, false
	t.checks.Set(&c.check, now.Mono+maxClaimSleep)
	c.w.unpark(c.tenant)
}
