package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

const (
	anHour            = repository.Period(3_600_000)
	highEnum, lowEnum = 1, 2 // as in the public API
)

// tenantLimit limits one tenant, or all. A limit of 0 makes the tenant unlimited.
func tenantLimit(tenant string, kind repository.Resource, most uint64, period repository.Period) func(*repository.GroupConfig) {
	return func(c *repository.GroupConfig) {
		l := repository.TenantLimit{Tenant: tenant, Kind: kind}
		if most > 0 {
			l.Windows = []repository.Limit{{Most: most, Period: period}}
		}
		byOwner(c)
		c.SetTenantLimit(l)
	}
}

func ofTenant(log []timedDelivery, tenant string) []timedDelivery {
	return slices.DeleteFunc(slices.Clone(log), func(x timedDelivery) bool { return !strings.HasPrefix(x.Repo, tenant+"/") })
}

func TestTenantRateIsExactAndUsed(t *testing.T) {
	for _, repos := range []int{1, 40} {
		withTenants(t, tenantLimit("*", repository.ResourcePackets, 10, 60_000), func(t *testing.T, d *deliveryHarness) {
			d.update(tenantLimit("paid", repository.ResourcePackets, 30, 60_000))
			d.update(tenantLimit("own", repository.ResourcePackets, 0, 0))
			for _, tenant := range []string{"free", "paid", "own"} {
				d.sendEach(repos, 200/repos, wire.PacketFields{RepoID: tenant + "/"})
			}
			log := d.open(SessionConfig{Credit: 16}).workFor(5 * time.Minute)
			for tenant, want := range map[string][]int{"free": {50, 10}, "paid": {150, 30}, "own": {200, 200}} {
				got := ofTenant(log, tenant)
				testkit.Equal(t, tenant+": packets, and the most in a minute", []int{len(got), busiestWindow(got, time.Minute)}, want)
			}
		})
	}
}

func TestTenantsAtTheirLimitDelayNobody(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourcePackets, 1, anHour), func(t *testing.T, d *deliveryHarness) {
		const tenants = 700 // more than the windows of all partitions admit
		w := d.open(SessionConfig{Credit: 4})
		d.sendEach(600, 1, wire.PacketFields{RepoID: "flood/"})
		for i := range tenants {
			d.send(fmt.Sprint("t", i, "/api"), 2)
		}
		testkit.Equal(t, "first packets", len(w.workFor(time.Minute)), tenants+1)
		before := d.entries()
		testkit.Equal(t, "packets and entries at the limit", []any{len(w.workFor(5 * time.Minute)), d.entries()}, []any{0, before})
		d.send("new/api", 1)
		testkit.Equal(t, "the new tenant's packet", len(w.atOnce()), 1)
		d.update(tenantLimit("flood", repository.ResourcePackets, 0, 0))
		testkit.Equal(t, "packets after an upgrade", len(w.workFor(time.Second)), 599)
	})
}

func TestTenantsRepositoriesTakeTurnsWithinItsLimit(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceSlots, 1, 0), func(t *testing.T, d *deliveryHarness) {
		d.sendEach(8, 50, wire.PacketFields{RepoID: "acme/"})
		w, seen := d.open(SessionConfig{Credit: 8}), map[string]bool{}
		for range 24 {
			actorstest.Pass(time.Second)
			got := w.atOnce()
			if len(got) != 1 {
				t.Fatalf("%d packets are in flight", len(got))
			}
			seen[got[0].Repo] = true
			w.allDone(got)
		}
		testkit.Equal(t, "repositories", len(seen), 8)
	})
}

func TestTenantBudgetCountsTheReportedCost(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceCost, 1000, anHour), func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 8})
		d.sendCost("acme/huge", 1001, 1)
		d.sendEach(8, 1, wire.PacketFields{RepoID: "acme/", Cost: 600})
		for _, cost := range []uint32{100, 100, 300} {
			actorstest.Pass(time.Second)
			got := w.atOnce()
			if len(got) != 1 || got[0].Repo == "acme/huge" {
				t.Fatalf("before the cost %d: got %v", cost, got)
			}
			s := dones(got)[0]
			s.Cost = &cost
			w.settle(s).want("OK")
		}
		testkit.Equal(t, "packets beyond the budget", len(w.workFor(50*time.Minute)), 0)
		testkit.Equal(t, "packets in the next hour", len(w.workFor(20*time.Minute)), 1)
	})
}

