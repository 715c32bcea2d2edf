package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

// leases takes the available deliveries and settles them one by one, waiting each between two of a
// repository. It returns the size of the first lease.
func (w *testWorker) leases(each time.Duration) int {
	list := map[LeaseRef][]Delivery{}
	got := w.take(1)
	first := refOf(&got[0])
	for ; len(got) > 0; got = w.Take(1000, nil) {
		for i := range got {
			l := refOf(&got[i])
			list[l] = append(list[l], got[i])
		}
	}
	for k := range 1000 {
		var next []Delivery
		for _, l := range list {
			if k < len(l) {
				next = append(next, l[k])
			}
		}
		if len(next) == 0 {
			break
		}
		actorstest.Pass(each)
		w.allDone(next)
	}
	return len(list[first])
}

// A batch has as many packets as the worker settles in a quarter of its lease. The first batch is
// not limited by speed.
func TestBatchFollowsSpeed(t *testing.T) {
	for _, repos := range []int{1, 3} { // the next grant comes with the last one's end, or is looked for
		t.Run(fmt.Sprint(repos), func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				d := newDeliveryHarness(t, nil)
				d.group("g", nil)
				for i := range repos {
					d.send(fmt.Sprint("r", i), 1000)
				}
				w := d.open(SessionConfig{Worker: "w", Credit: 96, LeaseMs: 40_000})
				for _, c := range []struct {
					each         time.Duration
					leases, want int
				}{
					{time.Millisecond, 1, 32}, {time.Millisecond, 5, 32}, {time.Second, 3, 10}, {time.Millisecond, 12, 32}, {time.Second, 2, 10},
				} {
					n := 0
					for range c.leases {
						n = w.leases(c.each)
					}
					if n < c.want || n > c.want*5/4 {
						t.Errorf("%d packets at once with %v for each, want about %d", n, c.each, c.want)
					}
				}
			})
		})
	}
}

// What is known of a worker's speed outlives its connection.
func TestSpeedIsRemembered(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", nil)
		d.send("r", 200)
		actorstest.Pass(time.Second) // what is handed out as the node's clock begins is not measured
		w := d.open(SessionConfig{Worker: "w", Credit: 96, LeaseMs: 40_000})
		w.leases(1900 * time.Millisecond)
		w.Drain()
		w.Close()
		actorstest.Pass(time.Minute)
		w = d.open(SessionConfig{Worker: "w", Credit: 96, LeaseMs: 40_000})
		if n := w.leases(1900 * time.Millisecond); n != 5 {
			t.Errorf("%d packets at once for a slow worker that came back, want 5", n)
		}
	})
}
