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

// mixedCosts sends packets to a group with a budget of 1,000. A repository's name begins with the first letter of its priority.
type mixedCosts struct {
	*deliveryHarness
	in     map[byte]string // the partitions of each priority
	sentAt map[string]time.Time
	crew   crew
}

// withMixedCosts runs f with and without tenants, and with the urgent packets in the partitions of the other packets and elsewhere.
func withMixedCosts(t *testing.T, f func(t *testing.T, d mixedCosts)) {
	t.Helper()
	for _, fairBy := range []string{"", "owner"} {
		for _, in := range [][2]string{{"0", "0"}, {"1", "0"}, {allPartitions, allPartitions}} {
			t.Run(fmt.Sprint(fairBy, in), func(t *testing.T) {
				withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { tenantsWithBudget(c); c.FairBy = fairBy }, func(t *testing.T, d *deliveryHarness) {
					f(t, mixedCosts{d, map[byte]string{'h': in[0], 'n': in[1]}, map[string]time.Time{}, crew{4, time.Millisecond}})
				})
			})
		}
	}
}

func (d mixedCosts) send(tenant string, cost uint32, n int) {
	for i := 0; n > 0; i++ {
		repo := fmt.Sprint(tenant, "/", i)
		if in := d.in[tenant[0]]; d.sentAt[repo].IsZero() && (in == "" || strings.Contains(in, fmt.Sprint(d.partition(repo).ID()))) {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: repo, Cost: cost, Priority: uint8(strings.IndexByte("nhl", tenant[0]))}))
			d.sentAt[repo], n = time.Now(), n-1
		}
	}
}

// work runs a worker for some periods, and calls tick every second. It returns each tenant's longest wait, also of packets that still wait.
func (d mixedCosts) work(periods int, tick func(second int)) map[string]time.Duration {
	length, result := time.Duration(periods)*budgetPeriod, make(chan []timedDelivery)
	w := d.hire("g", d.crew)
	go func() { result <- w.runFor(length) }()
	for i := range int(length / time.Second) {
		tick(i)
		actorstest.Pass(time.Second)
	}
	log, longest := <-result, map[string]time.Duration{}
	for repo, at := range d.sentAt {
		waited := time.Since(at)
		if i := slices.IndexFunc(log, func(x timedDelivery) bool { return x.Repo == repo }); i >= 0 {
			waited = log[i].at.Sub(at)
		}
		tenant, _, _ := strings.Cut(repo, "/")
		longest[tenant] = max(longest[tenant], waited)
	}
	return longest
}

func wantWaitBelow(t *testing.T, waits map[string]time.Duration, tenant string, most time.Duration) {
	t.Helper()
	if t.Log(tenant, waits[tenant]); waits[tenant] >= most {
		t.Errorf("a packet of %s has waited %v, want less than %v", tenant, waits[tenant], most)
	}
}

func TestUrgentPacketsPassWhileAGroupSavesUp(t *testing.T) {
	for _, expensive := range []int{1, 10} {
		t.Run(fmt.Sprint(expensive), func(t *testing.T) {
			withMixedCosts(t, func(t *testing.T, d mixedCosts) {
				d.send("normal", 600, 1+expensive) // the first fits
				waits := d.work(expensive+3, func(second int) {
					if second%15 == 1 && second < 10*expensive {
						d.send("high", 10, 20)
					}
				})
				wantWaitBelow(t, waits, "high", budgetPeriod/5)
				wantWaitBelow(t, waits, "normal", time.Duration(expensive+1)*budgetPeriod)
			})
		})
	}
}

func TestUrgentPacketsStarveNoExpensiveOne(t *testing.T) {
	for name, x := range map[string]struct {
		cost, urgentCost uint32
		cheap            int // packets of the same priority, in all partitions
		within           time.Duration
	}{
		"a flood":                 {900, 200, 0, 6 * budgetPeriod},
		"a trickle and a backlog": {1000, 1, 200, 6 * budgetPeriod},
		"room beside them":        {800, 10, 200, 2 * budgetPeriod},
	} {
		t.Run(name, func(t *testing.T) {
			withMixedCosts(t, func(t *testing.T, d mixedCosts) {
				d.send("high", 500, 1)
				waits := d.work(7, func(second int) {
					if d.send("high", x.urgentCost, 1); second == 1 {
						d.send("normal", x.cost, 1)
						d.in['n'] = allPartitions
						d.send("numerous", 50, x.cheap)
					}
				})
				wantWaitBelow(t, waits, "normal", x.within)
			})
		})
	}
}

func TestUrgentPacketsOfABusyWorkerStarveNoExpensiveOne(t *testing.T) {
	withMixedCosts(t, func(t *testing.T, d mixedCosts) {
		d.crew = crew{1, 400 * time.Millisecond}
		waits := d.work(7, func(second int) {
			if d.send("high", 1, 2); second == 1 {
				d.send("normal", 1000, 1)
			}
		})
		wantWaitBelow(t, waits, "normal", 6*budgetPeriod)
	})
}

func TestUrgentPacketsStarveNoExpensiveOneOfLowPriority(t *testing.T) {
	withMixedCosts(t, func(t *testing.T, d mixedCosts) {
		d.send("high", 1, 1)
		waits := d.work(19, func(second int) {
			if second%5 == 1 {
				d.send("high", 1, 1)
			} else if second == 2 {
				d.send("low", 1000, 1)
			}
		})
		wantWaitBelow(t, waits, "low", 18*budgetPeriod)
	})
}

func TestExpensiveUrgentPacketGoesBeforeCheapOnes(t *testing.T) {
	withMixedCosts(t, func(t *testing.T, d mixedCosts) {
		d.send("normal", 20, 200)
		waits := d.work(3, func(second int) {
			if second == 5 {
				d.send("high", 900, 1)
			}
		})
		wantWaitBelow(t, waits, "high", budgetPeriod)
	})
}

func TestUrgentPacketsPassWhileAnotherGroupSavesUp(t *testing.T) {
	withSharedBudget(t, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(2, 1, wire.PacketFields{RepoID: "big/", Kind: "big", Cost: 600})
		documents := d.hire("documents", crew{4, time.Millisecond})
		testkit.Equal(t, "expensive packets at once", len(documents.runFor(2*time.Second)), 1)
		d.sendEach(20, 1, wire.PacketFields{RepoID: "small/", Kind: "small", Cost: 10, Priority: 1})
		testkit.Equal(t, "urgent packets", len(d.hire("h", crew{4, time.Millisecond}).runFor(2*time.Second)), 20)
		testkit.Equal(t, "expensive packets a period later", len(documents.runFor(budgetPeriod)), 1)
	})
}
