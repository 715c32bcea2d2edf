package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestConnectedWorkerFollowsTheGroupsLease(t *testing.T) {
	for _, x := range []struct{ own, group, want uint32 }{{0, 5000, 5000}, {0, 600_000, 600_000}, {9000, 5000, 9000}} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			w := d.open(SessionConfig{Credit: 1, LeaseMs: x.own})
			d.update(func(c *repository.GroupConfig) { c.LeaseMs = uint64(x.group) })
			d.send("r", 1)
			testkit.Equal(t, "the stated length", w.take(1)[0].LeaseMs, x.want)
			w.Close()
			other := d.open(SessionConfig{})
			actorstest.Pass(time.Duration(x.want)*time.Millisecond - time.Second)
			other.nothing()
			actorstest.Pass(4 * time.Second)
			testkit.Equal(t, "after the lease", seqs(other.atOnce()), "[1]")
		})
	}
}

func TestOpenLeaseKeepsItsLengthAndStopsGrowing(t *testing.T) {
	withBusyLane(t, func(t *testing.T, d *deliveryHarness) {
		cfg := growing
		cfg.Credit, cfg.LeaseMs = 32, 0
		w := d.open(cfg)
		w.allDone(w.take(32))
		held := w.take(32)
		d.update(func(c *repository.GroupConfig) { c.LeaseMs = 2000 })
		actorstest.Pass(5 * time.Second)
		w.SetCredit(growing.Credit)
		w.allDone(held[:1])
		w.nothing()
		w.allDone(held[1:])
		testkit.Equal(t, "the next lease", w.take(1)[0].LeaseMs, 2000)
	})
}

func TestConnectedWorkerFollowsTheGroupsMaxBatch(t *testing.T) {
	for _, x := range []struct {
		worker SessionConfig
		want   int
	}{
		{SessionConfig{Credit: 100}, 8},
		{SessionConfig{Credit: 100, MaxBatch: 20}, 8},
		{SessionConfig{Credit: 100, MaxBatch: 4}, 4},
		{SessionConfig{}, 8}, // the credit is one batch
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.update(func(c *repository.GroupConfig) { c.MaxBatch = 1 })
			w := d.open(x.worker)
			d.update(func(c *repository.GroupConfig) { c.MaxBatch = 8 })
			d.send("r", 30)
			testkit.Equal(t, "packets", len(w.atOnce()), x.want)
		})
	}
}
