package sim

import (
	"math"
	"slices"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// This file has further windows, limits that groups share, and limits for tenants.

// completeLimits gives a group such limits at random. Only the shared limit changes during a run.
func (w *world) completeLimits(c *repository.GroupConfig) {
	r, spec := newRand(w.settings.Seed^uint64(c.ID)<<52), w.catalog.group(c.ID)
	if w.settings.Growing > 0 && r.IntN(3) == 0 {
		return // limits would prevent leases from growing
	}
	if r.IntN(3) == 0 {
		c.Further = &repository.LimitSet{4: {Most: oneOf[uint64](r, 0, 3, 6), Period: 3000}, 5: {Most: oneOf[uint64](r, 0, 12), Period: 3000}}
	}
	for kind, most := range []uint64{oneOf[uint64](r, 0, 2, 3), oneOf[uint64](r, 0, 0, 9), oneOf[uint64](r, 0, 1, 2)} {
		x := repository.TenantLimit{Tenant: repository.EveryTenant, Kind: repository.Resource(kind), Windows: []repository.Limit{{Most: most, Period: 2000}}}
		if most == 0 && x.Kind.HasPeriod() && r.IntN(2) == 0 {
			most, x.Windows = plenty, []repository.Limit{{Most: plenty, Period: dayMs}}
		}
		if c.FairBy != "" && most != 0 {
			c.SetTenantLimit(x)
			c.SetTenantLimit(repository.TenantLimit{Tenant: oneOf(r, "b", "g2"), Kind: x.Kind, Windows: []repository.Limit{{Most: most + 1, Period: 1000}}})
		}
	}
	for range spec.moves + 1 { // each namespace has two shared limits
		c.SetShared(w.sharedLimit(oneOf(r, 0, 1, 1, 1, 1, 2), uint64(spec.ns)))
	}
}

// maybeMoveGroup sometimes makes a group join, leave or change its shared limit. It runs after a grant, so that the group has charges then.
func (w *world) maybeMoveGroup(id repository.GroupID) {
	const maxMoves = 3
	if w.settings.Costly > 0 && w.steps%10 == 0 && w.catalog.group(id).moves < maxMoves {
		s := w.catalog.group(id)
		s.moves, s.version = s.moves+1, s.version+1
	}
}

func isLimited(c *repository.GroupConfig) bool {
	all := c.AllLimits()
	return len(c.TenantLimits) > 0 || slices.ContainsFunc(all[:], func(x repository.Limit) bool { return x.Most != 0 })
}

// sharedLimit returns a namespace's first or second shared limit, or nil if n is 0.
func (w *world) sharedLimit(n int, ns uint64) *repository.SharedLimit {
	if n == 0 {
		return nil
	}
	x := &repository.SharedLimit{ID: 2*ns + uint64(n)}
	r := newRand(w.settings.Seed ^ x.ID<<56)
	x.Limits = repository.LimitSet{
		0: {Most: oneOf[uint64](r, 0, 2, 5), Period: 1000}, 1: {Most: oneOf[uint64](r, 0, 0, 10), Period: 2000},
		2: {Most: oneOf[uint64](r, 0, 0, 2)}, 4: {Most: oneOf[uint64](r, 0, 4, 8), Period: 4000},
	}
	return x
}

// poolMember identifies one membership of a group in a pool.
type poolMember struct {
	group repository.GroupID
	pool  repository.Pool
	joins uint32
}

func poolMemberOf(c *repository.GroupConfig) poolMember { return poolMember{c.ID, c.Pool(), c.Joins} }

func (w *world) homeOf(p repository.Pool) storage.RaftGroupID {
	return storage.RaftGroupID(p.HomeIn(w.layout())) + 1
}

// leavePool runs when a partition deletes a group, or moves it to another pool.
func (e *entryCheck) leavePool(c *repository.GroupConfig) {
	if x := poolMemberOf(c); e.w.settings.Costly > 0 && e.partition == e.w.homeOf(x.pool) && e.w.left[x] == 0 {
		e.w.left[x] = e.timeMs
	}
}

// checkSharedLimit adds up the charges of all groups and partitions. Those of a former member count for one period after
// the home has ended its membership, and its open leases no longer count.
func (e *entryCheck) checkSharedLimit(c *repository.GroupConfig, x *chargeModel) {
	if c.Shared == nil {
		return
	}
	w, homeMs := e.w, e.w.oracle.groups[e.w.homeOf(x.pool)].timeMs
	for r, limit := range c.Shared.Limits {
		full, list := e.checkLimit("the shared", x, repository.Resource(r), limit, func(y *chargeModel) bool {
			leftMs := w.left[y.poolMember]
			return y.pool == x.pool && !y.deleted && (leftMs == 0 || homeMs < leftMs+int64(limit.Period))
		})
		w.count(sharedLimitReached, full && slices.ContainsFunc(list, func(y *chargeModel) bool { return y.group != x.group }))
		w.count(formerMemberCounted, slices.ContainsFunc(list, func(y *chargeModel) bool { return w.left[y.poolMember] != 0 }))
	}
}

// tenantClaim is the claim of a grant in flight.
type tenantClaim struct {
	tenant string
	fair.TenantClaim
}

// claimTenant checks a lane's next grant against its tenant's use and claims in all partitions, and reports whether to
// propose it. Unlike a real leader, it reads all partitions at once. It sometimes skips the check, because Apply must
// then still enforce the limits within the partition.
func (d *partitionLeader) claimTenant(key laneKey) bool {
	w := d.g.w
	c, _ := d.g.part.machine.GroupByID(key.group)
	if len(c.TenantLimits) == 0 || w.steps%4 == 0 {
		return true
	}
	cost, _ := d.nextCost(key)
	own := tenantClaim{w.tenantOfLane(d.g.part.machine, &c, key.repo), fair.TenantClaim{Cost: uint64(max(cost, 1))}}
	var use repository.Use
	var others []fair.TenantClaim
	for _, id := range w.partitions() {
		g := w.newestLeader(int(id))
		if g == nil || !g.noteSurvey() {
			return false
		}
		part, err := g.part.machine.TenantUse(key.group, own.tenant, w.logNow(g))
		w.must(err)
		use.Add(&part)
		for k, x := range g.leader.claims { // the order does not matter, because all these claims are announced
			if k.group == key.group && x.tenant == own.tenant {
				others = append(others, x.TenantClaim)
			}
		}
	}
	if !fair.JudgeClaims(new(c.LimitsOf(own.tenant)), &use, []fair.TenantClaim{own.TenantClaim}, others)[0].Fits {
		return false
	}
	own.Urgency = fair.Announced
	d.claims[key] = own
	return true
}

// noteSurvey tells the oracle that a leader reads its tenants' use. It returns false for one that may have missed grants, because it is deposed.
func (g *raftGroup) noteSurvey() bool {
	t := g.w.oracle.groups[g.id]
	if g.applied+1 < t.first+uint64(len(t.applied)) {
		return false
	}
	t.managed.surveyedMs = max(t.managed.surveyedMs, g.w.logNow(g))
	return true
}

func (w *world) tenantOfLane(m *repository.Machine, c *repository.GroupConfig, repo string) string {
	l, err := m.Lane(c.ID, []byte(repo))
	w.must(err)
	return c.TenantOf(repo, l.Tenant)
}

// tenantOf returns the tenant of a grant's lane. It returns "" if the group has no limits for tenants, or if another
// command of the entry may have changed the lane's tenant.
func (e *entryCheck) tenantOf(x *proposedEntry, grant *repository.Grant) string {
	c, _ := e.m.GroupByID(grant.Group)
	repo := string(grant.Repo)
	published := e.fullest[repo] > 0 || len(e.res.Scheduled) > 0 || slices.ContainsFunc(x.packets, func(q queuedPacket) bool { return q.p.repo == repo })
	if len(c.TenantLimits) == 0 || c.HasTenantMetadata() && published {
		return ""
	}
	return e.w.tenantOfLane(e.m, &c, repo)
}

// checkTenantLimits checks all the tenant's charges in this partition. If the grant had a claim, it also checks the
// charges with a claim in all partitions.
func (e *entryCheck) checkTenantLimits(c *repository.GroupConfig, x *chargeModel) {
	if x.tenant == "" {
		return
	}
	for i, limit := range c.LimitsOf(x.tenant) {
		r := repository.Resource(i)
		ofTenant := func(y *chargeModel) bool { return y.group == x.group && y.tenant == x.tenant && !y.isFreeOf(r) }
		full, _ := e.checkLimit("in one partition the tenant's", x, r, limit, func(y *chargeModel) bool { return ofTenant(y) && y.keeper(r) == x.partition })
		e.w.count(tenantLimitReached, full)
		e.checkLimit("the tenant's", x, r, limit, func(y *chargeModel) bool {
			return ofTenant(y) && x.claimed && y.claimed && (!r.HasPeriod() || y.lapsedMs < uint64(limit.Period))
		})
	}
}

// smallestBudget returns the smallest budget that applies to a tenant's packets. If the tenant is unknown, that may be any tenant's budget.
func smallestBudget(c *repository.GroupConfig, tenant string) uint64 {
	least := uint64(math.MaxUint64)
	all, tenants := c.AllLimits(), c.LimitsOf(tenant) // no exception is lower than the default
	for r, limit := range slices.Concat(all[:], tenants[:]) {
		if limit.Most != 0 && repository.Resource(r).Kind() == repository.ResourceCost {
			least = min(least, limit.Most)
		}
	}
	return least
}
