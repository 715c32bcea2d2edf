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
	"github.com/waystation/waystation/internal/testkit"
)

// runFor runs the worker for the given time, and returns the packets that it has started.
func (w *slowWorker) runFor(d time.Duration) (log []timedDelivery) {
	for end := time.After(d); ; {
		var finished <-chan time.Time
		if len(w.running) > 0 {
			finished = time.After(time.Until(w.running[0].at))
		}
		select {
		case <-end:
			return log
		case <-finished:
			w.settle(done(&w.running[0].Delivery))
			w.running = w.running[1:]
		case <-w.Ready():
			for _, x := range w.Take(100_000, nil) {
				log, w.running = append(log, timedDelivery{x, time.Now()}), append(w.running, timedDelivery{x, time.Now().Add(w.each)})
			}
		}
	}
}

// crew describes a worker.
type crew struct {
	handlers uint32
	each     time.Duration
}

func (d *deliveryHarness) hire(group string, c crew) *slowWorker {
	return &slowWorker{testWorker: d.open(SessionConfig{Group: group, Credit: c.handlers, LeaseMs: 600_000}), each: c.each}
}

// byLetter counts the packets whose repositories begin with each of the letters.
func byLetter(log []timedDelivery, letters string) []int {
	counts := make([]int, len(letters))
	for _, x := range log {
		counts[slices.Index([]byte(letters), x.Repo[0])]++
	}
	return counts
}

// wantWithinATenth allows a difference of one packet for shares below ten.
func wantWithinATenth(t *testing.T, what string, got []int, want ...float64) {
	t.Helper()
	t.Log(what, got)
	for i, n := range want {
		if d := float64(got[i]) - n; max(d, -d) > max(n/10, 1) {
			t.Errorf("%s: %v, want %.1f within a tenth", what, got, want)
			return
		}
	}
}

// withThreeTenants runs f with tenants that have 200 repositories, three, and one. Each tenant has 600 packets.
func withThreeTenants(t *testing.T, limit func(*repository.GroupConfig), f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { byOwner(c); limit(c) }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(200, 3, wire.PacketFields{RepoID: "flood/", Cost: 10})
		d.sendEach(3, 200, wire.PacketFields{RepoID: "three/", Cost: 10})
		d.sendEach(1, 600, wire.PacketFields{RepoID: "one/", Cost: 10})
		f(t, d)
	})
}

func TestTenantsShareALimitOnceTheBurstIsOver(t *testing.T) {
	for _, c := range []crew{{1, time.Millisecond}, {4, time.Second}, {64, time.Millisecond}, {64, 2 * time.Second}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			withThreeTenants(t, perMinute(50), func(t *testing.T, d *deliveryHarness) {
				w := d.hire("g", c)
				burst := w.runFor(10 * time.Second)
				rest := w.runFor(52 * time.Second) // a charge counts for 62 s
				// The small tenants miss turns during the burst, while their repositories are leased, and then catch up.
				had, flood := byLetter(slices.Concat(burst, rest), "fto"), byLetter(rest, "fto")[0]
				testkit.Equal(t, fmt.Sprint("the first window is shared: ", had, flood), had[1] >= 13 && had[2] >= 9 && flood > 0 && flood <= 10, true)
				later := w.runFor(124 * time.Second)
				wantWithinATenth(t, "the next two", byLetter(later, "fto"), 32, 32, 32)
				testkit.Equal(t, "the most in a minute", busiestWindow(slices.Concat(burst, rest, later), time.Minute) <= 50, true)
			})
		})
	}
}

func TestTenantsShareALongLimitByWeight(t *testing.T) {
	const period = 10 * time.Minute
	rate := func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 120, 600_000 }
	for name, c := range map[string]struct {
		limit func(*repository.GroupConfig)
		crew
	}{
		"few handlers":  {rate, crew{2, time.Second}},
		"slow handlers": {rate, crew{64, 3 * time.Second}},
		"budget":        {func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 1200, 600_000 }, crew{64, time.Millisecond}},
		"two windows": {func(c *repository.GroupConfig) {
			c.SetOwnLimits(rates(repository.Limit{Most: 120, Period: 600_000}, repository.Limit{Most: 50, Period: 60_000}))
		}, crew{64, 5 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			withThreeTenants(t, func(g *repository.GroupConfig) { c.limit(g); g.SetWeight("three", 2) }, func(t *testing.T, d *deliveryHarness) {
				w := d.hire("g", c.crew)
				w.runFor(period)
				wantWithinATenth(t, "packets in the next two periods", byLetter(w.runFor(2*period), "fto"), 60, 120, 60)
			})
		})
	}
}

