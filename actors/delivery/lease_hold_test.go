package delivery

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
)

// A deposed leader that does not know it yet redelivers nothing. Its successor may already have
// acknowledged the settlements.
func TestDeposedLeaderGivesNothingAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 3)
		first := d.open(SessionConfig{Worker: "ci", Credit: 10})
		first.want(2, "[1 2]") // the third never reached it
		first.Close()
		d.proposer.Deposed.Store(true)
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		actorstest.Pass(time.Second)
		again.nothing()
		if !again.Pending() {
			t.Error("nothing is to be expected, it says")
		}
		again.Close()
		_, err := d.service.Pull(context.Background(), PullConfig{Group: "g", Worker: "ci", WaitMs: 10_000})
		if r := actorstest.RefusalIn(err); r == nil || r.Code != refuse.CodeUnavailable {
			t.Errorf("the pull got %v, want a refusal", err)
		}
		again = d.open(SessionConfig{Worker: "ci", Credit: 10})
		d.proposer.Resign(d.partition("r").Group()) // now it hears of it
		actorstest.Pass(time.Second)
		again.nothing()
		d.proposer.Deposed.Store(false)
		d.proposer.Lead(d.partition("r").Group())
		again.allDone(again.want(3, "[1 2 3]"))
		if n := again.Held(); n != 0 {
			t.Errorf("%d packets count as held", n)
		}
	})
}

// After a failed barrier, a leader that still leads tries again by itself.
func TestRecallIsAskedForAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		d.open(SessionConfig{Worker: "ci", Credit: 10}).want(2, "[1 2]")
		release := d.tap("r").holdBarriers()
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		again.nothing()
		release(refuse.Unknown)
		again.nothing()
		again.want(2, "[1 2]")
	})
}

// Only a barrier that started after the reconnect releases the hold. Other packets are delivered
// meanwhile.
func TestRecallWaitsForItsOwnRound(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		d.open(SessionConfig{Worker: "ci", Credit: 10}).want(2, "[1 2]")
		p := d.tap("r")
		release := p.holdBarriers()
		d.open(SessionConfig{Worker: "ci", Credit: 10}).nothing()
		p.mu.Lock()
		early := p.barriers
		p.barriers = nil
		p.mu.Unlock()
		if len(early) != 1 {
			t.Fatalf("%d rounds for one that came back", len(early))
		}
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		early[0](nil)
		again.nothing()
		d.send("other", 1)
		if b := again.want(1, "[1]"); b[0].Repo != "other" {
			t.Errorf("got %+v before its round", b[0])
		}
		release(nil)
		again.want(2, "[1 2]")
	})
}

// A grant that was requested before the reconnect is held back too, because the worker may have got
// it from another leader.
func TestGrantOfTheConnectionBefore(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		p := d.tap("r")
		grant := p.holdGrants()
		d.open(SessionConfig{Worker: "ci", Credit: 10})
		actorstest.Pass(time.Second)
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		confirm := p.holdBarriers()
		grant()
		again.nothing()
		confirm(nil)
		again.allDone(again.want(2, "[1 2]"))
	})
}

// A new leader also waits for a barrier, because the worker may have connected after its term was
// confirmed.
func TestNewLeaderConfirmsBeforeItGivesAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 3)
		w := d.open(SessionConfig{Worker: "ci", Credit: 10})
		w.want(1, "[1]")
		g := d.partition("r").Group()
		d.proposer.Resign(g)
		actorstest.Pass(time.Second)
		release := d.tap("r").holdBarriers()
		d.proposer.Lead(g)
		actorstest.Pass(time.Second)
		w.nothing()
		release(nil)
		w.want(2, "[2 3]")
	})
}

// A pull releases the packets that do not fit into its answer. That release may be slower than the worker's next pull.
func TestLateReleaseOfAReplacedConnectionEndsNoLease(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		first := d.open(SessionConfig{Worker: "ci", Credit: 10})
		surplus := first.want(1, "[1]")
		next := d.open(SessionConfig{Worker: "ci", Credit: 1})
		held := next.want(1, "[1]")
		next.Drain()
		first.settle(ReleaseSettlements(surplus)...)
		d.open(SessionConfig{Worker: "other", Credit: 10}).nothing()
		next.allDone(held)
	})
}

