package fair

import (
	"maps"

	"github.com/waystation/waystation/actors/repository"
)

// TenantClock shares a group's deliveries among its tenants, by weighted fair queueing. Each priority has a virtual time. A
// delivery makes its tenant's next turn later by the delivery's cost divided by the tenant's weight. A turn is never much earlier
// than the virtual time, so an idle tenant accumulates no credit. The zero value is ready for use.
//
// All partitions that a node leads draw from one clock. So a tenant gets as many deliveries whether its lanes are in one of these
// partitions or in all. shared_clock.go extends that to the other nodes.
type TenantClock struct {
	// Fairness has the tenants' weights.
	Fairness   repository.Fairness
	priorities [repository.Priorities]virtualTime
}

type virtualTime struct {
	servedTurns
	last    map[string]float64 // each tenant's latest turn, plus the cost charged since; values up to oldestKept() have no effect
	sweepAt int
}

const (
	// A tenant keeps its turn while the other tenants get up to keptLeases leases. A tenant has no ready lane while its
	// repositories are leased, and would otherwise miss turns.
	keptLeases = 16
	minSweep   = 64
	// maxRememberedTenants limits the tenants whose turns are remembered. It is reached only if new tenants keep all workers
	// busy, because the virtual time then hardly advances.
	maxRememberedTenants = 1 << 16
)

// Weight returns the tenant's weight, which is at least 1.
func (c *TenantClock) Weight(tenant string) int { return int(c.Fairness.WeightOf(tenant)) }

// Draw returns the turn of the tenant's next lane. Lower turns go first. It assumes a cost of 1, which Charge corrects.
func (c *TenantClock) Draw(tenant string, priority repository.Priority) float64 {
	v := &c.priorities[priority]
	from := v.now
	if _, known := v.last[tenant]; known {
		from = v.oldestKept()
	}
	return v.advance(tenant, from, 1/float64(c.Weight(tenant)))
}

// Refund undoes the tenant's last Draw.
func (c *TenantClock) Refund(tenant string, priority repository.Priority) {
	c.priorities[priority].advance(tenant, 0, -1/float64(c.Weight(tenant)))
}

// Charge records that a lane was granted. cost is at least 1.
func (c *TenantClock) Charge(l *ReadyLane, cost uint64) {
	v := &c.priorities[l.Priority]
	v.recordServed(l.Turn)
	v.advance(l.Tenant, l.Turn, float64(cost-1)/float64(c.Weight(l.Tenant)))
}

// chargeElsewhere records leases of another node. The turn is that of the last one. It returns how far they move the tenant's turns.
func (c *TenantClock) chargeElsewhere(tenant string, priority repository.Priority, turn float64, cost uint64) float64 {
	v, step := &c.priorities[priority], float64(cost)/float64(c.Weight(tenant))
	v.recordServed(turn)
	v.advance(tenant, turn-step, step)
	return step
}

// latestTurn returns the tenant's latest turn, or the virtual time if that is later.
func (c *TenantClock) latestTurn(tenant string, priority repository.Priority) float64 {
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

// sweep forgets the tenants whose turns no longer matter. If too many remain, it moves the virtual time to the last turn and forgets all.
func (v *virtualTime) sweep() {
	maps.DeleteFunc(v.last, func(_ string, turn float64) bool { return turn <= v.oldestKept() })
	if len(v.last) >= maxRememberedTenants || v.last == nil {
		for _, turn := range v.last {
			v.now = max(v.now, turn)
		}
		v.last = map[string]float64{}
	}
	v.sweepAt = max(2*len(v.last), minSweep)
}

// servedTurns is a virtual time, together with its values before the last few leases.
type servedTurns struct {
	now    float64             // the latest turn that was served
	recent [keptLeases]float64 // the values of `now` before the latest leases
	leases uint64
}

// recordServed records that a turn was served.
func (v *servedTurns) recordServed(turn float64) {
	v.recent[v.leases%keptLeases] = v.now
	v.now, v.leases = max(v.now, turn), v.leases+1
}

// oldestKept returns the virtual time of keptLeases leases ago.
func (v *servedTurns) oldestKept() float64 { return v.recent[v.leases%keptLeases] }
