package delivery

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

var dailyBudget = tenantLimit("*", repository.ResourceCost, 1500, aDay)

// restart stops the node, and starts another over its state. There, each call between partitions takes callTime, and so does each loan's command.
func (d *deliveryHarness) restart(callTime time.Duration) *deliveryHarness {
	d.stop()
	d.close()
	next := deliveryHarnessOver(d.t, d.state, func(s *harnessSettings) {
		s.relay.Partitions, s.stopped = len(d.taps), d
		s.delivery.CallLeader = func(ctx context.Context, _ repository.PartitionID, _ string, _ proto.Message, _ any) (bool, error) {
			return cadence.Sleep(ctx, callTime), ctx.Err()
		}
	})
	for _, p := range next.taps {
		p.mu.Lock()
		p.latency = callTime
		p.mu.Unlock()
	}
	return next
}

// toldWait returns the wait that the views state for a repository of the tenant "acme", in whole minutes.
func (d *deliveryHarness) toldWait(repo string) time.Duration {
	c, _ := d.groups.Group("g")
	untilMs := d.service.WhyWaiting(d.partition(repo).ID(), c.ID, "acme").UntilMs
	return max(time.Until(time.UnixMilli(untilMs)), 0).Round(time.Minute)
}

func TestSpentTenantsCostTheOthersNothingAfterARestart(t *testing.T) {
	const tenants = 10_000
	withLimits(t, 0, dailyBudget, func(t *testing.T, d *deliveryHarness) {
		d.update(tenantLimit("free", repository.ResourceCost, 0, 0))
		for some := range slices.Chunk(numbered(tenants), 200) {
			var list [][]byte
			for _, n := range some {
				p := actorstest.Packet(wire.PacketFields{RepoID: "t" + n + "/jobs", Cost: 1000})
				list = append(list, p, p)
			}
			d.publish(list...)
		}
		w := d.open(SessionConfig{Credit: 256})
		testkit.Equal(t, "first packets", len(w.workFor(500*time.Millisecond)), tenants)
		w.Close()
		d.update(perMinute(500))

		d = d.restart(5 * time.Millisecond)
		d.sendEach(10, 60, wire.PacketFields{RepoID: "free/", Cost: 1000})
		w, start := d.open(SessionConfig{Credit: 4}), time.Now()
		log := w.workFor(time.Minute)
		waited := time.Minute
		if len(log) > 0 {
			waited = log[0].at.Sub(start)
		}
		t.Logf("beside %d spent tenants, the tenant without limits waited %v, and got %d of 500 packets in a minute", tenants, waited, len(log))
		if waited > 250*time.Millisecond || len(log) < 485 || len(ofTenant(log, "free")) != len(log) {
			t.Error("want to wait for a few calls at most, and 97 % of the limit")
		}
		testkit.Equal(t, "its other packets", len(w.workFor(time.Minute)), 600-len(log))
		w.workFor(90 * time.Second) // the partitions return their shares
		before := d.entries()
		testkit.Equal(t, "packets and entries while only spent tenants wait", []any{len(w.workFor(2 * time.Minute)), d.entries()}, []any{0, before})
	})
}

func TestTenantWithoutRoomBorrowsNothing(t *testing.T) {
	for name, stop := range map[string]func(*deliveryHarness){
		"budget":    func(*deliveryHarness) {},
		"rate":      func(d *deliveryHarness) { d.update(tenantLimit("*", repository.ResourcePackets, 1, anHour)) },
		"in flight": func(d *deliveryHarness) { d.update(tenantLimit("*", repository.ResourceSlots, 1, 0)) },
		"paused":    func(*deliveryHarness) {},
	} {
		withTenants(t, byOwner, func(t *testing.T, d *deliveryHarness) {
			d.update(func(c *repository.GroupConfig) {
				c.RateLimit, c.RatePeriodMs, c.LeaseMs = 500, uint64(anHour), uint64(anHour)
			})
			if stop(d); name == "budget" {
				d.update(dailyBudget)
			}
			busy := d.open(SessionConfig{Credit: 1})
			d.sendCost("acme/running", 1000, 1)
			busy.take(1)
			if name == "paused" {
				d.pauseTenant("acme", true)
			}
			w := d.open(SessionConfig{Credit: 4})
			w.workFor(20 * time.Second)
			before := d.entries()
			d.sendCost("acme/next", 1000, 1)
			testkit.Equal(t, name+": packets, and entries", []any{len(w.workFor(20 * time.Second)), d.entries() - before}, []any{0, uint64(1)})
		})
	}
}