// A lease whose time has passed is not redelivered, even before its expiry is applied.
func TestLeaseThatRanOutIsNotGivenAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		first := d.open(SessionConfig{Worker: "ci", Credit: 10, LeaseMs: 5000})
		first.want(2, "[1 2]")
		g := d.partition("r").Group()
		d.proposer.Hold(g, true)
		actorstest.Pass(4 * time.Second)
		release := d.tap("r").holdBarriers()
		late := d.open(SessionConfig{Worker: "ci", Credit: 10}) // in time, but for its round
		actorstest.Pass(2 * time.Second)
		release(nil)
		late.nothing()
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		if n := again.Redelivered(); n != 0 {
			t.Errorf("%d packets are said to come again", n)
		}
		again.nothing()
		d.proposer.Hold(g, false)
		if b := again.want(1, "[1]"); b[0].Attempt != 1 || b[0].Redelivered { // the lease expired right after a reconnect
			t.Errorf("after the lease: %+v", b[0])
		}
	})
}

// Such a lease is not delivered for the first time either. A newer leader may have granted the lane
// to another worker.
func TestLeaseThatRanOutIsNotHandedOut(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 5000})
		b := w.want(1, "[1]")
		g := d.partition("r").Group()
		d.proposer.Hold(g, true)
		v := w.settle(done(&b[0]))
		actorstest.Pass(6 * time.Second)
		w.nothing()
		d.proposer.Hold(g, false) // the settlement was in time, and says that the worker lives
		v.want("OK")
		w.want(1, "[2]")
	})
}

// A worker that reconnects and drains may still be processing, so it keeps its leases until it
// calls Release.
func TestDrainedBeforeItsRecall(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		b := d.open(SessionConfig{Worker: "ci", Credit: 10}).want(2, "[1 2]")
		release := d.tap("r").holdBarriers()
		again := d.open(SessionConfig{Worker: "ci", Credit: 10})
		again.Drain()
		other := d.open(SessionConfig{Credit: 10})
		other.nothing()
		release(nil)
		again.nothing()
		actorstest.Pass(time.Second)
		again.settle(done(&b[0])).want("OK")
		again.Release()
		other.want(1, "[2]")
		if n := again.Held(); n != 0 {
			t.Errorf("%d packets count as held", n)
		}
	})
}

// A worker without leases waits for no barrier.
func TestNewSessionAsksForNoRound(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 2)
		p := d.tap("r")
		defer p.holdBarriers()(nil)
		w := d.open(SessionConfig{Worker: "ci", Credit: 10})
		w.allDone(w.want(2, "[1 2]"))
		w.Close()
		d.send("r", 1)
		d.open(SessionConfig{Worker: "ci", Credit: 10}).want(1, "[3]")
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.rounds != 0 {
			t.Errorf("%d rounds", p.rounds)
		}
	})
}

// A worker abandons a lease that it cannot renew in time. The expiry counts an attempt only if the worker has disconnected, or renews later.
func TestLeaseThatIsLostInAnOutageChargesNoAttempt(t *testing.T) {
	const length = 6 * time.Second
	for name, c := range map[string]struct {
		afterElection func(w *testWorker, held *Delivery)
		attempt       uint32
	}{
		"the worker is connected": {func(*testWorker, *Delivery) {}, 1},
		"the worker is gone":      {func(w *testWorker, _ *Delivery) { w.Close() }, 2},
		"the worker renews, and hangs later": {func(w *testWorker, held *Delivery) {
			actorstest.Pass(length / 3)
			w.renew(refOf(held))
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
				d.send("r", 1)
				w := d.open(SessionConfig{Worker: "ci", Credit: 1, LeaseMs: uint32(length.Milliseconds())})
				held, g := w.want(1, "[1]"), d.partition("r").Group()
				d.proposer.Resign(g)
				actorstest.Pass(2 * length)
				d.proposer.Lead(g)
				actorstest.Pass(0)
				c.afterElection(w, &held[0])
				actorstest.Pass(2 * length)
				next := d.open(SessionConfig{Worker: "other", Credit: 1}).want(1, "[1]")
				testkit.Equal(t, "attempt", next[0].Attempt, c.attempt)
			})
		})
	}
}

// The worker's node has died, and the lease runs out just after the worker has reached another node.
func TestLeaseThatIsLostInAReconnectChargesNoAttempt(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		worker := SessionConfig{Worker: "ci", Credit: 1, LeaseMs: 5000}
		d.open(worker).want(1, "[1]")
		actorstest.Pass(4900 * time.Millisecond)
		d.open(worker).want(1, "[1]")
		actorstest.Pass(5 * time.Second)
		next := d.open(SessionConfig{Worker: "other", Credit: 1}).want(1, "[1]")
		testkit.Equal(t, "attempt", next[0].Attempt, 1)
	})
}
