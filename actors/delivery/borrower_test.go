package delivery

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// withLimits runs f with eight partitions and a group "g" that has limits. callTime is the latency of calls between partitions, and of the
// commands that lend or return a part of the limits.
func withLimits(t *testing.T, callTime time.Duration, limits func(*repository.GroupConfig), f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withDelivery(t, func(s *harnessSettings) {
		s.relay.Partitions = 8
		s.delivery.CallLeader = func(ctx context.Context, _ repository.PartitionID, _ string, _ proto.Message, _ any) (bool, error) {
			return cadence.Sleep(ctx, callTime), ctx.Err()
		}
	}, func(t *testing.T, d *deliveryHarness) {
		d.update(limits)
		for _, p := range d.taps {
			p.mu.Lock()
			p.latency = callTime
			p.mu.Unlock()
		}
		f(t, d)
	})
}

func perMinute(n uint64) func(*repository.GroupConfig) {
	return func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = n, 60_000 }
}

// reposIn returns the names of n repositories that belong to partition p.
func (d *deliveryHarness) reposIn(p repository.PartitionID, n int) (list []string) {
	for i := 0; len(list) < n; i++ {
		if repo := fmt.Sprint("p", i); d.partition(repo).ID() == p {
			list = append(list, repo)
		}
	}
	return list
}

func (d *deliveryHarness) sendCost(repo string, cost uint32, n int) {
	d.publish(slices.Repeat([][]byte{actorstest.Packet(wire.PacketFields{RepoID: repo, Cost: cost})}, n)...)
}

func (d *deliveryHarness) limitedBy(repo string) string {
	c, _ := d.groups.Group("g")
	limit, _, _ := d.service.LimitedBy(d.partition(repo).ID(), c.ID)
	return limit
}

// timedDelivery is a delivery with the time at which the worker received it.
type timedDelivery struct {
	Delivery
	at time.Time
}

// workFor runs the worker for the given time. The worker settles each packet as soon as the packet arrives.
func (w *testWorker) workFor(d time.Duration) (log []timedDelivery) {
	for end := time.After(d); ; {
		select {
		case <-end:
			return log
		case <-w.Ready():
		}
		got := w.Take(100_000, nil)
		for _, x := range got {
			log = append(log, timedDelivery{x, time.Now()})
		}
		w.settle(dones(got)...)
	}
}

// busiestWindow returns the highest number of deliveries in any interval of the given length.
func busiestWindow(log []timedDelivery, period time.Duration) (most int) {
	first := 0
	for i := range log {
		for log[i].at.Sub(log[first].at) >= period {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

func TestLimitIsExactAndUsed(t *testing.T) {
	for _, c := range []struct {
		name           string
		limit          int
		period         time.Duration
		periods, repos int
	}{
		{"one repository", 50, time.Minute, 10, 1},
		{"spread", 50, time.Minute, 10, 40},
		{"fewer than partitions", 3, time.Minute, 20, 40},
		{"a second, one repository", 200, time.Second, 10, 1},
		{"a second, spread", sized(10_000, 50_000), time.Second, 3, 500},
	} {
		t.Run(c.name, func(t *testing.T) {
			withLimits(t, 5*time.Millisecond, func(g *repository.GroupConfig) {
				g.RateLimit, g.RatePeriodMs = uint64(c.limit), uint64(c.period.Milliseconds())
			}, func(t *testing.T, d *deliveryHarness) {
				d.fill(c.repos, (c.periods+1)*c.limit/c.repos+2)
				log := d.open(SessionConfig{Credit: 4000}).workFor(time.Duration(c.periods) * c.period)
				if most := busiestWindow(log, c.period); most > c.limit || len(log)*100 < 90*c.periods*c.limit {
					t.Fatalf("%d packets in %d periods, at most %d in one; the limit is %d", len(log), c.periods, most, c.limit)
				}
			})
		})
	}
}

func TestBlockedAndIdleGroupsWriteNothing(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) {
		c.RateLimit, c.RatePeriodMs, c.MaxInFlight = 3, 3_600_000, 2
	}, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 10})
		quiet := func(what string) {
			t.Helper()
			before := d.entries()
			testkit.Equal(t, "packets while "+what, len(w.workFor(30*time.Second)), 0)
			testkit.Equal(t, "entries while "+what, d.entries(), before)
		}
		w.workFor(2 * time.Second)
		quiet("idle")
		d.fill(20, 2)
		testkit.Equal(t, "packets", len(w.workFor(15*time.Second)), 3)
		quiet("blocked")
		testkit.Equal(t, "reason", d.limitedBy(numbered(1)[0]), "rate_limit")
		d.update(func(c *repository.GroupConfig) { c.RateLimit, c.MaxInFlight = 0, 0 })
		testkit.Equal(t, "packets without the limits", len(w.workFor(100*time.Millisecond)), 37)
	})
}

