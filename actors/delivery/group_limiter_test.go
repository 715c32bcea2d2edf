package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
)

// limited returns a harness whose group has a rate limit, with n packets in each of repos
// repositories.
func limited(t *testing.T, limit uint64, repos, n int) *deliveryHarness {
	t.Helper()
	d := newDeliveryHarness(t, nil)
	d.group("g", func(c *repository.GroupConfig) { c.RateLimit = limit })
	d.fill(repos, n)
	return d
}

// work lets the workers settle everything for d, and returns the number of packets.
func work(list []*testWorker, d time.Duration) (n int) {
	for end := time.Now().Add(d); time.Now().Before(end); actorstest.Pass(5 * time.Millisecond) {
		for _, w := range list {
			if got := w.Take(1000, nil); len(got) > 0 {
				n += len(got)
				w.allDone(got)
			}
		}
	}
	return n
}

func TestRateLimit(t *testing.T) {
	for _, c := range []struct {
		limit    uint64
		repos, n int
	}{
		{10, 20, 10},   // a token at a time
		{200, 100, 30}, // with batches
		{1000, 6000, 2},
	} {
		t.Run(fmt.Sprint(c.limit), func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				d := limited(t, c.limit, c.repos, c.n)
				var list []*testWorker
				for i := range 5 {
					list = append(list, d.open(SessionConfig{Worker: fmt.Sprint("w", i), Credit: 100}))
				}
				got, want := work(list, 10*time.Second), int(c.limit)*10
				if got < want*96/100 || got > want*103/100 {
					t.Fatalf("got %d packets in ten seconds, want about %d", got, want)
				}
				rest := c.repos*c.n - got
				if n := work(list, time.Duration(rest)*time.Second/time.Duration(c.limit)*21/20+time.Second); n != rest {
					t.Fatalf("got %d packets after it, want the other %d", n, rest)
				}
				for _, w := range list {
					if w.Held() != 0 {
						t.Errorf("%s holds %d packets in the end", w.Name(), w.Held())
					}
				}
			})
		})
	}
}

// The limit also applies to a single repository whose lane is granted again as each lease ends.
func TestRateLimitOfOneRepository(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := limited(t, 10, 1, 1000)
		w := d.open(SessionConfig{Worker: "w", Credit: 100})
		if got := work([]*testWorker{w}, 10*time.Second); got < 95 || got > 110 {
			t.Fatalf("got %d packets in ten seconds, want about 100", got)
		}
	})
}

// A throttled session continues at once when the limit is removed or raised.
func TestRateLimitEnds(t *testing.T) {
	for _, limit := range []uint64{0, 100_000} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				d := limited(t, 1, 10, 3)
				w := d.open(SessionConfig{Worker: "w", Credit: 100})
				actorstest.Pass(100 * time.Millisecond)
				if n := len(w.Take(100, nil)); n != 1 {
					t.Fatalf("got %d packets at first, want 1", n)
				}
				d.group("g", func(c *repository.GroupConfig) { c.RateLimit = limit })
				cfg, _ := d.groups.Group("g")
				d.service.UpdateGroup(cfg)
				actorstest.Pass(fair.MinRateWait)
				got := w.Take(100, nil)
				w.allDone(got) // the lane that has waited may get only the one packet that it asked for
				actorstest.Pass(0)
				if n := len(w.Take(100, got)); n != 27 {
					t.Fatalf("got %d packets without the limit, want all of the other 9 repositories", n)
				}
			})
		})
	}
}

// A throttled on-demand session returns its credit, which another node may use, and is signalled
// when there are tokens again.
func TestRateLimitReturnsAsks(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := limited(t, 2, 10, 1)
		w := d.open(SessionConfig{Worker: "w", OnDemand: true})
		actorstest.Pass(0)
		w.TakeDemandStatus()
		w.Ask(5)
		actorstest.Pass(0)
		got := len(w.Take(10, nil))
		if returned, ready := w.TakeDemandStatus(); got != 1 || returned != 4 || ready {
			t.Fatalf("got %d packets, %d returned, ready %v; want 1, 4 and not yet", got, returned, ready)
		}
		actorstest.Pass(time.Second)
		if returned, ready := w.TakeDemandStatus(); returned != 0 || !ready {
			t.Fatalf("after a second %d returned, ready %v; want to be told", returned, ready)
		}
		w.Ask(1)
		actorstest.Pass(0)
		if got := len(w.Take(10, nil)); got != 1 {
			t.Fatalf("got %d packets, want 1", got)
		}
	})
}

// A session that has gone does not keep others waiting.
func TestRateLimitWorkerLeaves(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := limited(t, 1, 10, 1)
		first, second := d.open(SessionConfig{Worker: "a", Credit: 1}), d.open(SessionConfig{Worker: "b", Credit: 10})
		actorstest.Pass(0)
		first.Close()
		if got := work([]*testWorker{second}, 20*time.Second); got < 9 {
			t.Fatalf("got %d packets, want the others", got)
		}
	})
}
