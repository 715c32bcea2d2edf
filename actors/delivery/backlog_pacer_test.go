package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// withPacer runs f with a BacklogPacer. The pacer sees no real receipts: the test must report them.
func withPacer(t *testing.T, f func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer)) {
	t.Helper()
	var pacer *BacklogPacer
	withDelivery(t, func(s *harnessSettings) {
		start := time.Now()
		pacer = NewBacklogPacer(func() time.Duration { return time.Since(start) })
		s.delivery.Backlog = pacer
	}, func(t *testing.T, d *deliveryHarness) { f(t, d, pacer) })
}

// withBacklog publishes a backlog that the pacer counts as about 16 MiB, and then runs f. The test must report the receipts.
func withBacklog(t *testing.T, f func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer)) {
	t.Helper()
	withPacer(t, func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer) {
		d.fill(200, backlogTestPackets/200)
		f(t, d, pacer)
	})
}

const backlogTestPackets = 4000

// workOff lets a worker receive the whole backlog, and returns how long the worker waited. It calls the given function before each Take.
func (d *deliveryHarness) workOff(cfg SessionConfig, beside func()) time.Duration {
	d.t.Helper()
	cfg.Credit = backlogTestPackets
	w, began := d.open(cfg), time.Now()
	for left := backlogTestPackets; left > 0; {
		beside()
		list := w.atOnce()
		if left -= len(list); len(list) == 0 {
			d.t.Fatalf("%d packets were not delivered", left)
		}
	}
	return time.Since(began)
}

func TestBacklogGivesWayOnlyToNewPackets(t *testing.T) {
	for name, c := range map[string]struct {
		age          time.Duration
		arrivalBytes int
		leaseMs      uint32
		least, most  time.Duration
	}{
		"idle node":                   {age: time.Minute},
		"recent packets":              {age: time.Second, arrivalBytes: 1},
		"new packets arrive":          {age: time.Minute, arrivalBytes: 1, least: time.Second, most: 4 * time.Second},
		"faster than the arrivals":    {age: time.Minute, arrivalBytes: 50 << 20, most: 200 * time.Millisecond},
		"short leases do not run out": {age: time.Minute, arrivalBytes: 1, leaseMs: 1000, most: 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer) {
				actorstest.Pass(c.age)
				took := d.workOff(SessionConfig{LeaseMs: c.leaseMs}, func() {
					if c.arrivalBytes > 0 {
						pacer.ObserveReceipts(1, c.arrivalBytes, time.Millisecond)
					}
				})
				if took < c.least || took > c.most {
					t.Errorf("the backlog took %v, want %v to %v", took, c.least, c.most)
				}
			})
		})
	}
}

// The test simulates a node whose receipts become slow when the backlog's delivery rate exceeds the node's spare capacity.
func TestBacklogRateFindsTheSpareCapacity(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		before, usual time.Duration // receipt latency before and during the backlog
		capacity      float64
	}{{ms, ms, 20 << 20}, {ms, ms, 400 << 20}, {40 * ms, 40 * ms, 50 << 20}, {ms, 40 * ms, 50 << 20}, {40 * ms, ms, 50 << 20}} {
		var now, nextStep, readyAt time.Duration
		pacer := NewBacklogPacer(func() time.Duration { return now })
		var rate, delivered float64
		slow, receipts := 0, 0
		for ; now < 2*time.Minute; now += 2 * ms {
			rate *= 0.98 // a moving average over about 0.1 s
			took := c.before
			for now > 5*time.Second && readyAt <= now+2*ms {
				cost := pacer.stepCost()
				pacer.reserve(&nextStep, cost)
				readyAt, rate = nextStep, rate+10*float64(cost)
			}
			if now > 5*time.Second {
				took = c.usual
			}
			if rate > c.capacity {
				took *= 10
			}
			pacer.ObserveReceipts(1, 100, took)
			if now > time.Minute {
				if receipts, delivered = receipts+1, delivered+rate; took > c.usual {
					slow++
				}
			}
		}
		used := delivered / float64(receipts) / c.capacity
		t.Log(c, used, slow, receipts)
		testkit.Equal(t, "over half of the capacity is used, under 1 % of the receipts are slow", []bool{used > 0.5, slow < receipts/100}, []bool{true, true})
	}
}

// Packets stay queued while the pacer delays them, so a worker that disconnects during the delay does not hold them.
func TestWorkerLeavesWhileItsBacklogWaits(t *testing.T) {
	withBacklog(t, func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer) {
		actorstest.Pass(time.Minute)
		pacer.ObserveReceipts(1, 1, time.Millisecond)
		w := d.open(SessionConfig{Credit: 100})
		w.allDone(w.atOnce())
		late := make(chan []Delivery)
		go func() { late <- w.Take(100, nil) }()
		actorstest.Pass(0)
		w.Close()
		testkit.Equal(t, "taken after the connection has ended", seqs(<-late), "[]")
	})
}

// While a large lease is delivered slowly, the leases that are queued behind it must not expire.
func TestLongLeaseOfABacklogLetsNoOtherExpire(t *testing.T) {
	withPacer(t, func(t *testing.T, d *deliveryHarness, pacer *BacklogPacer) {
		d.update(func(c *repository.GroupConfig) { c.MaxBatch = 1024 })
		d.send("long", 1000)
		actorstest.Pass(time.Minute)
		w := d.open(SessionConfig{Credit: 2000, MaxBatch: 1024, LeaseMs: 1000})
		actorstest.Pass(0)
		d.send("new", 1)
		for began := time.Now(); time.Since(began) < time.Second; {
			pacer.ObserveReceipts(1, 1, time.Millisecond)
			list := w.atOnce()
			if len(list) > 0 && list[len(list)-1].Repo == "new" {
				testkit.Equal(t, "soon after a quarter of its lease", time.Since(began) < 300*time.Millisecond, true)
				return
			}
			w.allDone(list)
		}
		t.Error("the second lease has expired in the queue")
	})
}
