package fair

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// In a group with tenants, turns among the partitions would be unfair: a tenant with repositories in one partition would get only some of
// that partition's turns. So each request lists the tenants that wait in its partition, and the Lender tracks the tenants' turns.
//
// The tenant with the earliest turn gets the first place in the queue, in one of the partitions that list it. If the lane that waits
// there belongs to another tenant, the answer names the tenant, and the partition asks again for that tenant's lane. Requests exchange
// places only within their group and priority, so the turns of groups and priorities stay as they are.
//
// Before that, the groups of a shared limit take turns in the same way, like tenants with equal weights.

// ListedTenants is the most tenants that a ShareRequest lists. Further tenants wait for their turns in the partition.
const ListedTenants = 64

// maxAbsentTenants is how many tenants keep their next turn while no request lists them. A tenant with a single repository is absent
// during each of its leases, and would otherwise lose every other turn.
const maxAbsentTenants = 1024

// contest identifies the requests that take turns with each other: those of a group's tenants, or those of all groups.
type contest struct {
	group    repository.GroupID
	ofGroups bool
	priority repository.Priority
}

// entrants returns the tenants or the group that a request enters in the contest, and the first resource that counts towards its cost.
func (c contest) entrants(x *queuedRequest) (names []string, from int) {
	switch {
	case x.Ticket == 0 || x.charged:
		return nil, 0
	case c.ofGroups:
		return []string{groupName(x.Group)}, repository.SetResources
	}
	if n := slices.Index(x.Tenants[:], ""); n >= 0 {
		return x.Tenants[:n], 0
	}
	return x.Tenants[:], 0
}

func groupName(id repository.GroupID) string { return strconv.Itoa(int(id)) }

// turnOrder holds the turns of a contest.
type turnOrder struct {
	weights repository.Fairness
	servedTurns
	turns map[string]float64 // the next turn of each tenant or group

	unserved    map[string]bool // the tenants or groups that have had no loan yet
	lastName    string          // the tenant or group of the latest bid
	contestedAt time.Duration   // when two successive bids last came from different tenants or groups
	behindAt    time.Duration   // when a loan last went to a tenant or group whose turn others had passed

	// These fields are for lender_overdue.go.
	first  string             // the first tenant or group that waited in the last Plan
	period time.Duration      // of the budget that it lacked, or 0
	waited map[string]float64 // how long each has been first since its last turn, in periods
}

// orderByTurns moves the requests of the groups and tenants with the earliest turns to the front.
func (l *loanQueue) orderByTurns(homes []*Home) {
	for i := range l.requests {
		l.requests[i].behind = false
	}
	for r := range repository.Priority(repository.Priorities) {
		if len(homes) > 1 {
			l.rearrange(contest{ofGroups: true, priority: r}, repository.Fairness{})
		}
	}
	for i := range l.requests {
		l.requests[i].nextTenant, l.requests[i].bids = "", nil
	}
	for _, h := range homes {
		for r := range repository.Priority(repository.Priorities) {
			l.rearrange(contest{group: h.Group, priority: r}, h.Fairness)
		}
	}
}

// bid says that a request could use a turn of its group, or of one of its tenants.
type bid struct {
	place int // in loanQueue.requests
	name  string
	turn  float64
}

// A "cycle" is the virtual time between two turns of a tenant. A new tenant's first turn is half a cycle away, so it precedes the
// next turn of a tenant that was just served. It takes newcomersPerCycle first turns to advance the virtual time by one cycle.
const newcomersPerCycle = 3

// overdueTurn precedes all other turns.
const overdueTurn = -1

// rearrange sorts a contest's requests by their earliest bids.
func (l *loanQueue) rearrange(c contest, weights repository.Fairness) {
	var places []int
	for i := range l.requests {
		if x := &l.requests[i]; x.Priority == c.priority && (c.ofGroups || x.Group == c.group) {
			if names, _ := c.entrants(x); len(names) > 0 {
				places, x.bids = append(places, i), nil
			}
		}
	}
	if len(places) == 0 {
		return
	}
	if l.orders == nil {
		l.orders = map[contest]*turnOrder{}
	}
	if l.orders[c] == nil {
		l.orders[c] = &turnOrder{turns: map[string]float64{}, unserved: map[string]bool{}, waited: map[string]float64{}}
	}
	l.orders[c].weights = weights
	var order []int
	for _, b := range l.orders[c].collectBids(c, l.requests, places) {
		x, o := &l.requests[b.place], l.orders[c]
		if o.lastName != "" && o.lastName != b.name {
			o.contestedAt = l.plannedAt
		}
		o.lastName = b.name
		if x.bids = append(x.bids, b.name); len(x.bids) == 1 {
			x.nextTenant, order = b.name, append(order, b.place)
			x.behind = x.behind || b.turn < o.now || o.unserved[b.name]
		}
	}
	sorted := make([]queuedRequest, len(order))
	for i, at := range order {
		sorted[i] = l.requests[at]
	}
	for i, at := range places {
		l.requests[at] = sorted[i]
	}
}

