package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// leaseSizes works off n leases of the only lane, and returns their sizes.
func (w *testWorker) leaseSizes(n int, each time.Duration) (sizes []int) {
	for range n {
		list := w.atOnce()
		actorstest.Pass(each * time.Duration(len(list)))
		w.allDone(list)
		sizes = append(sizes, len(list))
	}
	return sizes
}

func TestLeasesOfADeepLaneGrow(t *testing.T) {
	both := SessionConfig{Credit: 4, LargeLeases: true, ExtraPackets: true}
	for name, c := range map[string]struct {
		cfg   SessionConfig
		each  time.Duration
		group func(*repository.GroupConfig)
		last  int
	}{
		"not asked for":       {cfg: SessionConfig{Credit: 100}, last: 4},
		"spare credit":        {cfg: SessionConfig{Credit: 100, LargeLeases: true}, last: 32},
		"3/4 of the credit":   {cfg: SessionConfig{Credit: 20, LargeLeases: true}, last: 15},
		"no spare credit":     {cfg: SessionConfig{Credit: 4, LargeLeases: true}, last: 4},
		"extra packets":       {cfg: both, last: 32},
		"half a second":       {cfg: both, each: 50 * time.Millisecond, last: 10},
		"slow":                {cfg: both, each: time.Second, last: 4},
		"the group's setting": {cfg: both, group: func(c *repository.GroupConfig) { c.MaxBatch = 100 }, last: 100},
		"rate limit":          {cfg: both, group: func(c *repository.GroupConfig) { c.RateLimit = 10_000 }, each: 10 * time.Millisecond, last: 4},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
				d.group("g", c.group)
				d.send("r", 500)
				c.cfg.MaxBatch = 4
				sizes := d.open(c.cfg).leaseSizes(7, c.each)
				if sizes[0] != 4 || sizes[6] != c.last {
					t.Errorf("leases of %v packets, want 4 at first and %d at last", sizes, c.last)
				}
			})
		})
	}
}

// However a lease with extra packets ends, the entry node gets back the credit that it lent, and no more.
func TestExtraPacketsRefundNoAsk(t *testing.T) {
	for name, end := range map[string]func(d *deliveryHarness, w *testWorker){
		"failure": func(_ *deliveryHarness, w *testWorker) { w.settle(retry(&w.take(1)[0], "no")).want("OK") },
		"return": func(_ *deliveryHarness, w *testWorker) {
			x := w.take(1)[0]
			w.Return([]LeaseRef{{Repo: x.Repo, Token: x.Token}})
		},
		"unreadable": func(d *deliveryHarness, w *testWorker) {
			d.tap("r").failPayloads(fmt.Errorf("no disk"))
			w.Take(14, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
				d.send("r", 100)
				w := d.open(SessionConfig{Worker: "w", MaxBatch: 4, OnDemand: true, LargeLeases: true, ExtraPackets: true})
				w.Ask(4)
				w.allDone(w.take(4))
				actorstest.Pass(0)
				w.Ask(4)
				actorstest.Pass(0)
				testkit.Equal(t, "leased, and with credit", []int{w.s.leasedPackets(), w.Held()}, []int{32, 4})
				end(d, w)
				actorstest.Pass(0)
				returned, _ := w.TakeDemandStatus()
				testkit.Equal(t, "returned or used again", returned+w.Held(), 4)
			})
		})
	}
}

// The last settlement of a lease and the lane's next grant do not wait for an earlier settlement.
func TestLastSettlementOvertakes(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 6)
		w := d.open(SessionConfig{Credit: 3, MaxBatch: 3})
		list := w.want(3, "[1 2 3]")
		release := d.tap("r").holdNextSettle()
		first := w.settle(done(&list[0]))
		w.settle(dones(list[1:])...).want("OK", "OK")
		first.want("OK")
		list = w.want(3, "[4 5 6]")
		release() // it arrives under a token that has ended
		actorstest.Pass(0)
		w.allDone(list)
		w.nothing()
	})
}