// withSpentTenant runs f while the tenant "acme" has 500 left of its daily budget. Its repository acme/a has waited for 20 minutes
// with two packets, which cost 1000 and 100.
func withSpentTenant(t *testing.T, f func(t *testing.T, d *deliveryHarness, w *testWorker)) {
	t.Helper()
	withTenants(t, dailyBudget, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 4})
		d.sendCost("acme/first", 1000, 1)
		w.workFor(time.Second)
		d.sendCost("acme/a", 1000, 1)
		d.sendCost("acme/a", 100, 1)
		testkit.Equal(t, "packets beyond the budget", len(w.workFor(20*time.Minute+time.Second)), 0)
		f(t, d, w)
	})
}

func (d *deliveryHarness) cancelFirst(repo string) {
	d.command(d.partition(repo), func(e *repository.EntryBuilder) { e.AddCancel(&repository.Withdraw{Repo: []byte(repo), Seq: 1}) })
}

func TestSleepingTenantWakesWhenItsPacketFits(t *testing.T) {
	for name, change := range map[string]func(*deliveryHarness){
		"a raised limit":     func(d *deliveryHarness) { d.update(tenantLimit("acme", repository.ResourceCost, 2000, aDay)) },
		"a cancelled packet": func(d *deliveryHarness) { d.cancelFirst("acme/a") },
		"a cheaper packet of a higher priority": func(d *deliveryHarness) {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: "acme/a", Cost: 1, Priority: highEnum}))
		},
	} {
		withSpentTenant(t, func(t *testing.T, d *deliveryHarness, w *testWorker) {
			testkit.Equal(t, "the stated wait", d.toldWait("acme/a"), 23*time.Hour+40*time.Minute)
			change(d)
			testkit.Equal(t, "packets after "+name, len(w.workFor(time.Second)), 1)
		})
	}
}

func TestCheapPacketsSleepAndWakeWithTheCostlyOneAhead(t *testing.T) {
	withSpentTenant(t, func(t *testing.T, d *deliveryHarness, w *testWorker) {
		d.sendEach(12, 1, wire.PacketFields{RepoID: "acme/", Cost: 1})
		testkit.Equal(t, "packets that overtake", len(w.workFor(5*time.Second)), 0)
		for i := range 12 {
			testkit.Equal(t, "the stated wait", d.toldWait(fmt.Sprint("acme/", i)), 23*time.Hour+40*time.Minute)
		}
		d.cancelFirst("acme/a")
		testkit.Equal(t, "packets after the cancel", len(w.workFor(time.Second)), 13)
	})
}

func TestTenantIsToldItsWaitWhileTheWorkerIsBusyAndWakesAfterARefund(t *testing.T) {
	withTenants(t, dailyBudget, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 1})
		d.sendCost("acme/running", 1000, 1)
		s := dones(w.take(1))[0]
		d.sendCost("acme/a", 1000, 1)
		actorstest.Pass(10 * time.Second)
		testkit.Equal(t, "the stated wait", d.toldWait("acme/a"), 24*time.Hour)
		s.Cost = new(uint32(500))
		w.settle(s).want("OK")
		testkit.Equal(t, "packets after the refund", len(w.workFor(time.Second)), 1)
	})
}

func TestTenantIsToldWhenEnoughHasExpired(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceCost, 1500, 20*60_000), func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 4})
		for i := range 5 {
			d.sendCost(fmt.Sprint("acme/", i), 250, 1)
			w.workFor(2 * time.Minute)
		}
		d.sendCost("acme/a", 1000, 1) // fits once three of the five charges have expired
		w.workFor(time.Second)
		testkit.Equal(t, "the stated wait", d.toldWait("acme/a"), 14*time.Minute)
		testkit.Equal(t, "packets before that time", len(w.workFor(14*time.Minute)), 0)
		testkit.Equal(t, "packets at that time", len(w.workFor(2*time.Second)), 1)
	})
}

func TestCostlyLowPriorityStarvesNoCheapHighOneUnderTheGroupsLimit(t *testing.T) {
	withTenants(t, dailyBudget, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 10, 5000 })
		w := d.open(SessionConfig{Credit: 4})
		d.sendCost("acme/first", 1000, 1)
		w.workFor(time.Second)
		d.sendEach(8, 1, wire.PacketFields{RepoID: "acme/low", Cost: 1000, Priority: lowEnum})
		d.sendEach(8, 15, wire.PacketFields{RepoID: "acme/high", Cost: 1, Priority: highEnum})
		testkit.Equal(t, "packets", len(w.workFor(80*time.Second)), 120)
	})
}
