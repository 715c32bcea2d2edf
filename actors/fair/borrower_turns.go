package fair

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Fronts names the lane at the front of each priority's queue of ready lanes, in one partition.
type Fronts struct {
	// Repos holds, for each priority, the first ready lane or "". Lanes holds the numbers of ready lanes.
	Repos [repository.Priorities]string
	Lanes [repository.Priorities]int
	// Tenants holds, for each priority, the first ready lanes of up to ListedTenants tenants. A promoted lane has no tenant.
	Tenants [repository.Priorities][]ReadyLane
	// Named is the Tenant of a new ShareAnswer, or "".
	Named string
	// Split is true if the lanes are divided between the stable workers and those of a variant, such as a canary.
	Split bool
}

// Choose selects the lane that goes first when the group's limits allow a grant: the first lane of the priority whose turn it is, or of
// the tenant that the home has named. It reports whether the choice has changed. If so, the caller must set the new lane's cost.
//
// While the limits are lent by priority, an active partition borrows early, before a worker asks for its next lane. Otherwise the worker
// would take a less urgent lane from another partition that has already borrowed enough.
func (b *ledger) Choose(a *repository.Allowance, f Fronts, now time.Duration) (changed bool) {
	if r := b.waiting.Priority; b.waiting.Repo != "" {
		f.Repos[r], b.costs[r], b.waits[r] = b.waiting.Repo, uint64(b.waiting.Cost), cmp.Or(b.waits[r], b.ticket)
	}
	b.fronts, b.byPriority = f, b.byPriority && a.Limit != repository.Amount{}
	for r, repo := range f.Repos {
		if repo == "" {
			b.costs[r], b.waits[r] = 0, 0
		}
	}
	priority, ok := b.turns.next(b.nextCosts())
	hasTurn := b.homeTurn > repository.PriorityHigh && b.costs[b.homeTurn] > 0
	if hasTurn {
		priority = max(priority, b.homeTurn) // the home's turn replaces only a more urgent lane
	}
	b.active = now-b.usedAt < b.keepTime()
	if b.more = ok && b.byPriority && b.active; !ok {
		return false
	}
	c := Claim{Repo: f.Repos[priority], Priority: priority, Cost: cmp.Or(uint32(b.costs[priority]), b.lastCost, 1), Packets: 1, Lanes: max(f.Lanes[priority]-1, 0), InTurn: true}
	named := b.waiting.Priority == priority && f.Named != ""
	for _, x := range f.Tenants[priority] {
		if named && x.Tenant == f.Named || !named && x.Repo == c.Repo {
			c.Repo, c.Tenant = x.Repo, x.Tenant
		}
	}
	switch {
	case b.waiting.trial, b.waiting.Repo == "" && !b.more:
		return false
	case b.waiting.Repo == "":
		changed = b.served.Repo == "" && b.packetsThatFit(a, &c) == 0 && b.MarkWaiting(c)
	case b.waiting.Priority != priority || b.waiting.Repo != c.Repo:
		c.Packets = b.waiting.Packets
		b.waiting, changed = c, true
	}
	for b.priority = 0; f.Repos[b.priority] == ""; {
		b.priority++
	}
	if hasTurn { // the home must count the loan as that turn
		b.priority = b.homeTurn
	}
	return changed
}

// listTenants returns ShareRequest.Tenants. The list is empty if a promoted lane follows the waiting lane. The partition then keeps
// its place in the home's queue, and tenants cannot overtake it.
func (b *ledger) listTenants() (list [ListedTenants]string) {
	n := copy(list[:], []string{b.waiting.Tenant})
	for _, x := range b.fronts.Tenants[b.waiting.Priority] {
		if x.Tenant == "" {
			return [ListedTenants]string{}
		}
		if x.Tenant != b.waiting.Tenant && n < len(list) {
			list[n], n = x.Tenant, n+1
		}
	}
	return list
}

// Pass makes a lane the served lane without any share, because it has no packet that needs share. A session must still pick the
// lane. Otherwise it would stay ready, and Choose would keep choosing it over the lanes that do need share.
func (b *ledger) Pass(repo string) {
	if b.Withdraw(repo); !b.picked {
		b.served = Claim{Repo: repo, needsNoShare: true}
	}
}

// Refuse ends the wait of a lane whose tenant has no room. Its priority has used its turn, so that a costly lane is not
// chosen again and again before a cheaper one.
func (b *ledger) Refuse(repo string) {
	if c := b.waiting; c.Repo == repo {
		b.turns.charge(c.Priority, uint64(c.Cost), b.nextCosts())
	}
	b.Withdraw(repo)
}

// nextCosts returns the cost of each priority's first lane. It assumes 1 until the lane has been chosen and its packet read.
func (b *ledger) nextCosts() *nextCosts {
	var costs nextCosts
	for r, repo := range b.fronts.Repos {
		if repo != "" {
			costs[r] = max(b.costs[r], 1)
		}
	}
	return &costs
}

// keepTime returns how long the partition keeps its share if lanes are ready but no worker takes them.
func (b *ledger) keepTime() time.Duration {
	if b.fronts.Split { // the ready lanes may be for the variant's workers while the stable workers are idle, or the reverse
		return keepIdle
	}
	return keepReady
}