func TestSlowTenantsLeaveTheRestOfTheirShares(t *testing.T) {
	withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { byOwner(c); perMinute(50)(c) }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(400, 1, wire.PacketFields{RepoID: "flood/"})
		for i := range 4 { // each can use 3 packets a minute, of a share of 10
			d.send(fmt.Sprint("slow", i, "/api"), 100)
		}
		got := byLetter(d.hire("g", crew{64, 20 * time.Second}).runFor(3*62*time.Second-time.Second), "fs")
		wantWithinATenth(t, "packets", got, 110, 40)
	})
}

func TestFloodCannotSpendTheWholeWindowAtOnce(t *testing.T) {
	const high, low = 1, 2
	for name, x := range map[string]struct {
		fairBy        string
		flood, others uint8
	}{
		"quiet tenants":                  {"owner", low, low},
		"urgent tenants":                 {"owner", low, high},
		"urgent packets":                 {"", low, high},
		"quiet tenants, an urgent flood": {"owner", high, high},
	} {
		t.Run(name, func(t *testing.T) {
			withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { c.FairBy = x.fairBy; perMinute(120)(c) }, func(t *testing.T, d *deliveryHarness) {
				d.sendEach(200, 3, wire.PacketFields{RepoID: "flood/", Priority: x.flood})
				w := d.hire("g", crew{64, 100 * time.Millisecond})
				log := w.runFor(time.Second)
				if len(log) < 60 {
					t.Errorf("the burst has %d packets", len(log))
				}
				for i := range 89 {
					d.sendEach(1, 1, wire.PacketFields{RepoID: fmt.Sprint("other", i, "/"), Priority: x.others})
					next := w.runFor(2 * time.Second)
					testkit.Equal(t, fmt.Sprint("packet ", i, " within 2 s"), byLetter(next, "of")[0], 1)
					log = append(log, next...)
				}
				if len(log) < 3*120*9/10 || busiestWindow(log, time.Minute) > 120 {
					t.Errorf("%d packets in three minutes, and %d in one", len(log), busiestWindow(log, time.Minute))
				}
			})
		})
	}
}

func TestFloodLeavesAPartOfADailyLimit(t *testing.T) {
	withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) {
		byOwner(c)
		c.SetOwnLimits(rates(repository.Limit{Most: 20}, repository.Limit{Most: 200, Period: aDay}))
	}, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(200, 3, wire.PacketFields{RepoID: "flood/"})
		w := d.hire("g", crew{64, 100 * time.Millisecond})
		testkit.Equal(t, "the burst", len(w.runFor(time.Minute)), 101)
		d.sendEach(10, 1, wire.PacketFields{RepoID: "urgent/", Priority: 1})
		for i := range 10 {
			d.send(fmt.Sprint("quiet", i, "/api"), 1)
		}
		testkit.Equal(t, "the others, within 2 s", byLetter(w.runFor(2*time.Second), "uqf")[:2], []int{10, 10})
	})
}

func TestLateTenantGetsNoCreditForWhatASlowTenantHasMissed(t *testing.T) {
	withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { byOwner(c); perMinute(50)(c) }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(200, 1, wire.PacketFields{RepoID: "flood/"})
		d.send("slow/api", 100)
		w := d.hire("g", crew{64, 15 * time.Second})
		w.runFor(time.Minute)
		d.sendEach(200, 1, wire.PacketFields{RepoID: "late/"})
		wantWithinATenth(t, "next window", byLetter(w.runFor(time.Minute), "fls"), 23, 23, 4)
	})
}

// withUnevenGroups runs f with two groups that share a limit. The group "g" has work in all partitions, and "h" only in one.
func withUnevenGroups(t *testing.T, limits repository.LimitSet, f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		d.group("h", nil)
		d.fill(100, 4)
		early := d.open(SessionConfig{Group: "h", Credit: 400})
		testkit.Equal(t, "packets before the limit", len(early.workFor(time.Second)), 400)
		early.Close()
		d.shareLimit(limits)
		for _, repo := range d.reposIn(3, 20) {
			d.send(repo, 30)
		}
		f(t, d)
	})
}

// runBoth runs two workers at the same time, and returns how many packets each has started.
func runBoth(g, h *slowWorker, d time.Duration) []int {
	counts := make([]int, 2)
	var other sync.WaitGroup
	other.Go(func() { counts[1] = len(h.runFor(d)) })
	counts[0] = len(g.runFor(d))
	other.Wait()
	return counts
}

