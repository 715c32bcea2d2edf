package delivery

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

const aDay = 24 * anHour

// withTenPacketsADay runs f once for each kind of limit. Each limit allows a burst of ten packets of the cost 10 a day.
func withTenPacketsADay(t *testing.T, f func(t *testing.T, d *deliveryHarness, exhausted diagnosis.Reason)) {
	for name, limit := range map[string]func(*repository.GroupConfig){
		"budget":     func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 180, uint64(aDay) },
		"rate limit": func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 18, uint64(aDay) },
		"shared rate limit": func(c *repository.GroupConfig) {
			c.SetShared(&repository.SharedLimit{ID: 77, Name: "provider", Limits: rates(repository.Limit{Most: 18, Period: aDay})})
		},
		"tenant's budget": tenantLimit("*", repository.ResourceCost, 100, aDay),
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
				d.update(func(c *repository.GroupConfig) { c.LeaseMs = uint64(anHour); limit(c) })
				if c, _ := d.groups.Group("g"); c.Counts(repository.ResourceCost) {
					f(t, d, diagnosis.OverBudget)
				} else {
					f(t, d, diagnosis.RateLimited)
				}
			})
		})
	}
}

// collectFor returns the leases that a worker receives within some time, each only once.
func (w *testWorker) collectFor(d time.Duration) []Delivery {
	byRepo := map[string]Delivery{}
	for range 10 {
		actorstest.Pass(d / 10)
		for _, x := range w.atOnce() {
			byRepo[x.Repo] = x
		}
	}
	return slices.Collect(maps.Values(byRepo))
}

func TestChargesMoveWithTheirLeases(t *testing.T) {
	for name, c := range map[string]struct {
		settle func(*Delivery) Settlement
		left   int
	}{
		"done": {done, 4},
		"released": {func(x *Delivery) Settlement {
			return Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeRelease, Unstarted: true}
		}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			withTenPacketsADay(t, func(t *testing.T, d *deliveryHarness, exhausted diagnosis.Reason) {
				d.sendEach(6, 1, wire.PacketFields{RepoID: "acme/first", Cost: 10})
				w := d.open(SessionConfig{Worker: "w", Credit: 6})
				held := w.collectFor(time.Second)
				for range 2 + 4 { // two doublings
					d.split()
					testkit.Equal(t, "leases that are delivered again, at most", len(w.collectFor(time.Second)) <= len(held), true)
				}
				for i := range held {
					w.settle(c.settle(&held[i])).want("OK")
				}
				d.sendEach(20, 1, wire.PacketFields{RepoID: "acme/later", Cost: 10})
				log := w.workFor(10 * time.Second)
				testkit.Equal(t, "leases before the doublings, packets after them", []int{len(held), len(log)}, []int{6, c.left})
				for i := range 20 {
					if repo := fmt.Sprint("acme/later", numbered(20)[i]); !slices.ContainsFunc(log, func(x timedDelivery) bool { return x.Repo == repo }) {
						d.statusReason(repo, exhausted, "")
					}
				}
			})
		})
	}
}

// An heir has no share, so the home knows only its report. The heir's leader is replaced before it can report a refund.
func TestHomeAsksForAReportThatALeaderHasLost(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 18, uint64(aDay) })
		c, _ := d.groups.Group("g")
		home := c.Pool().HomeIn(d.relay.Layout())
		testkit.NoError(t, d.service.leaders.Get(home).await(t.Context(), func(e *repository.EntryBuilder) {
			e.AddLend(&repository.Lend{Group: c.ID, Partition: 1 - home, Used: repository.Amount{repository.ResourcePackets: 6}})
		}))
		d.send(d.reposIn(home, 1)[0], 20)
		testkit.Equal(t, "packets", len(d.open(SessionConfig{Credit: 6}).workFor(10*time.Second)), 10)
	})
}

// The gate unparks such a tenant now and then, because its costly packet may have been cancelled.
func TestPacketAboveTheRestOfItsTenantsBudgetIsNotCalledReady(t *testing.T) {
	withTenants(t, tenantLimit("*", repository.ResourceCost, 100, aDay), func(t *testing.T, d *deliveryHarness) {
		d.sendCost("acme/r", 60, 2)
		w := d.open(SessionConfig{Worker: "w", Credit: 1})
		testkit.Equal(t, "packets", len(w.workFor(500*time.Millisecond)), 1)
		w.SetCredit(0) // as between two pulls
		actorstest.Pass(5 * time.Second)
		d.statusReason("acme/r", diagnosis.OverBudget, `tenant "acme"`)
	})
}
