package delivery

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
)

// Lanes that wait, or are in work, follow each change of the variant's settings.
func TestLanesFollowTheVariant(t *testing.T) {
	for name, change := range map[string]func(*repository.Variant){
		"stopped": func(v *repository.Variant) { v.Stopped = "by hand" },
		"removed": func(v *repository.Variant) { v.Name = "" },
		"renamed": func(v *repository.Variant) { v.Name, v.Epoch = "blue", 2 },
		"match":   func(v *repository.Variant) { v.MatchValue, v.Epoch = "y", 2 },
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			v := repository.Variant{Name: "canary", MatchName: "tag", MatchValue: "x", Epoch: 1, Run: 1}
			d.vary(v)
			stable, canary := d.open(SessionConfig{}), d.open(SessionConfig{Variant: "canary", Credit: 1})
			for _, repo := range []string{"a", "b"} {
				raw := actorstest.Packet(wire.PacketFields{RepoID: repo, Content: []byte("x"), Metadata: map[string]string{"tag": "x"}})
				d.publish(raw, raw)
				stable.nothing()
			}
			held := canary.take(1)
			change(&v)
			d.vary(v)
			testkit.Equal(t, name, reposOf(stable.atOnce()), []string{"b"})
			canary.allDone(held)
			testkit.Equal(t, name, reposOf(stable.atOnce()), []string{"a"})
		})
	}
}

// Only failures of its own workers stop a variant. StopVariant is retried until it succeeds, and a
// new run starts afresh.
func TestVariantStopIsRepeated(t *testing.T) {
	var calls atomic.Int32
	withDelivery(t, func(s *harnessSettings) {
		s.delivery.StopVariant = func(_ context.Context, group string, run uint64, why string) error {
			testkit.Equal(t, "stop", []any{group, run, why}, []any{"g", uint64(7), "2 of 3 settlements failed"})
			if calls.Add(1) < 3 {
				return fakeraft.ErrLeadershipLost
			}
			return nil
		}
	}, func(t *testing.T, d *deliveryHarness) {
		v := all
		v.Run, v.MaxFailures = 7, 100
		d.vary(v)
		run := func(w *testWorker, outcomes ...Outcome) {
			for _, o := range outcomes {
				x := done(&w.take(1)[0])
				x.Outcome = o
				w.settle(x).want("OK")
			}
		}
		d.send("r", 5)
		stable := d.open(SessionConfig{Credit: 1})
		run(stable, OutcomeDead, OutcomeDead)
		stable.Release()
		canary := d.open(SessionConfig{Variant: "canary", Credit: 1, LeaseMs: 1000})
		run(canary, OutcomeDone, OutcomeRelease, OutcomeDead)
		canary.take(1) // and its lease expires
		actorstest.Pass(10 * time.Second)
		testkit.Equal(t, "calls", calls.Load(), 3)
		m := actorstest.Gather(t, d.registry)
		for name, n := range map[string]float64{
			"settlements_total group=g namespace=default outcome=failed variant=stable": 2, "settlements_total group=g namespace=default outcome=done variant=stable": 0,
			"settlements_total group=g namespace=default outcome=failed variant=canary": 2, "settlements_total group=g namespace=default outcome=done variant=canary": 1,
			"process_seconds group=g namespace=default variant=canary": 2, "stops_total group=g namespace=default": 1,
		} {
			testkit.Equal(t, name, m["waystation_actors_variant_"+name], n)
		}
		canary.SetCredit(0)
		actorstest.Pass(2 * time.Second)
		canary.nothing()
		v.Run++
		d.vary(v)
		testkit.Equal(t, "the next run", seqs(canary.atOnce()), "[5]")
	})
}

// A stable worker gets no lane that matched: neither its own next batch, nor one whose match the leader has forgotten.
func TestMatchedLaneLeavesStableWorkers(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.vary(repository.Variant{Name: "canary", MatchName: "tag", MatchValue: "x", Epoch: 1, Run: 1})
		d.send("r", 2)
		stable, canary := d.open(SessionConfig{Credit: 1}), d.open(SessionConfig{Variant: "canary", OnDemand: true})
		held := stable.take(1)
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", Content: []byte("x"), Metadata: map[string]string{"tag": "x"}}))
		stable.allDone(held)
		stable.nothing()
		v := stable.s.g.variants
		v.mu.Lock()
		clear(v.matched)
		v.mu.Unlock()
		canary.s.g.service.leaderOf("r").addLanes([]repository.LaneEvent{{Group: 1, Repo: "r", Priority: repository.PriorityNormal}})
		stable.nothing()
		canary.Ask(9)
		testkit.Equal(t, "the variant gets", seqs(canary.atOnce()), "[2 3]")
	})
}

// How long a variant keeps its repositories depends on how its last worker disconnected.
func TestVariantWaitsForItsWorker(t *testing.T) {
	for wait, leave := range map[time.Duration]func(*deliveryHarness, *testWorker){
		0:               func(_ *deliveryHarness, w *testWorker) { w.Release() },
		5 * time.Second: func(*deliveryHarness, *testWorker) {},
		20 * time.Second: func(d *deliveryHarness, w *testWorker) {
			w.Release() // its good-bye does not shorten the wait for the other one
			d.send("held", 1)
			testkit.Equal(d.t, "pulled", len(d.pull(PullConfig{Group: "g", Variant: "canary", LeaseMs: 20_000})), 1)
		},
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.vary(all)
			stable, w := d.open(SessionConfig{}), d.open(SessionConfig{Variant: "canary"})
			leave(d, w)
			w.Close()
			began := time.Now()
			d.send("r", 1)
			stable.take(1)
			testkit.Equal(t, "waited", time.Since(began).Truncate(5*time.Second), wait)
			v := w.s.g.variants
			v.mu.Lock()
			defer v.mu.Unlock()
			testkit.Equal(t, "variants that are remembered", len(v.presence), 0)
		})
	}
}