func TestGroupsShareALimitOnceTheBurstIsOver(t *testing.T) {
	fast, slow, minute := crew{64, time.Millisecond}, crew{1, 3 * time.Second}, repository.Limit{Most: 20, Period: 60_000}
	for name, c := range map[string]struct {
		limit repository.Limit
		g, h  crew
		run   time.Duration
		each  float64
	}{
		"fast":       {minute, fast, fast, 186 * time.Second, 30},
		"h slow":     {minute, fast, slow, 186 * time.Second, 30},
		"g slow":     {minute, slow, fast, 186 * time.Second, 30},
		"one by one": {repository.Limit{Most: 1}, fast, fast, 62 * time.Second, 30},
		"a second":   {repository.Limit{Most: 40}, fast, fast, 10 * time.Second, 200},
	} {
		t.Run(name, func(t *testing.T) {
			withUnevenGroups(t, rates(c.limit), func(t *testing.T, d *deliveryHarness) {
				g, h := d.hire("g", c.g), d.hire("h", c.h)
				runBoth(g, h, time.Duration(c.limit.Period.KeptMs())*time.Millisecond)
				wantWithinATenth(t, "packets", runBoth(g, h, c.run), c.each, c.each)
			})
		})
	}
}

func TestGroupsShareSlots(t *testing.T) {
	for _, slots := range []uint64{2, 20} {
		var limits repository.LimitSet
		limits[repository.ResourceSlots].Most = slots
		withUnevenGroups(t, limits, func(t *testing.T, d *deliveryHarness) {
			g, h := d.hire("g", crew{64, time.Second}), d.hire("h", crew{64, time.Second})
			runBoth(g, h, 3*time.Second)
			got := runBoth(g, h, 40*time.Second)
			wantWithinATenth(t, fmt.Sprint(slots, " slots"), got, 19.5*float64(slots), 19.5*float64(slots))
		})
	}
}

func TestGroupWithoutWorkersLeavesASharedLimitToTheOther(t *testing.T) {
	// A burst has 100 packets.
	withUnevenGroups(t, rates(repository.Limit{Most: 198, Period: 86_400_000}), func(t *testing.T, d *deliveryHarness) {
		start := time.Now()
		for range 100 {
			got := testkit.Must(d.service.Pull(t.Context(), PullConfig{Group: "g", Max: 1}))
			testkit.Equal(t, "packets of a pull that does not wait", len(got), 1)
			testkit.Must(d.service.Settle(t.Context(), "g", dones(got)))
		}
		testkit.Equal(t, "within five seconds", time.Since(start) < 5*time.Second, true)
	})
	withUnevenGroups(t, rates(repository.Limit{Most: 198, Period: 86_400_000}), func(t *testing.T, d *deliveryHarness) {
		testkit.Equal(t, "packets in 1.5 s", len(d.hire("g", crew{64, time.Millisecond}).runFor(1500*time.Millisecond)), 100)
	})
}

func TestTenantsShareTheirGroupsPartOfASharedLimit(t *testing.T) {
	withThreeTenants(t, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		d.group("h", nil)
		d.shareLimit(rates(repository.Limit{Most: 180, Period: 600_000}))
		d.sendEach(100, 1, wire.PacketFields{RepoID: "flood/more"})
		actorstest.Pass(time.Second)
		g, h := d.hire("g", crew{64, 2 * time.Second}), d.hire("h", crew{64, time.Millisecond})
		runBoth(g, h, 10*time.Minute)
		var other sync.WaitGroup
		var second int
		other.Go(func() { second = len(h.runFor(10 * time.Minute)) })
		got := byLetter(g.runFor(10*time.Minute), "fto")
		other.Wait()
		wantWithinATenth(t, "packets of the tenants, and of the other group", append(got, second), 30, 30, 30, 90)
	})
}

func TestTenantsTogetherUseAHighRate(t *testing.T) {
	withLimits(t, 5*time.Millisecond, func(c *repository.GroupConfig) { byOwner(c); c.RateLimit = 1000 }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(100, 20, wire.PacketFields{RepoID: "flood/"})
		d.sendEach(100, 20, wire.PacketFields{RepoID: "second/"})
		d.sendEach(1, 2000, wire.PacketFields{RepoID: "one/"})
		log := d.open(SessionConfig{Credit: 4000}).workFor(3 * time.Second)
		wantWithinATenth(t, "packets", []int{len(log)}, 3000)
	})
}