func TestPartitionWithALowerLimitThanItsHomeWritesLittle(t *testing.T) {
	withLimits(t, time.Millisecond, perMinute(50), func(t *testing.T, d *deliveryHarness) {
		c, _ := d.groups.Group("g")
		repo := d.reposIn(c.Pool().Home(8)+1, 1)[0]
		c.RateLimit, c.Version = 5, c.Version+1
		d.command(d.partition(repo), func(e *repository.EntryBuilder) { e.AddSetGroup(&c) })
		d.send(repo, 10)
		w := d.open(SessionConfig{Credit: 10})
		testkit.Equal(t, "packets", len(w.workFor(time.Second)), 5)
		before := d.entries()
		w.workFor(time.Second)
		if n := d.entries() - before; n > 100 {
			t.Errorf("%d entries in a simulated second", n)
		}
	})
}

// The home lends the rate, but says that nothing may be used while a new limit is exceeded. The partition does not know that limit yet.
func TestPartitionThatLacksAnExceededLimitWritesLittle(t *testing.T) {
	withLimits(t, time.Millisecond, perMinute(50), func(t *testing.T, d *deliveryHarness) {
		c, _ := d.groups.Group("g")
		home := c.Pool().Home(8)
		busy, late := d.reposIn(home, 3), d.reposIn((home+1)%8, 1)[0]
		for _, repo := range busy {
			d.send(repo, 1)
		}
		w := d.open(SessionConfig{Credit: 10})
		actorstest.Pass(time.Second)
		c.MaxInFlight, c.Version = 1, c.Version+1
		d.command(d.partition(busy[0]), func(e *repository.EntryBuilder) { e.AddSetGroup(&c) })
		actorstest.Pass(3 * time.Second)
		d.send(late, 1)
		before := d.entries()
		actorstest.Pass(time.Second)
		if n := d.entries() - before; n > 100 {
			t.Errorf("%d entries in a simulated second", n)
		}
		testkit.Equal(t, "packets", len(w.workFor(5*time.Second)), 4)
	})
}

func TestSlotsMoveBetweenPartitionsInTurn(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.MaxInFlight = 2 }, func(t *testing.T, d *deliveryHarness) {
		for p := range repository.PartitionID(8) {
			d.send(d.reposIn(p, 1)[0], 20)
		}
		w, start, seen := d.open(SessionConfig{Credit: 10}), time.Now(), map[string]int{}
		held := w.take(2)
		for range 40 {
			actorstest.Pass(20 * time.Millisecond)
			w.nothing()
			seen[held[0].Repo]++
			w.allDone(held[:1])
			held = append(held[1:], w.take(1)...)
		}
		for repo, n := range seen {
			if len(seen) != 8 || n < 3 {
				t.Fatalf("%s had %d turns: %v", repo, n, seen)
			}
		}
		testkit.Equal(t, "no slot waited for a timer", time.Since(start) < 2*time.Second, true)
	})
}

func TestExpensivePacketKeepsItsTurn(t *testing.T) {
	for _, partition := range []repository.PartitionID{0, 5} { // partition 0 also has cheap packets, and partition 5 has none
		withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 100, 10_000 }, func(t *testing.T, d *deliveryHarness) {
			workers := []*testWorker{d.open(SessionConfig{Credit: 2}), d.open(SessionConfig{Credit: 2})}
			others := make(chan []timedDelivery, 1)
			for i := range 10 { // send one packet per second, so that their charges expire one by one
				d.sendCost(d.reposIn(repository.PartitionID(i%3), 4)[i/3], 10, 1)
				actorstest.Pass(time.Second)
				workers[0].allDone(workers[0].atOnce())
				workers[1].allDone(workers[1].atOnce())
			}
			for i := range 6 {
				d.sendCost(d.reposIn(repository.PartitionID(i%3), 2)[i/3], 10, 50)
			}
			expensive := d.reposIn(partition, 5)[4]
			d.sendCost(expensive, 95, 1)
			go func() { others <- workers[1].workFor(35 * time.Second) }()
			log := append(workers[0].workFor(35*time.Second), <-others...)
			testkit.Equal(t, "delivered", slices.ContainsFunc(log, func(x timedDelivery) bool { return x.Repo == expensive }), true)
		})
	}
}

