package fair

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Turns only order the requests that wait at the same moment. That is not enough when a rate limit or a budget frees many packets at
// once: the tenant with the most lanes, or the group with the fastest workers, would use them all while the others are busy.
//
// So one rule applies to all "rivals", which are the tenants of a group, or the groups of a shared limit. A rival may borrow only if
// enough stays free for each other rival to catch up with it. That "reserve" is never more than the other rival has waiting, or than
// its leases can finish within the limit's period. Reserves only delay loans, so no limit depends on them.

// readReports updates the rivals from the partitions' reports. A node of an earlier release sends none, and its use would not
// be counted. So nothing is reserved while such a node borrows.
func (l *loanQueue) readReports(homes []*Home, accounts []account, now time.Duration) {
	known := l.tenantRivals
	if l.tenantRivals = map[repository.GroupID]*rivalry{}; len(accounts) == 0 || slices.ContainsFunc(accounts, func(x account) bool { return x.Report == nil }) {
		l.groupRivals = rivalry{}
		return
	}
	l.groupRivals.begin(homes[0], repository.SetResources, now)
	for _, h := range homes {
		if l.tenantRivals[h.Group] = known[h.Group]; known[h.Group] == nil {
			l.tenantRivals[h.Group] = &rivalry{}
		}
		l.tenantRivals[h.Group].begin(h, 0, now)
	}
	for i := range accounts {
		x := &accounts[i]
		x.groups, x.tenants, x.order = &l.groupRivals, l.tenantRivals[x.Group], l.orders[contest{group: x.Group, priority: x.Priority}]
		x.readReport()
	}
	if l.groupRivals.isOpening() && slices.ContainsFunc(accounts, func(x account) bool { return x.Ticket != 0 }) {
		for _, h := range homes {
			if x := l.groupRivals.rival(groupName(h.Group), 1); !x.asks && x.Leases == 0 {
				x.backlog, x.intervalEnd = unseenLanes, now
			}
		}
	}
	l.groupRivals.review()
	for _, v := range l.tenantRivals {
		v.review()
	}
}

func (x *account) readReport() {
	if x.counted == nil { // the grants so far were made before this Lender knew the partition
		x.counted = x.Report
	}
	group := x.groups.rival(groupName(x.Group), 1)
	for _, t := range x.Report.Tenants {
		packets, cost := t.grantsSince(x.counted)
		if t.Tenant != "" {
			tenant := x.tenants.rival(t.Tenant, x.stock.Fairness.WeightOf(t.Tenant))
			x.tenants.count(tenant, packets, cost)
			tenant.add(t.Work)
			tenant.partitions++
			tenant.asks = tenant.asks || slices.Contains(x.Tenants[:], t.Tenant)
		}
		t.Ready = false // a group's ready lanes do not show that it has a worker
		x.groups.count(group, packets, cost)
		group.add(t.Work)
	}
	x.counted = x.Report
	group.partitions += unseenLanes // a group can use a large loan
	group.asks = group.asks || x.Ticket != 0 && !x.lacksOwnLimit()
	var unused repository.Amount
	for r, share := range x.share {
		unused[r] = minus(share, x.Report.Used[r])
	}
	x.countLoan(x.loanTenant(), &unused)
}

func (x *account) lacksOwnLimit() bool {
	for r, n := range x.lack[:repository.SetResources] {
		if n > x.stock.supplies[r].free {
			return true
		}
	}
	return false
}

func (x *account) countLoan(tenant string, amount *repository.Amount) {
	if x.groups != nil {
		x.groups.lend(groupName(x.Group), amount, amount)
		x.tenants.lend(tenant, amount, &x.lastNeed)
	}
}

// reserveFor returns how much of resource r must stay free after a loan for a lane of the given tenant. What is
// reserved for the group's other tenants will also be the group's use, so the other groups get a reserve for it too.
func (x *account) reserveFor(tenant *rival, r int, order *turnOrder) uint64 {
	own := x.tenants.reserve(tenant, r, x.Priority, 0, order)
	all := own + x.groups.reserve(x.groups.rivals[groupName(x.Group)], r, x.Priority, own, nil)
	return min(all, minus(x.stock.Limit[r], x.needOf(tenant, r))) // every packet fits into an empty window
}

// needOf estimates what a tenant's next packet needs. It ignores the waiting lane's cost. Otherwise the choice of a tenant would change
// with the lane that it has chosen, and two tenants could replace each other for ever.
func (x *account) needOf(tenant *rival, r int) uint64 {
	if tenant == nil || x.Need[r] == 0 {
		return x.Need[r]
	}
	return uint64(need(r, tenant))
}

// chooseTenant sets x.next to the first of the request's tenants whose loan leaves the reserves free. If there is none, it returns
// false. The request then waits, but unlike a request that saves up for its packet, it leaves the free amount to the later requests.
func (x *account) chooseTenant() bool {
	if x.groups == nil || x.overdue {
		return true
	}
	var short [repository.Resources]bool
	for i := range max(len(x.bids), 1) {
		if len(x.bids) > 0 {
			x.next = x.bids[i]
		}
		tenant := x.tenants.rivals[x.next]
		for r, supply := range x.stock.supplies {
			reserve := x.reserveFor(tenant, r, x.order)
			short[r] = reserve > 0 && x.needOf(tenant, r)+reserve > supply.free
		}
		if short == [repository.Resources]bool{} {
			return true
		}
	}
	x.noteShortages(&x.lack)
	if x.next, x.held = "", !x.waits(); x.held {
		x.short = short
	}
	return false
}

// spare returns how much of resource r the partition may borrow for further lanes. Any of its tenants may use that amount, and each
// packet raises the reserves of all rivals.
func (x *account) spare(r int) uint64 {
	free := x.stock.supplies[r].free
	if x.groups == nil {
		return free
	}
	leader, parts := x.tenants.leader(r), 1.0
	if weight, n := x.tenants.contenders(); n > 1 && x.tenants.periods[r] > 0 {
		parts = weight
	}
	if weight, n := x.groups.contenders(); n > 1 && x.groups.periods[r] > 0 {
		parts *= weight
	}
	return uint64(float64(minus(free, x.reserveFor(leader, r, nil))) / parts)
}

// isContested reports whether several rivals have work for resource r.
func (x *account) isContested(r int) bool {
	return x.groups != nil && slices.ContainsFunc([]*rivalry{x.groups, x.tenants}, func(v *rivalry) bool {
		_, n := v.contenders()
		return v.periods[r] > 0 && n > 1
	})
}
