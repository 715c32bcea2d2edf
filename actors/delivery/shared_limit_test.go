package delivery

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func rates(list ...repository.Limit) (s repository.LimitSet) {
	s.SetWindows(repository.ResourcePackets, list)
	return s
}

// withSharedLimit runs f with one worker for each of the groups "g" and "h", which share a limit.
func withSharedLimit(t *testing.T, limits repository.LimitSet, f func(t *testing.T, d *deliveryHarness, g, h *testWorker)) {
	t.Helper()
	withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		g, h := d.open(SessionConfig{Credit: 100}), d.open(SessionConfig{Group: "h", Credit: 100})
		d.shareLimit(limits)
		f(t, d, g, h)
	})
}

// shareLimit lets the groups "g" and "h", and any further ones, share a limit.
func (d *deliveryHarness) shareLimit(limits repository.LimitSet, further ...string) {
	for _, name := range append([]string{"g", "h"}, further...) {
		c, _ := d.groups.Group(name)
		c.SetShared(&repository.SharedLimit{ID: 77, Name: "provider", Limits: limits})
		d.service.UpdateGroup(d.groups.set(c))
	}
	actorstest.Pass(time.Second)
}

// workTogether runs two workers. It returns the deliveries of each, and all of them in the order of time.
func workTogether(g, h *testWorker, d time.Duration) (first, second, all []timedDelivery) {
	var other sync.WaitGroup
	other.Go(func() { second = h.workFor(d) })
	first = g.workFor(d)
	other.Wait()
	all = slices.Concat(first, second)
	slices.SortFunc(all, func(a, b timedDelivery) int { return a.at.Compare(b.at) })
	return first, second, all
}

func TestEachWindowOfALimitHolds(t *testing.T) {
	withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) {
			c.SetOwnLimits(rates(repository.Limit{Most: 25, Period: 600_000}, repository.Limit{Most: 6, Period: 60_000}, repository.Limit{Most: 2}))
		})
		d.fill(40, 3)
		log := d.open(SessionConfig{Credit: 100}).workFor(21 * time.Minute)
		got := []int{busiestWindow(log, 10*time.Minute), busiestWindow(log, time.Minute), busiestWindow(log, time.Second)}
		testkit.Equal(t, "the most in ten minutes, a minute and a second", got, []int{25, 6, 2})
	})
}

func TestSharedLimitIsExactUsedAndDivided(t *testing.T) {
	for _, limit := range []int{3, 50} {
		withSharedLimit(t, rates(repository.Limit{Most: uint64(limit), Period: 60_000}), func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
			d.fill(40, limit/2+1)
			first, second, all := workTogether(g, h, 16*time.Minute)
			if most := busiestWindow(all, time.Minute); most > limit || len(all)*10 < 9*16*limit || min(len(first), len(second))*5 < 2*len(all) {
				t.Errorf("%d and %d packets, at most %d in a minute; the limit is %d", len(first), len(second), most, limit)
			}
		})
	}
}

func TestGroupAtItsOwnLimitLeavesTheSharedLimitToOthers(t *testing.T) {
	withSharedLimit(t, rates(repository.Limit{Most: 5, Period: 60_000}), func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
		d.update(func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 1, uint64(anHour) })
		d.fill(40, 2)
		first, second, _ := workTogether(g, h, 10*time.Minute)
		testkit.Equal(t, "packets", []int{len(first), len(second)}, []int{1, 49})
	})
}

func TestSharedBudgetIsNotSavedUpForAGroupThatCannotUseIt(t *testing.T) {
	var budget repository.LimitSet
	budget.SetWindows(repository.ResourceCost, []repository.Limit{{Most: 100, Period: anHour}})
	for name, stop := range map[string]func(d *deliveryHarness, g *testWorker){
		"paused":    func(d *deliveryHarness, _ *testWorker) { d.setPaused(true) },
		"no worker": func(_ *deliveryHarness, g *testWorker) { g.Close() },
	} {
		withSharedLimit(t, budget, func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
			d.setPaused(true)
			d.sendCost("costly", 60, 1)
			testkit.Equal(t, name+": the other group's first packet", len(h.workFor(5*time.Second)), 1)
			d.setPaused(false)
			g.workFor(5 * time.Second)
			d.sendCost("cheap", 1, 1)
			testkit.Equal(t, name+": its packets while the first group saves up", len(h.workFor(time.Minute)), 0)
			stop(d, g)
			testkit.Equal(t, name+": packets afterwards", len(h.workFor(20*time.Second)), 1)
		})
	}
}