func TestPacketAboveTheBudgetDiesWithoutShare(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.Budget = 100 }, func(t *testing.T, d *deliveryHarness) {
		d.sendCost("r", 101, 1)
		d.sendCost("r", 100, 1)
		d.open(SessionConfig{}).want(1, "[2]")
	})
}

func TestWaitingLaneFollowsALoweredBudget(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 100, 3_600_000 }, func(t *testing.T, d *deliveryHarness) {
		for _, cost := range []uint32{20, 90, 10} {
			d.sendCost("r", cost, 1)
		}
		w := d.open(SessionConfig{})
		testkit.Equal(t, "packets", len(w.workFor(time.Second)), 1)
		testkit.Equal(t, "reason", d.limitedBy("r"), "budget")
		d.update(func(c *repository.GroupConfig) { c.Budget = 50 })
		w.want(1, "[3]")
	})
}

func TestLoweredLimitRecallsShares(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.RateLimit = 400 }, func(t *testing.T, d *deliveryHarness) {
		d.fill(40, 100)
		w := d.open(SessionConfig{Credit: 100})
		w.workFor(3 * time.Second)
		d.update(func(c *repository.GroupConfig) { c.RateLimit = 100 })
		w.workFor(2 * time.Second)
		log := w.workFor(5 * time.Second)
		if most := busiestWindow(log, time.Second); most > 100 || len(log) < 450 {
			t.Fatalf("%d packets in five seconds, at most %d in one", len(log), most)
		}
	})
}

func TestPullWithoutWaitGetsItsPacket(t *testing.T) {
	for _, limits := range []func(*repository.GroupConfig){perMinute(16), func(c *repository.GroupConfig) { c.MaxInFlight = 1 }} {
		withLimits(t, 10*time.Millisecond, limits, func(t *testing.T, d *deliveryHarness) {
			for p := range repository.PartitionID(8) {
				d.send(d.reposIn(p, 1)[0], 1)
				got := testkit.Must(d.service.Pull(t.Context(), PullConfig{Group: "g"}))
				testkit.Equal(t, "packets", len(got), 1)
				testkit.Must(d.service.Settle(t.Context(), "g", dones(got)))
			}
		})
	}
}

// One partition has borrowed the group's whole rate limit when its leader changes. The new leader must return the loan to the lender.
func TestNewLeaderGivesBackShare(t *testing.T) {
	withLimits(t, time.Millisecond, perMinute(3), func(t *testing.T, d *deliveryHarness) {
		w, first := d.open(SessionConfig{Credit: 10}), d.reposIn(3, 1)[0]
		d.send(first, 3)
		testkit.Equal(t, "packets", len(w.workFor(time.Second)), 3)
		for _, p := range d.relay.Partitions() {
			d.proposer.Resign(p.Group())
			actorstest.Pass(time.Second)
			d.proposer.Lead(p.Group())
		}
		d.send(d.reposIn(4, 1)[0], 20)
		testkit.Equal(t, "packets in the same minute", len(w.workFor(50*time.Second)), 0)
		testkit.Equal(t, "packets afterwards", len(w.workFor(10*time.Second)), 3)
	})
}

func TestVariantIsLimitedWithItsGroup(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) {
		perMinute(5)(c)
		c.Variant = repository.Variant{Name: "canary", Share: 10_000}
	}, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Worker: "w", Variant: "canary", Credit: 10})
		d.fill(20, 1)
		testkit.Equal(t, "packets in three minutes", len(w.workFor(3*time.Minute)), 15)
	})
}

func TestHoldStopsAllPartitionsAndEndsGradually(t *testing.T) {
	withLimits(t, time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 1000})
		hold := func(x *Delivery) {
			s := retry(x, "429")
			s.HoldGroup, s.RetryAfterMs = true, 10_000
			w.settle(s).want("OK")
			actorstest.Pass(20 * time.Millisecond)
		}
		after := func(d time.Duration) []Delivery {
			actorstest.Pass(d)
			return w.atOnce()
		}
		d.send("first", 1)
		hold(&w.take(1)[0])
		d.fill(400, 1)
		for range 2 {
			testkit.Equal(t, "reason", d.limitedBy(numbered(1)[0]), "held")
			testkit.Equal(t, "packets during the hold", len(after(9900*time.Millisecond)), 0)
			trial := after(3 * time.Second)
			testkit.Equal(t, "trials", len(trial), 1)
			hold(&trial[0])
		}
		var rounds []int
		total := 0
		for got := after(16 * time.Second); len(got) > 0; got = after(500 * time.Millisecond) { // each failed trial has made the hold a quarter longer
			rounds, total = append(rounds, len(got)), total+len(got)
			w.allDone(got)
		}
		if total != 401 || !strings.HasPrefix(fmt.Sprint(rounds), "[1 2 ") || slices.Max(rounds) <= 33 {
			t.Fatalf("rounds after the hold: %v", rounds)
		}
		testkit.Equal(t, "holds", d.counter("waystation_actors_group_holds_total"), 3.0)
	})
}