func TestGroupDoesNotSaveUpForAStoppedTenant(t *testing.T) {
	for _, action := range []repository.TenantAction{repository.PauseTenant, repository.CopyHold} {
		withTenants(t, byOwner, func(t *testing.T, d *deliveryHarness) {
			d.update(func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 100, 120_000 })
			change := func(action repository.TenantAction) {
				hold := repository.TenantHold{AtMs: time.Now().UnixMilli(), UntilMs: time.Now().Add(time.Hour).UnixMilli()}
				d.changeTenant(&repository.TenantChange{Tenant: "costly", Action: action, Hold: hold})
			}
			w := d.open(SessionConfig{Credit: 8})
			d.sendCost("cheap/first", 40, 1)
			testkit.Equal(t, "the first packet", len(w.workFor(time.Second)), 1)
			d.sendCost("costly/1", 70, 1)
			w.workFor(time.Second)
			d.sendEach(8, 1, wire.PacketFields{RepoID: "cheap/", Cost: 1})
			testkit.Equal(t, "packets while the group saves up", len(w.workFor(20*time.Second)), 0)
			change(action)
			testkit.Equal(t, "packets once the tenant is stopped", len(w.workFor(5*time.Second)), 8)
			change(repository.ResumeTenant)
			testkit.Equal(t, "packets beyond the budget", len(w.workFor(80*time.Second)), 0)
			testkit.Equal(t, "packets in the next window", len(w.workFor(time.Minute)), 1)
		})
	}
}

func TestGroupDoesNotSaveUpForATenantAtItsOwnLimit(t *testing.T) {
	withTenants(t, tenantLimit("costly", repository.ResourcePackets, 1, 240_000), func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 100, 120_000 })
		w := d.open(SessionConfig{Credit: 8})
		d.sendCost("costly/1", 1, 1)
		d.sendCost("cheap/first", 40, 1)
		testkit.Equal(t, "the first packets", len(w.workFor(5*time.Second)), 2)
		d.sendCost("costly/2", 70, 1)
		w.workFor(100 * time.Millisecond)
		d.sendEach(8, 1, wire.PacketFields{RepoID: "cheap/", Cost: 1})
		testkit.Equal(t, "the other tenant's packets", len(w.workFor(5*time.Second)), 8)
		testkit.Equal(t, "packets within the tenant's window", len(w.workFor(220*time.Second)), 0)
		testkit.Equal(t, "packets after it", len(w.workFor(time.Minute)), 1)
	})
}

func TestCostlyPacketBlocksNoHigherPriorityWhileItsTenantHasALease(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceCost, 100, anHour), func(t *testing.T, d *deliveryHarness) {
		running := d.open(SessionConfig{Credit: 1})
		d.sendCost("acme/running", 60, 1)
		actorstest.Pass(time.Second)
		testkit.Equal(t, "the open lease", len(running.atOnce()), 1)
		w := d.open(SessionConfig{Credit: 8})
		d.sendEach(1, 1, wire.PacketFields{RepoID: "acme/low", Cost: 60, Priority: lowEnum})
		w.workFor(time.Second)
		d.sendEach(16, 1, wire.PacketFields{RepoID: "acme/high", Cost: 1, Priority: highEnum})
		testkit.Equal(t, "packets of high priority", len(w.workFor(5*time.Second)), 16)
	})
}

func TestTenantLimitOutlastsAChangeOfLeader(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourcePackets, 5, anHour), func(t *testing.T, d *deliveryHarness) {
		d.sendEach(40, 1, wire.PacketFields{RepoID: "acme/"})
		testkit.Equal(t, "packets", len(d.open(SessionConfig{Credit: 8}).workFor(time.Second)), 5)
		for _, p := range d.relay.Partitions() {
			d.proposer.Resign(p.Group())
			actorstest.Pass(time.Second)
			d.proposer.Lead(p.Group())
		}
		actorstest.Pass(time.Second)
		w := d.open(SessionConfig{Credit: 8})
		testkit.Equal(t, "packets under the new leaders", len(w.workFor(time.Minute)), 0)
	})
}

func TestTenantsWaitOnlyBrieflyForAPartitionWithoutALeader(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourcePackets, 3, anHour), func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 8})
		d.send("acme/first", 2)
		testkit.Equal(t, "packets before", len(w.workFor(time.Second)), 2)
		lost := d.partition("acme/first")
		d.proposer.Resign(lost.Group())
		actorstest.Pass(time.Second)
		for i := range 20 {
			if repo := fmt.Sprint("acme/", i); d.partition(repo) != lost {
				d.send(repo, 1)
			}
		}
		testkit.Equal(t, "packets during an election", len(w.workFor(4*time.Second)), 0)
		testkit.Equal(t, "packets afterwards", len(w.workFor(time.Minute)), 1)
	})
}