// collectBids returns the bids, earliest first, and gives each new tenant or group its first turn. If several partitions list a
// tenant, the first of them bids its next turn, the second the turn after that, and so on.
func (o *turnOrder) collectBids(c contest, requests []queuedRequest, places []int) (bids []bid) {
	next := map[string]float64{}
	for _, at := range places {
		x := &requests[at]
		names, from := c.entrants(x)
		for _, name := range names {
			if _, drawn := o.turns[name]; !drawn {
				o.turns[name], o.unserved[name] = o.now+o.step(name, 1)/2, true
			}
			b := bid{at, name, max(o.turns[name], next[name])}
			following := b.turn + o.step(name, slices.Max(x.Need[from:]))
			if next[name] == 0 && o.isOverdue(name) {
				b.turn = overdueTurn
			}
			bids, next[name] = append(bids, b), following
		}
	}
	if len(o.turns) > len(next)+maxAbsentTenants {
		isAbsent := func(name string, _ float64) bool { return next[name] == 0 }
		maps.DeleteFunc(o.turns, isAbsent)
		maps.DeleteFunc(o.waited, isAbsent)
		maps.DeleteFunc(o.unserved, func(name string, _ bool) bool { return next[name] == 0 })
	}
	slices.SortStableFunc(bids, func(a, b bid) int { return cmp.Compare(a.turn, b.turn) })
	return bids
}

// step returns how far a cost moves the turn of a tenant or group.
func (o *turnOrder) step(name string, cost uint64) float64 {
	return float64(cost) / float64(o.weights.WeightOf(name))
}

// charge counts a loan, and sets the next turn. Loans are not served strictly in turn, because a partition is missing from the
// queue during each grant, and a tenant during the leases of its repositories. So a tenant keeps its place if it is up to one cycle
// behind. If it is further behind, it catches up on at most keptLeases loans.
func (o *turnOrder) charge(name string, cost uint64, at time.Duration) {
	if o.turns[name] < o.now {
		o.behindAt = at
	}
	turn := o.turns[name]
	if o.unserved[name] {
		o.recordServed(min(turn, o.now+o.step(name, 1)/newcomersPerCycle))
	} else {
		o.recordServed(turn)
	}
	delete(o.unserved, name)
	if o.now-turn > float64(cost) {
		turn = max(turn, o.oldestKept())
	}
	o.turns[name] = turn + o.step(name, cost)
	if name != o.first || o.isOverdue(name) { // a cheap packet that passes the first request does not restart its wait
		delete(o.waited, name)
	}
}

// chargeTurns counts each new loan in the turns of its tenant and its group. A loan for the wrong tenant's lane is deferred
// instead: the amount stays reserved until the partition has asked again.
func (l *loanQueue) chargeTurns(allotments []allotment) {
	hasEarlier := map[contest]bool{}
	for i := range allotments {
		x := &allotments[i]
		if x.charged || !x.needsLoan() { // a request lacks nothing while the grant that will use its share is still in flight
			continue
		}
		l.noteFirst(x)
		key := contest{group: x.Group, priority: x.Priority}
		switch {
		case x.isShort() && (hasEarlier[key] || x.nextTenant == ""): // its tenant may change several times before its turn comes
			continue
		case x.isForWrongTenant():
			x.target, x.answer.Tenant = x.share, x.nextTenant
		case !x.isShort():
			x.charged = true
			if x.nextTenant != "" {
				l.orders[key].charge(x.nextTenant, x.lentCost(0), l.plannedAt)
			}
			if o := l.orders[contest{ofGroups: true, priority: x.Priority}]; o != nil {
				o.charge(groupName(x.Group), x.lentCost(repository.SetResources), l.plannedAt)
			}
		}
		hasEarlier[key] = true
	}
}

// isForWrongTenant reports whether the waiting lane is not that of the tenant whose turn it is. After a reply has named another tenant, the
// lane is unknown until the next request. A loan would then use one tenant's turn for another tenant's packet.
func (x *allotment) isForWrongTenant() bool {
	return !x.charged && (x.redirected || x.nextTenant != x.Tenants[0])
}

// chargeReusedShare counts a wait that has ended without a loan: the partition has reused a share of its own. Otherwise the
// turns would stand still, and each answer would name the same tenants. A partition with a cap of 0 cannot have reused
// anything: its wait has ended for another reason, such as the tenant's own limit.
func (l *loanQueue) chargeReusedShare(x *queuedRequest) {
	o := l.orders[contest{group: x.Group, priority: x.Priority}]
	if o != nil && x.Ticket != 0 && !x.charged && x.Tenants[0] != "" && x.Queued && x.Cap[x.Lacks] > 0 {
		o.charge(x.Tenants[0], slices.Max(x.Need[:]), l.plannedAt)
	}
}

// lentCost returns the cost of the waiting lane's packets that the loan covers, in the resources from the given one on. Without a
// budget, each packet costs 1.
func (x *allotment) lentCost(from int) (cost uint64) {
	for r := from; r < repository.Resources; r++ {
		cost = max(cost, min(minus(x.target[r], x.Used[r]), x.Need[r]*x.Packets))
	}
	return max(cost, 1)
}

// contestTimes returns when different tenants or groups last competed for the limits of group g, and when a loan last went to one
// that had missed its turn. Group 0 stands for the shared limit.
func (l *loanQueue) contestTimes(g repository.GroupID) (contestedAt, behindAt time.Duration) {
	for c, o := range l.orders {
		if g == 0 || c.group == g {
			contestedAt, behindAt = max(contestedAt, o.contestedAt), max(behindAt, o.behindAt)
		}
	}
	return contestedAt, behindAt
}