func TestGroupThatLeavesASharedLimitStillCounts(t *testing.T) {
	withSharedLimit(t, rates(repository.Limit{Most: 3, Period: 60_000}), func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
		d.fill(40, 1)
		_, _, all := workTogether(g, h, 5*time.Second)
		d.update(func(c *repository.GroupConfig) { c.SetShared(nil) })
		free, limited, _ := workTogether(g, h, 50*time.Second)
		testkit.Equal(t, "packets together, then of the group that stays", []int{len(all), len(limited)}, []int{3, 0})
		if len(free) < 20 {
			t.Errorf("the group that left got %d packets", len(free))
		}
		testkit.Equal(t, "packets in the next minute", len(h.workFor(time.Minute)), 3)
	})
}

func TestBusyGroupThatLeavesASharedLimitCountsLittleMoreThanItUsed(t *testing.T) {
	for name, burst := range map[string]bool{"with a backlog": false, "after a burst has left the window": true} {
		t.Run(name, func(t *testing.T) {
			withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
				g := d.open(SessionConfig{Credit: 1})
				d.open(SessionConfig{Group: "h"}).Close()
				d.shareLimit(rates(repository.Limit{Most: 100, Period: 60_000}))
				d.fill(300, 1)
				if burst {
					g.workFor(5 * time.Second)
					actorstest.Pass(time.Minute)
				}
				used := 0
				for range 4 {
					actorstest.Pass(time.Second)
					got := g.Take(1, nil)
					used += len(got)
					g.settle(dones(got)...)
				}
				d.update(func(c *repository.GroupConfig) { c.SetShared(nil) })
				if got := len(d.open(SessionConfig{Group: "h", Credit: 100}).workFor(55 * time.Second)); got < 85 || got > 100-used {
					t.Errorf("the group that stays got %d of 100 packets, and the other had used %d", got, used)
				}
			})
		})
	}
}

func TestHoldStopsAllGroupsOfALimit(t *testing.T) {
	withSharedLimit(t, repository.LimitSet{}, func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
		d.send("first", 1)
		h.allDone(h.take(1))
		s := retry(&g.take(1)[0], "429")
		s.HoldGroup, s.RetryAfterMs = true, 10_000
		g.settle(s).want("OK")
		actorstest.Pass(100 * time.Millisecond)
		d.fill(40, 1)
		testkit.Equal(t, "the other group's packets during the hold", len(h.workFor(9*time.Second)), 0)
		testkit.Equal(t, "afterwards", len(h.workFor(9*time.Second)), 40)
	})
}

func TestTenantsWithOnePacketInFlightGetTheirPartOfASharedLimit(t *testing.T) {
	withSharedLimit(t, rates(repository.Limit{Most: 4}), func(t *testing.T, d *deliveryHarness, g, h *testWorker) {
		d.update(tenantLimit("*", repository.ResourceSlots, 1, 0))
		d.sendEach(150, 1, wire.PacketFields{RepoID: "a/"})
		d.sendEach(150, 1, wire.PacketFields{RepoID: "b/"})
		var other sync.WaitGroup
		var second int
		other.Go(func() { second = len(h.workFor(time.Minute)) })
		got := ""
		for end := time.Now().Add(time.Minute); time.Now().Before(end); {
			held := g.Take(100, nil)
			<-time.After(200 * time.Millisecond)
			g.settle(dones(held)...)
			for _, x := range held {
				got += x.Repo[:1]
			}
		}
		other.Wait()
		wantWithinATenth(t, "packets of the tenants, and of the other group", []int{strings.Count(got, "a"), strings.Count(got, "b"), second}, 58, 58, 116)
		if lead := strings.Count(got, "a") - strings.Count(got, "b"); max(lead, -lead) > 5 {
			t.Errorf("one tenant is %d packets ahead: %s", lead, got)
		}
	})
}
