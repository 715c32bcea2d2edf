package delivery

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/internal/testkit"
)

// Each case queues 32 packets of 20 KiB for a worker, and counts those of its second Take.
func TestBacklogIsReadInSmallTurnsBesideNewPackets(t *testing.T) {
	const old = 3 * time.Second
	for name, c := range map[string]struct {
		age, queued time.Duration // before the grant, and between the two Takes
		newBytes    int           // 0: no new packet
		packets     int
	}{
		"beside a new packet":             {age: old, newBytes: 1, packets: 7},
		"twice the new bytes in addition": {age: old, newBytes: 100 << 10, packets: 17},
		"a second without new packets":    {age: old, queued: time.Second, packets: 31},
		"recent packets":                  {newBytes: 1, packets: 31},
		"a quarter of the lease is over":  {age: old, queued: 2 * time.Second, newBytes: 1, packets: 31},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
				w := d.backlogWorker(c.age, "r")[0]
				w.Take(1, nil)
				actorstest.Pass(c.queued)
				if c.newBytes > 0 {
					d.publish(actorstest.PlainPacket("new", strings.Repeat("y", c.newBytes)))
					actorstest.Pass(0)
				}
				testkit.Equal(t, "packets", len(w.Take(31, nil)), c.packets)
			})
		})
	}
}

func TestBacklogWaitsForAnotherWorkersTurn(t *testing.T) {
	for read, want := range map[time.Duration]time.Duration{7 * time.Millisecond: 7 * time.Millisecond, time.Second: 100 * time.Millisecond} {
		withDelivery(t, func(s *harnessSettings) { s.delivery.BacklogTurns = 1 }, func(t *testing.T, d *deliveryHarness) {
			workers := d.backlogWorker(3*time.Second, "a", "b")
			d.send("new", 1)
			d.onReads(func(int) { d.onReads(nil); <-time.After(read) })
			go workers[0].Take(1, nil)
			actorstest.Pass(0)
			testkit.Equal(t, "packets", len(workers[1].Take(1, nil)), 1)
			testkit.Equal(t, "wait", d.counter("waystation_actors_backlog_wait_seconds_total"), want.Seconds())
			actorstest.Pass(read)
		})
	}
}

// One turn for the node lets a worker have 256 KiB unsettled, which 13 packets exceed.
func TestBacklogWaitsBrieflyForItsWorkersSettlements(t *testing.T) {
	for work, want := range map[time.Duration]time.Duration{
		3 * time.Millisecond: 13 * time.Millisecond, // until the settlements arrive, and then in vain
		time.Second:          10 * time.Millisecond, // only once, as for a forwarded pull
	} {
		withDelivery(t, func(s *harnessSettings) { s.delivery.BacklogTurns = 1 }, func(t *testing.T, d *deliveryHarness) {
			w := d.backlogWorker(3*time.Second, "r")[0]
			d.send("new", 1)
			first, began := w.Take(13, nil), time.Now() // this turn also has twice the bytes that were published before
			time.AfterFunc(work, func() { w.settle(dones(first)...) })
			for _, n := range []int{7, 7, 5} {
				testkit.Equal(t, "packets", len(w.Take(n, nil)), n)
			}
			testkit.Equal(t, "wait", time.Since(began), want)
			actorstest.Pass(2 * time.Second)
		})
	}
}

// backlogWorker returns one worker for each repository, with a queued lease of 32 packets of 20 KiB and the given age.
func (d *deliveryHarness) backlogWorker(age time.Duration, repos ...string) (workers []*testWorker) {
	for _, repo := range repos {
		for range 32 {
			d.publish(actorstest.PlainPacket(repo, strings.Repeat("x", 20<<10)))
		}
	}
	actorstest.Pass(age)
	for range repos {
		w := d.open(SessionConfig{Credit: 32, LeaseMs: 5000})
		actorstest.Pass(0)
		workers = append(workers, w)
	}
	return workers
}
