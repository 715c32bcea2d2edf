package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// all is a variant that gets every repository.
var all = repository.Variant{Name: "canary", Share: repository.HundredPercent, Epoch: 1, Run: 1}

// The variant has the only workers, and more waiting repositories than a window holds.
func TestVariantGetsWhatWaitsBeyondTheWindow(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.WindowLanes = 8 })
		d.vary(all)
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 1})
		const repos = 200
		for i := range repos {
			d.send(fmt.Sprint("r", i), 1)
		}
		n := 0
		for range 1000 {
			actorstest.Pass(100 * time.Millisecond)
			list := canary.Take(1000, nil)
			canary.allDone(list)
			n += len(list)
		}
		if n != repos {
			t.Errorf("%d of %d after 100 s", n, repos)
		}
	})
}

// A window that is closed while a page is being read leaves no lanes counted for the variant.
func TestVariantForgetsAShutWindow(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(all)
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 10})
		d.send("a", 1)
		canary.allDone(canary.want(1, "[1]"))
		actorstest.Pass(time.Second)
		k := d.service.leaderOf("a")
		k.mu.Lock()
		w := k.windows[canary.s.g.id]
		k.mu.Unlock()
		d.proposer.Resign(d.partition("a").Group())
		actorstest.Pass(time.Second)
		w.g.lock()
		w.AddPage([]repository.LaneEvent{{Repo: "a"}}, d.service.now())
		w.g.unlock()
		if n := canary.s.g.variants.readyLanes.Load(); n != 0 {
			t.Fatalf("%d lanes count as ready, of no partition", n)
		}
		d.proposer.Lead(d.partition("a").Group())
		actorstest.Pass(time.Second)
		d.send("a", 1)
		canary.allDone(canary.want(1, "[2]"))
	})
}

// Workers of a variant that gets nothing do not stand in the way.
func TestVariantBesideAnother(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(all)
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 10})
		actorstest.Pass(time.Second)
		for i := range 40 {
			d.open(SessionConfig{Worker: fmt.Sprint("b", i), Variant: "blue", Credit: 10})
		}
		actorstest.Pass(time.Second)
		for i := range 4 {
			d.send("a", 1)
			canary.allDone(canary.want(1, fmt.Sprintf("[%d]", i+1)))
		}
	})
}

// A hung worker with an open connection does not count as present until it sends something.
func TestVariantThatHangs(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(all)
		stable := d.open(SessionConfig{Worker: "s", Credit: 100})
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 1, LeaseMs: 2000})
		actorstest.Pass(time.Second)
		d.send("a", 1)
		canary.want(1, "[1]") // and hangs
		d.send("b", 1)
		actorstest.Pass(10 * time.Second)
		if list := stable.Take(10, nil); len(list) != 2 {
			t.Fatalf("the stable worker got %d packets, want both", len(list))
		} else {
			stable.allDone(list)
		}
		canary.SetCredit(0)
		actorstest.Pass(2 * time.Second)
		d.send("b", 1)
		canary.allDone(canary.want(1, "[2]"))
	})
}

// A repository that matches goes to the variant, even when the cache of matches is full.
func TestVariantKnowsTheNewestMatches(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(repository.Variant{Name: "canary", MatchName: "tag", MatchValue: "x", Epoch: 1, Run: 1})
		stable, canary := d.open(SessionConfig{Worker: "s", Credit: 100}), d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 100})
		for i := range maxMatchedRepos {
			canary.s.g.variants.addMatched(fmt.Sprint("x", i))
		}
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "a", Content: []byte("x"), Metadata: map[string]string{"tag": "x"}}))
		canary.want(1, "[1]")
		stable.nothing()
	})
}
