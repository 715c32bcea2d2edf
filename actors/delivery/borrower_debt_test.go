package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Packets cost more than their senders estimated, and the handlers report the real cost. Once the reported costs exhaust the budget, all
// partitions must stop delivering. When the budget is almost spent, each handler may be running a packet at its estimate, and may start
// one more before its report takes effect.
func TestReportedCostStopsAllPartitions(t *testing.T) {
	const minutes = 3
	for _, c := range []struct {
		budget, estimate, cost, handlers uint32
		each                             time.Duration
		urgent                           int
	}{
		{1000, 100, 500, 1, 2 * time.Second, 0},
		{1000, 1, 300, 1, 2 * time.Second, 0},
		{1000, 1, 300, 1, 20 * time.Millisecond, 0},
		{1000, 1, 300, 1, 2 * time.Second, 20},
		{10_000, 1, 500, 4, 2 * time.Second, 0},
		{8_100, 1, 500, 4, 2 * time.Second, 0},
		{10_000, 400, 500, 4, 2 * time.Second, 0},
		{10_000, 500, 500, 4, 2 * time.Second, 0},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			withLimits(t, time.Millisecond, func(g *repository.GroupConfig) {
				g.Budget, g.BudgetPeriodMs = uint64(c.budget), 60_000
			}, func(t *testing.T, d *deliveryHarness) {
				for _, repo := range numbered(200) {
					d.sendCost(repo, c.estimate, 1)
				}
				if c.urgent > 0 {
					d.sendPriority("h", c.urgent, "35")
				}
				w := &slowWorker{testWorker: d.open(SessionConfig{Credit: c.handlers}), each: c.each, cost: &c.cost}
				var log []timedDelivery
				for start := time.Now(); w.priorities(t, 1) != "" && time.Since(start) < minutes*time.Minute; {
					log = append(log, timedDelivery{at: time.Now()})
				}
				filling := int((c.budget + c.cost - 1) / c.cost)
				unreported := int(c.handlers * (c.cost - c.estimate) / c.cost)                                                               // in packets: what the running ones cost beyond their estimates
				if most := busiestWindow(log, time.Minute); most > filling+unreported+int(c.handlers) || len(log) < minutes*filling*97/100 { // a charge counts for 62 s
					t.Fatalf("%d packets in %d minutes, at most %d in one; %d fill the budget", len(log), minutes, most, filling)
				}
			})
		})
	}
}