func TestPromotionDoesNotExceedATenantsLimit(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourcePackets, 1, 60_000), func(t *testing.T, d *deliveryHarness) {
		d.sendEach(40, 1, wire.PacketFields{RepoID: "acme/"})
		w := d.open(SessionConfig{Credit: 8})
		testkit.Equal(t, "packets", len(w.workFor(time.Second)), 1)
		d.send("acme/urgent", 1)
		d.promote("acme/urgent")
		testkit.Equal(t, "packets at the limit", len(w.workFor(50*time.Second)), 0)
		if log := w.workFor(time.Minute); len(log) != 1 || log[0].Repo != "acme/urgent" {
			t.Errorf("the next minute has %v", log)
		}
	})
}

func TestRepositoryLeavesItsFormerTenantsLimit(t *testing.T) {
	withTenants(t, tenantLimit("free", repository.ResourcePackets, 2, anHour), func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.FairBy = "meta:customer" })
		send := func(repo, customer string, n int) {
			d.sendEach(1, n, wire.PacketFields{RepoID: repo, Metadata: map[string]string{"customer": customer}})
		}
		for i := range 20 { // these change their tenant before it is parked
			send(fmt.Sprint("early", i), "free", 1)
		}
		send("late", "free", 5)
		for i := 10; i < 20; i++ {
			send(fmt.Sprint("early", i), "paid", 1)
		}
		w := d.open(SessionConfig{Credit: 1})
		testkit.Equal(t, "packets", len(w.workFor(time.Second)), 2+20)
		send("late", "paid", 1)
		if n := len(w.workFor(time.Second)); n < 5 { // one of them may have been among the first two
			t.Errorf("%d packets after the change", n)
		}
	})
}

func TestPrioritiesShareATenantsLimit(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourcePackets, 1, 0), func(t *testing.T, d *deliveryHarness) {
		d.sendEach(150, 1, wire.PacketFields{RepoID: "acme/low", Priority: lowEnum})
		w := d.open(SessionConfig{Credit: 8})
		w.workFor(10 * time.Second)
		d.sendEach(1, 100, wire.PacketFields{RepoID: "acme/high", Priority: highEnum})
		log := w.workFor(100 * time.Second)
		if high := len(slices.DeleteFunc(slices.Clone(log), func(x timedDelivery) bool { return !strings.Contains(x.Repo, "high") })); high < 70 || high > 92 {
			t.Errorf("%d of %d packets have the high priority", high, len(log))
		}
	})
}

func TestTenantsLowerPriorityGetsItsTurnInThePartitionOfAHigherOne(t *testing.T) {
	for _, credit := range []uint32{1, 4, 16} {
		for _, busy := range []int{1, 3, 8} {
			withTenants(t, tenantLimit("*", repository.ResourcePackets, 1, 0), func(t *testing.T, d *deliveryHarness) {
				repos := slices.DeleteFunc(numbered(200), func(n string) bool { return d.partition("acme/"+n) != d.partition("acme/normal") })
				for _, n := range repos[:busy] {
					d.publish(slices.Repeat([][]byte{actorstest.Packet(wire.PacketFields{RepoID: "acme/" + n, Priority: highEnum})}, 40)...)
				}
				w := d.open(SessionConfig{Credit: credit})
				w.workFor(3 * time.Second)
				d.send("acme/normal", 1)
				if at := slices.IndexFunc(w.workFor(15*time.Second), func(x timedDelivery) bool { return x.Repo == "acme/normal" }); at < 0 {
					t.Errorf("credit %d, %d repositories of high priority: the normal packet got no turn", credit, busy)
				}
			})
		}
	}
}

func TestCostlyPacketDoesNotBlockItsTenantsHigherPriorities(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceCost, 100, anHour), func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 1})
		d.sendCost("acme/first", 60, 1)
		w.workFor(time.Second)
		d.sendEach(1, 1, wire.PacketFields{RepoID: "acme/costly", Priority: lowEnum, Cost: 90})
		w.workFor(10 * time.Minute)
		d.sendEach(18, 1, wire.PacketFields{RepoID: "acme/cheap", Priority: highEnum})
		testkit.Equal(t, "cheap packets", len(w.workFor(time.Second)), 18)
		testkit.Equal(t, "the costly one, an hour later", len(w.workFor(65*time.Minute)), 1)
	})
}

// A lane that has waited for the group's limit is picked even while its tenant is parked.
func TestNoTenantIsForgottenUnderTheGroupsLimit(t *testing.T) {
	for groupRate := range uint64(4) {
		withTenants(t, tenantLimit("*", repository.ResourcePackets, 2, 0), func(t *testing.T, d *deliveryHarness) {
			d.update(func(c *repository.GroupConfig) { c.Budget = 3 + groupRate })
			for _, tenant := range []string{"a/", "b/", "c/"} {
				d.sendEach(12, 8, wire.PacketFields{RepoID: tenant})
			}
			testkit.Equal(t, "packets", len(d.open(SessionConfig{Credit: 8}).workFor(3*time.Minute)), 3*12*8)
		})
	}
}
