package fair

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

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

// take moves the time of a grant's queue to the grant.
func (r refusalTimes) take(c *claim) {
	queue := refusedQueue{c.w, c.priority}
	c.passedAt = r[c.tenant][queue]
	delete(r[c.tenant], queue)
}
