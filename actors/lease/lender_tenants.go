package lease

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// In a group with tenants, the partitions must not use the limits in turn: a tenant with repositories in one partition would get only a
// part of that partition's turns. So each request lists the tenants that wait in the partition, and the Lender has a TenantClock of its own.
//
// The tenant with the earliest turn gets the first place in the queue, in one of the partitions that list it. If the lane that waits
// there belongs to another tenant, the answer names the tenant, and the partition asks again for that tenant's lane. Requests exchange
// places only within their group and priority, so the turns of groups and priorities stay as they are.

// ListedTenants is the most tenants that a ShareRequest lists. Further tenants wait for their turns in the partition.
const ListedTenants = 16

// maxAbsentTenants is how many tenants keep their next turn while no request lists them. A tenant with a single repository is absent
// during each of its leases, and would otherwise lose every other turn.
const maxAbsentTenants = 1024

// contest identifies the requests whose tenants take turns with each other.
type contest struct {
	group    repository.GroupID
	priority repository.Priority
}

// tenantOrder holds the turns of a contest's tenants.
type tenantOrder struct {
	clock  TenantClock
	turns  map[string]float64 // the next turn of each tenant
	uneven bool               // the partitions do not all list the same tenants
}

// orderByTenant moves the requests of the tenants with the earliest turns to the front.
func (l *Lender) orderByTenant(homes []*Home) {
	places := map[contest][]int{}
	for i := range l.askers {
		x := &l.askers[i]
		if x.next = ""; x.Tenants[0] != "" && !x.charged {
			key := contest{x.Group, x.Priority}
			places[key] = append(places[key], i)
		}
	}
	for _, h := range homes {
		for r := range repository.Priority(repository.Priorities) {
			key := contest{h.Group, r}
			if l.tenants[key] == nil && len(places[key]) > 0 {
				if l.tenants == nil {
					l.tenants = map[contest]*tenantOrder{}
				}
				l.tenants[key] = &tenantOrder{turns: map[string]float64{}}
			}
			if o := l.tenants[key]; o != nil {
				o.clock.Fairness = h.Fairness
				o.rearrange(l.askers, places[key])
			}
		}
	}
}

// bid is a request's claim to a turn of one of its tenants.
type bid struct {
	place  int // in Lender.askers
	tenant string
	turn   float64
}

// rearrange sorts the requests at the given places by their earliest bids.
func (o *tenantOrder) rearrange(askers []asker, places []int) {
	sorted := make([]asker, 0, len(places))
	for _, b := range o.collectBids(askers, places) {
		if x := &askers[b.place]; x.next == "" {
			x.next = b.tenant
			sorted = append(sorted, *x)
		}
	}
	for i, at := range places {
		askers[at] = sorted[i]
	}
}

// collectBids returns the bids, earliest first. A tenant that several partitions list bids its next turn in the first of them, the turn
// after that in the second, and so on.
func (o *tenantOrder) collectBids(askers []asker, places []int) (bids []bid) {
	next := map[string]float64{}
	for _, at := range places {
		x := &askers[at]
		for _, tenant := range x.Tenants {
			if tenant == "" {
				break
			}
			if _, drawn := o.turns[tenant]; !drawn {
				o.turns[tenant] = o.clock.Draw(tenant, 0)
			}
			turn := max(o.turns[tenant], next[tenant])
			bids, next[tenant] = append(bids, bid{at, tenant, turn}), turn+float64(slices.Max(x.Need[:]))/float64(o.clock.Weight(tenant))
		}
	}
	if len(o.turns) > len(next)+maxAbsentTenants {
		maps.DeleteFunc(o.turns, func(tenant string, _ float64) bool { return next[tenant] == 0 })
	}
	o.uneven = len(bids) != len(next)*len(places)
	slices.SortStableFunc(bids, func(a, b bid) int { return cmp.Compare(a.turn, b.turn) })
	return bids
}

// chargeTenants counts each new loan against its tenant's share. A loan for the wrong tenant's lane is held back instead: the amount
// stays reserved until the partition has asked again.
func (l *Lender) chargeTenants(accounts []account) {
	behind := map[contest]bool{}
	for i := range accounts {
		x := &accounts[i]
		if x.next == "" || !x.asks() { // a request lacks nothing while the grant that will use its share is still in flight
			continue
		}
		key := contest{x.Group, x.Priority}
		o := l.tenants[key]
		x.uneven = o.uneven
		switch {
		case x.waits() && behind[key]: // its tenant may change several times before its turn comes
		case x.next != x.Tenants[0]:
			x.target, x.answer.Tenant = x.share, x.next
		case !x.waits():
			o.clock.Charge(&ReadyLane{Tenant: x.next, Turn: o.turns[x.next]}, x.lentCost())
			o.turns[x.next], x.charged = o.clock.Draw(x.next, 0), true
		}
		behind[key] = true
	}
}

// lentCost returns the cost of the waiting lane's packets that the loan covers. Without a budget, each packet costs 1.
func (x *account) lentCost() (cost uint64) {
	for r, need := range x.Need {
		cost = max(cost, min(minus(x.target[r], x.Used[r]), need*x.Packets))
	}
	return max(cost, 1)
}
