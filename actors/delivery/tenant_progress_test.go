package delivery

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// tenantBooks is what a tenant may still use. No window ends during the test.
type tenantBooks struct {
	name          string
	packets, cost int
	paused        bool
}

type waitingPacket struct {
	repo   string
	tenant *tenantBooks
	cost   int
}

// mayGo reports whether nothing of the packet's own tenant keeps it back, including a packet for which the tenant saves up.
func (p waitingPacket) mayGo(all []waitingPacket) bool {
	t := p.tenant
	return !t.paused && t.packets > 0 && !slices.ContainsFunc(all, func(x waitingPacket) bool { return x.tenant == t && x.cost > t.cost })
}

// Limits are easily kept by delivering nothing. So this test checks progress: a packet that fits into all limits may only
// wait while the group saves up for a packet whose tenant could take it, or until the release covers the next packet.
func TestPacketsWaitOnlyForTenantsThatCanBeServed(t *testing.T) {
	releases := 0
	for seed := range uint64(12) {
		withTenants(t, byOwner, func(t *testing.T, d *deliveryHarness) {
			rng, budget := rand.New(rand.NewPCG(seed, 0)), 150
			tenants := []*tenantBooks{{"a", 1000, 1000, false}, {"b", 1000, 1000, false}, {"c", 1 + rng.IntN(3), 1000, false}, {"d", 1000, 70, false}}
			d.update(func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = uint64(budget), uint64(anHour) })
			d.update(tenantLimit("c", repository.ResourcePackets, uint64(tenants[2].packets), anHour))
			d.update(tenantLimit("d", repository.ResourceCost, 70, anHour))
			w, start := d.open(SessionConfig{Credit: 8}), time.Now()
			var waiting []waitingPacket
			burstEnd := start.Add(20 * time.Second)
			work := func(duration time.Duration) (delivered int) {
				for _, x := range w.workFor(duration) {
					at := slices.IndexFunc(waiting, func(p waitingPacket) bool { return p.repo == x.Repo })
					p := waiting[at]
					budget, p.tenant.cost, p.tenant.packets, delivered = budget-p.cost, p.tenant.cost-p.cost, p.tenant.packets-1, delivered+1
					if waiting = slices.Delete(waiting, at, at+1); p.tenant.paused || min(budget, p.tenant.cost, p.tenant.packets) < 0 {
						t.Fatalf("seed %d: %s exceeds a limit, or is paused", seed, p.repo)
					}
				}
				return delivered
			}
			for step := range 30 {
				if tenant := tenants[rng.IntN(len(tenants))]; rng.IntN(4) == 0 {
					tenant.paused = !tenant.paused
					d.pauseTenant(tenant.name, tenant.paused)
				} else {
					p := waitingPacket{fmt.Sprint(tenant.name, "/", step), tenant, []int{1, 1, 1, 5, 60}[rng.IntN(5)]}
					d.publish(actorstest.Packet(wire.PacketFields{RepoID: p.repo, Cost: uint32(p.cost)}))
					waiting = append(waiting, p)
				}
				work(20 * time.Second)
				next := 0 // the highest cost that may have the turn
				for _, p := range waiting {
					if !p.tenant.paused && p.tenant.packets > 0 && p.cost <= p.tenant.cost {
						next = max(next, p.cost)
					}
				}
				due := slices.IndexFunc(waiting, func(p waitingPacket) bool { return p.cost <= budget && p.mayGo(waiting) })
				const perUnit = time.Hour / (150 / 2)
				if budget >= 150/2 {
					burstEnd = time.Now().Add(20 * time.Second) // it ends in a later step
				}
				release := max(time.Duration(next)*perUnit, time.Until(burstEnd.Add(time.Duration(150/2-budget+next)*perUnit)))
				switch {
				case due < 0 || next > budget:
				case budget >= 150/2:
					t.Fatalf("seed %d, step %d: %s waits, with %d left of the budget", seed, step, waiting[due].repo, budget)
				case time.Since(start)+release < 45*time.Minute: // no window may end in the remaining steps
					if releases++; work(release+5*time.Second) == 0 {
						t.Fatalf("seed %d, step %d: %s still waits after %v, with %d left of the budget", seed, step, waiting[due].repo, release, budget)
					}
				}
			}
		})
	}
	if releases < 5 {
		t.Errorf("only %d packets have waited for a release", releases)
	}
}

func (d *deliveryHarness) pauseTenant(name string, paused bool) {
	action := repository.ResumeTenant
	if paused {
		action = repository.PauseTenant
	}
	d.changeTenant(&repository.TenantChange{Tenant: name, Action: action})
}

// changeTenant changes a tenant of the group "g", as an operator's call does.
func (d *deliveryHarness) changeTenant(x *repository.TenantChange) {
	c, _ := d.groups.Group("g")
	x.Group = c.ID
	d.inAllPartitions(func(e *repository.EntryBuilder) { e.AddTenantChange(x) })
	d.service.RecheckTenants(c.ID)
}

// Three tenants keep sending packets that hold the group. The good tenant's packets are neither the oldest nor the newest.
func TestTrialsOfAHeldGroupRotateOverTenants(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { c.FairBy, c.MaxAttempts, c.BackoffMaxMs = "owner", 0, 2000 }, func(t *testing.T, d *deliveryHarness) {
		sendBad := func(round int) {
			for _, tenant := range []string{"a", "b", "c"} {
				d.sendEach(20, 1, wire.PacketFields{RepoID: fmt.Sprint(tenant, "/", round, "-")})
			}
			actorstest.Pass(time.Millisecond)
		}
		sendBad(0)
		w, trials := d.open(SessionConfig{Credit: 1}), ""
		for round := 1; len(trials) < 25; round++ {
			x := &w.take(1)[0]
			s := retry(x, "500")
			s.HoldGroup, s.RetryAfterMs, trials = true, 1000, trials+x.Repo[:1]
			if w.settle(s).want("OK"); round == 1 {
				d.sendEach(23, 1, wire.PacketFields{RepoID: "good/"})
			}
			sendBad(round)
		}
		for i := 2; i+4 <= len(trials); i++ { // the second packet may be granted before the first hold has reached its partition
			if got := slices.Sorted(slices.Values([]byte(trials[i : i+4]))); string(got) != "abcg" {
				t.Fatalf("the tenants of the trials: %s", trials[1:])
			}
		}
	})
}

// The promoted packet is neither the oldest nor the newest, and one of hundreds.
func TestPromotedRepositoryGetsATrialOfAHeldGroup(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { c.FairBy, c.MaxAttempts, c.BackoffMaxMs = "", 0, 2000 }, func(t *testing.T, d *deliveryHarness) {
		for _, name := range []string{"before/", "good/", "later/"} {
			d.sendEach(100, 1, wire.PacketFields{RepoID: name})
			actorstest.Pass(time.Millisecond)
		}
		w, good := d.open(SessionConfig{Credit: 1}), "good/"+numbered(100)[50]
		for trial := range 8 {
			x := &w.take(1)[0]
			if x.Repo == good {
				return
			}
			s := retry(x, "500")
			s.HoldGroup, s.RetryAfterMs = true, 1000
			if w.settle(s).want("OK"); trial == 1 {
				d.promote(good)
			}
		}
		t.Error("the promoted repository got none of six trials")
	})
}
