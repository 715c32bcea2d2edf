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

// sendPriority sends one packet to each of n repositories in the given partitions. Each repository's name begins
// with the first letter of the priority.
func (d *deliveryHarness) sendPriority(letter string, n int, partitions string) {
	var list [][]byte
	for i := 0; len(list) < n; i++ {
		if repo := fmt.Sprint(letter, i); strings.Contains(partitions, fmt.Sprint(d.partition(repo).ID())) {
			list = append(list, actorstest.Packet(wire.PacketFields{RepoID: repo, Cost: 10, Priority: uint8(strings.Index("nhl", letter))}))
		}
	}
	d.publish(list...)
}

// slowWorker is a test worker that takes a fixed time to process each packet.
type slowWorker struct {
	*testWorker
	each    time.Duration
	cost    *uint32         // the cost that the worker reports with each settlement
	running []timedDelivery // timedDelivery.at is the time at which the work ends
}

// priorities returns the priorities of the next n packets that the worker starts, one letter per packet.
func (w *slowWorker) priorities(t *testing.T, n int) (letters string) {
	for stalled := time.After(time.Hour); len(letters) < n; {
		var finished <-chan time.Time
		if len(w.running) > 0 {
			finished = time.After(time.Until(w.running[0].at))
		}
		select {
		case <-stalled:
			t.Fatalf("only %d packets: %s", len(letters), letters)
		case <-finished:
			s := done(&w.running[0].Delivery)
			s.Cost = w.cost
			w.settle(s)
			w.running = w.running[1:]
		case <-w.Ready():
			for _, x := range w.Take(n-len(letters), nil) {
				letters, w.running = letters+x.Repo[:1], append(w.running, timedDelivery{x, time.Now().Add(w.each)})
			}
		}
	}
	return letters
}

const allPartitions = "01234567"

// underEachLimit runs f once for each kind of limit, with a worker that is processing a low-priority backlog.
func underEachLimit(t *testing.T, lowIn string, f func(t *testing.T, d *deliveryHarness, w *slowWorker)) {
	slots := func(n uint64) func(*repository.GroupConfig) {
		return func(c *repository.GroupConfig) { c.MaxInFlight = n }
	}
	for name, c := range map[string]struct {
		limit    func(*repository.GroupConfig)
		handlers uint32
		each     time.Duration
	}{
		"one slot":        {slots(1), 6, 50 * time.Millisecond},
		"slots":           {slots(4), 6, 50 * time.Millisecond},
		"many slots":      {slots(20), 30, 500 * time.Millisecond},
		"few handlers":    {slots(4), 2, 2 * time.Second},
		"a second":        {func(c *repository.GroupConfig) { c.RateLimit = 40 }, 6, time.Millisecond},
		"a minute":        {perMinute(50), 6, 50 * time.Millisecond},
		"a minute, slow":  {perMinute(50), 6, 3 * time.Second},
		"budget":          {func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 300, 5000 }, 6, 50 * time.Millisecond},
		"slots and rates": {func(c *repository.GroupConfig) { c.MaxInFlight, c.RateLimit, c.Budget = 4, 40, 300 }, 6, 50 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withLimits(t, time.Millisecond, c.limit, func(t *testing.T, d *deliveryHarness) {
				d.sendPriority("l", 400, lowIn)
				w := &slowWorker{testWorker: d.open(SessionConfig{Credit: c.handlers}), each: c.each}
				w.priorities(t, 20)
				f(t, d, w)
			})
		})
	}
}

func TestUrgentPacketOvertakesUnderALimit(t *testing.T) {
	underEachLimit(t, allPartitions, func(t *testing.T, d *deliveryHarness, w *slowWorker) {
		d.sendPriority("h", 1, "3")
		var starts []time.Time
		for w.priorities(t, 1) != "h" {
			starts = append(starts, time.Now())
		}
		// A few low-priority packets may start earlier, because they already have a grant or share. Those of the same moment have no order.
		if earlier := slices.DeleteFunc(starts, time.Now().Equal); len(earlier) >= 16 {
			t.Fatalf("%d low-priority packets started earlier", len(earlier))
		}
	})
}