func TestLeaseThatIsDeliveredAgainIsChargedFromThen(t *testing.T) {
	withLimits(t, time.Millisecond, perMinute(1), func(t *testing.T, d *deliveryHarness) {
		d.send("r", 2)
		session := SessionConfig{Worker: "w", LeaseMs: 100_000}
		d.open(session).take(1)
		actorstest.Pass(40 * time.Second)
		log := d.open(session).workFor(70 * time.Second)
		testkit.Equal(t, "packets, and the most in a minute", []int{len(log), busiestWindow(log, time.Minute)}, []int{2, 1})
	})
}

func TestMaxInFlightCapsTheDemand(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.MaxInFlight = 3 }, func(t *testing.T, d *deliveryHarness) {
		d.fill(20, 1)
		testkit.Equal(t, "without workers", d.counter("waystation_actors_demand_repositories"), 3.0)
		d.open(SessionConfig{}).take(3)
		actorstest.Pass(time.Second)
		testkit.Equal(t, "with a worker", d.counter("waystation_actors_demand_repositories"), 3.0)
		testkit.Equal(t, "limit in use", d.counter("waystation_actors_limit_used_ratio"), 1.0)
	})
}

// While leaders change and commands are refused, the group must stay within all three limits and nearly reach the tightest limit.
func TestLimitsTogetherAmongFaults(t *testing.T) {
	const rate, budget, slots, minutes = 50, 40_000, 4, 10
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(seed, 0))
		withLimits(t, 3*time.Millisecond, func(c *repository.GroupConfig) {
			c.RateLimit, c.RatePeriodMs, c.Budget, c.BudgetPeriodMs, c.MaxInFlight = rate, 60_000, budget, 60_000, slots
		}, func(t *testing.T, d *deliveryHarness) {
			for i := range 600 {
				d.sendCost(fmt.Sprint("r", i%20), 100+random.Uint32N(1000+1500*uint32(seed%2)), 1)
			}
			var log, running []timedDelivery // for a running delivery, timedDelivery.at is the end of its work
			w, spent := d.open(SessionConfig{Worker: "w", Credit: 6}), uint32(0)
			for end := time.Now().Add(minutes * time.Minute); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
				for _, x := range w.Take(10, nil) {
					if slices.ContainsFunc(running, func(y timedDelivery) bool { return y.Repo == x.Repo }) {
						continue // skip a repeated delivery, as a real entry node does
					}
					log, spent = append(log, timedDelivery{x, time.Now()}), spent+wire.CostOf(x.Packet)
					running = append(running, timedDelivery{x, time.Now().Add(time.Duration(random.IntN(3000)) * time.Millisecond)})
				}
				running = slices.DeleteFunc(running, func(x timedDelivery) bool {
					over := time.Now().After(x.at)
					if over {
						w.settle(done(&x.Delivery))
					}
					return over
				})
				if len(running) > slots {
					t.Fatalf("seed %d: %d packets in flight", seed, len(running))
				}
				switch p := d.taps[random.IntN(len(d.taps))]; random.IntN(100) {
				case 0:
					d.proposer.Resign(p.Group())
					d.proposer.Lead(p.Group())
				case 1:
					p.mu.Lock()
					p.refuse = 1
					p.mu.Unlock()
				}
			}
			for i := range log {
				n, cost := 0, uint32(0)
				for ; i+n < len(log) && log[i+n].at.Sub(log[i].at) < time.Minute; n++ {
					cost += wire.CostOf(log[i+n].Packet)
				}
				if n > rate || cost > budget {
					t.Fatalf("seed %d: %d packets that cost %d in a minute", seed, n, cost)
				}
			}
			if len(log)*10 < 9*rate*minutes && spent*10 < 9*budget*minutes { // 90 % is enough, because some share is reserved for the next packet
				t.Fatalf("seed %d: only %d packets that cost %d", seed, len(log), spent)
			}
		})
	}
}
