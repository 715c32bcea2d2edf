package fair

import (
	"maps"

	"github.com/waystation/waystation/actors/repository"
)

// TenantClock shares a group's deliveries among its tenants, by weighted fair queueing. Each priority has a virtual
// time. A delivery moves its tenant's next turn ahead by the delivery's cost divided by the tenant's weight. A turn is never
// earlier than the virtual time, so an idle tenant accumulates no credit. The zero value is ready for use.
//
// All partitions that a node leads draw from one clock. So a tenant gets the same share whether its lanes are in one of
// these partitions or in all.
type TenantClock struct {
	// Fairness has the tenants' weights.
	Fairness   repository.Fairness
	priorities [repository.Priorities]virtualTime
}

type virtualTime struct {
	now     float64            // the latest turn that was served
	last    map[string]float64 // each tenant's latest turn, plus what it still owes; entries up to `now` have no effect
	sweepAt int
}

const (
	minSweep = 64
	// maxDebtors limits the tenants whose turns are remembered. It is reached only if new tenants keep all workers
	// busy, because the virtual time then hardly advances.
	maxDebtors = 1 << 16
)

// Weight returns the tenant's weight, which is at least 1.
func (c *TenantClock) Weight(tenant string) int { return int(c.Fairness.WeightOf(tenant)) }

// Draw returns the turn of the tenant's next lane. Lower turns go first. It assumes a cost of 1, which Charge corrects.
func (c *TenantClock) Draw(tenant string, priority repository.Priority) float64 {
	v := &c.priorities[priority]
	return v.advance(tenant, v.now, 1/float64(c.Weight(tenant)))
}

// Refund undoes the tenant's last Draw.
func (c *TenantClock) Refund(tenant string, priority repository.Priority) {
	c.priorities[priority].advance(tenant, 0, -1/float64(c.Weight(tenant)))
}

// Charge records that a lane was granted. cost is at least 1.
func (c *TenantClock) Charge(l *ReadyLane, cost uint64) {
	v := &c.priorities[l.Priority]
	v.now = max(v.now, l.Turn)
	v.advance(l.Tenant, v.now, float64(cost-1)/float64(c.Weight(l.Tenant)))
}

// following charges a turn of the Lender, and returns the tenant's next one. Loans are not served strictly in turn, because a
// partition is missing from the queue during each grant. So a tenant keeps its place if others have passed it by at most one round.
// Otherwise a single early loan would cost a tenant of weight 10 up to ten turns. A round is one unit of cost: a round of the
// packet's own cost gave expensive packets more than their share.
func (c *TenantClock) following(tenant string, turn float64, cost uint64) float64 {
	v := &c.priorities[0]
	if v.now = max(v.now, turn); v.now-turn > 1 {
		turn = v.now
	}
	return v.advance(tenant, turn, float64(cost)/float64(c.Weight(tenant)))
}

// latest returns the tenant's latest turn, or the virtual time if that is later.
func (c *TenantClock) latest(tenant string, priority repository.Priority) float64 {
	v := &c.priorities[priority]
	return max(v.last[tenant], v.now)
}

// advance moves a tenant's latest turn by step, starting no earlier than from, and returns the result.
func (v *virtualTime) advance(tenant string, from, step float64) float64 {
	if len(v.last) >= v.sweepAt {
		v.sweep()
	}
	turn := max(v.last[tenant], from) + step
	v.last[tenant] = turn
	return turn
}

// sweep forgets the tenants that owe nothing. If too many remain, it cancels all debts.
func (v *virtualTime) sweep() {
	maps.DeleteFunc(v.last, func(_ string, turn float64) bool { return turn <= v.now })
	if len(v.last) >= maxDebtors || v.last == nil {
		for _, turn := range v.last {
			v.now = max(v.now, turn)
		}
		v.last = map[string]float64{}
	}
	v.sweepAt = max(2*len(v.last), minSweep)
}
