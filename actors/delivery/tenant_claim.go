package delivery

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// tenantClaim is the claim of a grant, or of a partition that waits for the tenant's limits.
type tenantClaim struct {
	tenant    string
	leader    *partitionLeader
	w         *readyWindow
	since     time.Duration // when the partition began to wait
	passedAt  time.Duration // for a grant, its time from refusalTimes, or 0
	priority  repository.Priority
	promoted  bool
	cost      uint64
	op        *grantOp // nil for a waiting claim
	announced bool     // other nodes must count the grant

	// These fields are for a waiting claim.
	check    lease.Deadline[*tenantClaim]
	verdict  lease.TenantVerdict
	judgedAt time.Duration
	outdated bool // something has changed since the last round began
	unknown  bool // a partition did not answer in the last round
	// An unparked claim only remembers `since`. Others do not count it, because its lane may wait long for a worker or
	// for the group's limits.
	unparked bool
}

// at returns the claim for lease.JudgeClaims. The caller holds the gate's lock.
func (c *tenantClaim) at(now time.Duration) lease.TenantClaim {
	since := min(c.since, cmp.Or(c.passedAt, c.since))
	x := lease.TenantClaim{Urgency: lease.UrgencyAfter(max(now-since, 0), c.priority), Priority: c.priority, Cost: c.cost}
	if c.promoted {
		x.Urgency = lease.Promoted
	}
	return x
}

// lacksBudget reports whether the claim waits for its tenant's budget. The caller holds the gate's lock.
func (c *tenantClaim) lacksBudget() bool {
	return c.op == nil && !c.unparked && c.verdict.Lacks.Kind() == repository.ResourceCost
}

// refusalTimes has, for each tenant, the time since which each of its queues has been refused. A queue's next grant counts as that old.
// Otherwise the lower priorities in a partition would always lose against the lane that is picked first. A tenant's times are
// deleted with its last claim.
type refusalTimes map[string]map[tenantQueue]time.Duration

// tenantQueue names a tenant's lanes of one priority in one partition.
type tenantQueue struct {
	w        *readyWindow
	priority repository.Priority
}

// record notes that a grant was refused.
func (r refusalTimes) record(c *tenantClaim, now time.Duration) {
	if r[c.tenant] == nil {
		r[c.tenant] = map[tenantQueue]time.Duration{}
	}
	times, queue := r[c.tenant], tenantQueue{c.w, c.priority}
	times[queue], c.passedAt = min(cmp.Or(times[queue], now), cmp.Or(c.passedAt, now)), 0
}

// take moves the time of a grant's queue to the grant.
func (r refusalTimes) take(c *tenantClaim) {
	queue := tenantQueue{c.w, c.priority}
	c.passedAt = r[c.tenant][queue]
	delete(r[c.tenant], queue)
}
