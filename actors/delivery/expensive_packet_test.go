package delivery

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

const budgetPeriod = 10 * time.Second

func tenantsWithBudget(c *repository.GroupConfig) {
	c.FairBy, c.Budget, c.BudgetPeriodMs = "owner", 1000, uint64(budgetPeriod.Milliseconds())
}

// wantExpensivePacketsServed sends three expensive packets of the kind "big", four periods apart, and calls tick every two seconds.
// The first worker must start each packet within three periods.
func (d *deliveryHarness) wantExpensivePacketsServed(t *testing.T, cost uint32, tick func(i int), first *slowWorker, others ...*slowWorker) {
	t.Helper()
	var log []timedDelivery
	var workers sync.WaitGroup
	workers.Go(func() { log = first.runFor(13 * budgetPeriod) })
	for _, w := range others {
		workers.Go(func() { w.runFor(13 * budgetPeriod) })
	}
	var sent []time.Time
	for i := range 65 {
		if i%20 == 5 {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: fmt.Sprint("big/", len(sent)), Kind: "big", Cost: cost}))
			sent = append(sent, time.Now())
		}
		tick(i)
		actorstest.Pass(2 * time.Second)
	}
	workers.Wait()
	for n, at := range sent {
		if i := slices.IndexFunc(log, func(x timedDelivery) bool { return x.Repo == fmt.Sprint("big/", n) }); i < 0 {
			t.Errorf("expensive packet %d was not delivered", n)
		} else if waited := log[i].at.Sub(at); waited > 3*budgetPeriod {
			t.Errorf("expensive packet %d has waited %v", n, waited)
		}
	}
}

func TestOccasionalCheapPacketsOfOtherTenantsStarveNoExpensiveOne(t *testing.T) {
	for _, tenants := range []int{11, 60} {
		t.Run(fmt.Sprint(tenants), func(t *testing.T) {
			withLimits(t, 5*time.Millisecond, tenantsWithBudget, func(t *testing.T, d *deliveryHarness) {
				halfTheBudget := func(i int) { d.sendCost(fmt.Sprint("c", i%tenants, "/", i), 100, 1) }
				d.wantExpensivePacketsServed(t, 650, halfTheBudget, d.hire("g", crew{4, time.Millisecond}))
			})
		})
	}
}

func TestSlowTenantsWithBacklogsStarveNoExpensivePacket(t *testing.T) {
	withLimits(t, 5*time.Millisecond, tenantsWithBudget, func(t *testing.T, d *deliveryHarness) {
		for i := range 8 {
			d.sendCost(fmt.Sprint("c", i, "/api"), 20, 100)
		}
		d.wantExpensivePacketsServed(t, 650, func(int) {}, d.hire("g", crew{16, 3 * time.Second}))
	})
}

// withSharedBudget runs a test with two groups that share a budget of 1,000: "h" takes the kind "small", and "documents" the kind "big".
func withSharedBudget(t *testing.T, test func(*testing.T, *deliveryHarness)) {
	var budget repository.LimitSet
	budget.SetWindows(repository.ResourceCost, []repository.Limit{{Most: 1000, Period: repository.Period(budgetPeriod.Milliseconds())}})
	withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		d.groupOfKinds("h", "small")
		d.groupOfKinds("documents", "big")
		d.shareLimit(budget, "documents")
		test(t, d)
	})
}

func TestCheapPacketsOfAnotherGroupStarveNoExpensiveOne(t *testing.T) {
	withSharedBudget(t, func(t *testing.T, d *deliveryHarness) {
		trickle := func(i int) {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: fmt.Sprint("c", i), Kind: "small", Cost: 20}))
		}
		d.wantExpensivePacketsServed(t, 950, trickle, d.hire("documents", crew{4, time.Millisecond}), d.hire("h", crew{4, time.Millisecond}))
	})
}

func TestExpensivePacketsGetOnlyTheirShareOfABudgetThatOthersUseUp(t *testing.T) {
	withLimits(t, 5*time.Millisecond, tenantsWithBudget, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(30, 3, wire.PacketFields{RepoID: "big/", Cost: 600})
		for i := range 5 {
			d.sendEach(4, 75, wire.PacketFields{RepoID: fmt.Sprint("c", i, "/"), Cost: 100})
		}
		// The run is so long that one expensive packet is far less than a tenth.
		got := byLetter(d.hire("g", crew{16, time.Second}).runFor(108*budgetPeriod), "bc")
		wantWithinATenth(t, "expensive packets", got, float64(got[1])/5/6)
	})
}
