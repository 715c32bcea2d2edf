package fair

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// After an expensive packet, a tenant's next turn is far away, and only the other tenants' use brings it closer. If they use little, their
// cheap packets would interrupt the saving for its next expensive packet for many periods, while much of the budget stays unused.
//
// So the Lender measures how long a tenant or group is first in line for budget. After half a period in total, it is "overdue": its
// next loan precedes all turns. This keeps the weights intact: while the others use up the budget, one of them is first in line.

// isOverdue reports whether the tenant or group has been first for half a period since its last turn. A whole period is too long: cheap
// packets would then interrupt the saving until its very end, and each interruption costs another period.
func (o *turnOrder) isOverdue(name string) bool { return o.waited[name] >= 0.5 }

// countWaits adds the time since the last Plan to the waits of the tenants and groups that were first in line, and of the savers.
func (l *loanQueue) countWaits(now time.Duration) {
	for _, o := range l.orders {
		if o.period > 0 {
			o.waited[o.first] += float64(now-l.plannedAt) / float64(o.period)
		}
		o.first, o.period = "", 0
	}
	for r, s := range l.savers {
		if s.period > 0 {
			l.turns.waitedPeriods[r] += float64(now-l.plannedAt) / float64(s.period)
		}
	}
	l.plannedAt = now
}

// noteFirst records the request's tenant and group as first in line, if the request is short and no earlier one in its contest is.
func (l *loanQueue) noteFirst(x *allotment) {
	if len(x.bids) > 0 {
		l.orders[contest{group: x.Group, priority: x.Priority}].noteFirst(x.bids[0], x, 0)
	}
	if o := l.orders[contest{ofGroups: true, priority: x.Priority}]; o != nil {
		o.noteFirst(groupName(x.Group), x, repository.SetResources)
	}
}

func (o *turnOrder) noteFirst(name string, x *allotment, from int) {
	if o.first == "" && slices.Contains(x.short[from:], true) {
		o.first, o.period = name, x.lackedPeriod(from)
	}
}

// lackedPeriod returns the longest period among the budgets that the request waits for, from the given resource on, or 0.
func (x *allotment) lackedPeriod(from int) (period time.Duration) {
	for r := from; r < repository.Resources; r++ {
		if x.short[r] && repository.Resource(r).Kind() == repository.ResourceCost {
			period = max(period, x.stock.Periods[r])
		}
	}
	return period
}