func TestPrioritiesShareALimit(t *testing.T) {
	for _, in := range [][3]string{{allPartitions, allPartitions, allPartitions}, {"0", "12", "34567"}, {"5", "5", "5"}, {"0", allPartitions, allPartitions}} {
		t.Run(fmt.Sprint(in), func(t *testing.T) {
			underEachLimit(t, in[2], func(t *testing.T, d *deliveryHarness, w *slowWorker) {
				d.sendPriority("h", 300, in[0])
				d.sendPriority("n", 200, in[1])
				w.priorities(t, 30)
				got := w.priorities(t, 210) // the ideal is 160 high, 40 normal and 10 low; in the last layout, normal and low may get twice as many
				if h, n, l := strings.Count(got, "h"), strings.Count(got, "n"), strings.Count(got, "l"); h < 105 || n < 15 || l < 3 || l > 40 {
					t.Fatalf("%d high, %d normal and %d low: %s", h, n, l, got)
				}
			})
		})
	}
}

func TestWorkerThatLeftKeepsNoShareFromTheVariant(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) {
		c.MaxInFlight, c.Variant = 1, repository.Variant{Name: "canary", Share: 2000}
	}, func(t *testing.T, d *deliveryHarness) {
		canary := d.open(SessionConfig{Worker: "w", Variant: "canary", Credit: 1})
		d.fill(30, 2)
		first := canary.take(1)
		testkit.Equal(t, "packets of the stable worker", len(testkit.Must(d.service.Pull(t.Context(), PullConfig{Group: "g"}))), 0)
		canary.allDone(first)
		got := []int{min(len(canary.workFor(900*time.Millisecond)), 2), len(canary.workFor(2 * time.Minute))}
		if !slices.Equal(got, []int{2, 0}) {
			t.Fatalf("the canary's packets at once (up to 2), and later: %v", got)
		}
	})
}

// A low-priority lane waits for budget. Then an urgent packet arrives that costs more than the whole budget, so it is never delivered. Its
// lane must leave the ready window. Otherwise the two lanes would replace each other forever, and the test would hang.
func TestLaneThatNeedsNoShareLeavesWhenItHasTheTurn(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 10, 60_000 }, func(t *testing.T, d *deliveryHarness) {
		d.sendPriority("l", 3, fmt.Sprint(d.partition("huge").ID()))
		w := d.open(SessionConfig{Credit: 2})
		testkit.Equal(t, "packets at once", len(w.workFor(20*time.Second)), 1) // 20 s is longer than a partition keeps unused share
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "huge", Cost: 11, Priority: 1}))
		testkit.Equal(t, "later packets", len(w.workFor(3*time.Minute)), 2)
	})
}

// A grant needs a share of the rate limit and the only in-flight slot. Two partitions that have borrowed one each must not deadlock.
func TestWaitingPartitionsDoNotKeepEachOthersShare(t *testing.T) {
	for before := range 8 {
		withLimits(t, time.Millisecond, func(c *repository.GroupConfig) {
			c.MaxInFlight, c.RateLimit, c.RatePeriodMs = 1, 38, 3_600_000 // a burst has 20 packets
		}, func(t *testing.T, d *deliveryHarness) {
			w := d.open(SessionConfig{Credit: 2})
			d.sendPriority("n", 8+before, "1")
			n := len(w.workFor(time.Minute))
			d.sendPriority("n", 60, "12")
			testkit.Equal(t, "packets", n+len(w.workFor(time.Minute)), 20)
		})
	}
}

func TestOccasionalUrgentPacketsEachRunNext(t *testing.T) {
	withLimits(t, time.Millisecond, perMinute(1), func(t *testing.T, d *deliveryHarness) {
		d.sendPriority("n", 40, "0123")
		w := &slowWorker{testWorker: d.open(SessionConfig{Credit: 2}), each: time.Millisecond}
		got := w.priorities(t, 1)
		for _, partition := range "45674567012" {
			d.sendPriority("h", 1, string(partition))
			got += w.priorities(t, 3)
		}
		testkit.Equal(t, "priorities", got, "n"+strings.Repeat("hnn", 11))
	})
}
