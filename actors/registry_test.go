package actors

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
)

// activeRepos lists the repositories that have an actor.
func (h *relayHarness) activeRepos() map[string]bool {
	found := map[string]bool{}
	for _, p := range h.relay.Partitions() {
		p.registry.each(func(r *activeRepo) { found[string(r.name)] = true })
	}
	return found
}

// wantTwice offers a new repository's second packet while the first is in flight. An actor with a
// single batch may be recycled with its receipt.
func (h *relayHarness) wantTwice(repo string) {
	h.t.Helper()
	g, sink := h.partition(repo).Group(), newSink(h.t)
	h.proposer.Hold(g, true)
	for i := range uint64(2) {
		h.offer(sink, i, actorstest.PositionedPacket(repo, "p", 1, i+1, "x"))
	}
	h.proposer.Hold(g, false)
	for i := range uint64(2) {
		if a := sink.await(i); a.refusal != nil {
			h.t.Fatalf("%s: %+v", repo, a)
		}
	}
}

func TestLeastRecentlyUsedActorsGoFirst(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.MaxActors = 16 })
		for i := range 16 {
			h.wantTwice(fmt.Sprint("r", i))
			actorstest.Pass(time.Millisecond)
		}
		h.publish(actorstest.PositionedPacket("r0", "p", 1, 3, "x")) // used again
		actorstest.Pass(time.Millisecond)
		h.wantTwice("new")
		actorstest.Await(t, "room to be made", func() bool { return h.relay.activeActors.Load() <= 14 })
		found := h.activeRepos()
		for i := range 16 {
			repo := fmt.Sprint("r", i)
			if want := i == 0 || i > 3; found[repo] != want {
				t.Errorf("%s: active %v, want %v", repo, found[repo], want)
			}
		}
		if !found["new"] {
			t.Error("the newest is gone")
		}
	})
}

// Near the actor limit, an actor with a single batch is recycled at once, and older actors stay.
func TestActorsWantedOnceMakeRoom(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h, sink := newHarness(t, func(c *Config) { c.MaxActors = 16 }), newSink(t)
		hold := func(on bool) {
			for _, p := range h.relay.Partitions() {
				h.proposer.Hold(p.Group(), on)
			}
		}
		for i := range 100 {
			repo := fmt.Sprint("r", i)
			// Delay the entry until the actor is idle, because an actor that is still running when its entry is applied is not recycled.
			hold(true)
			h.offer(sink, uint64(i), actorstest.PositionedPacket(repo, "p", 1, 1, "x"))
			synctest.Wait()
			hold(false)
			if a := sink.await(uint64(i)); a.repo != repo || a.seq != 1 {
				t.Fatalf("%s: %+v", repo, a)
			}
			actorstest.Pass(time.Millisecond)
			if found := h.activeRepos(); len(found) > 12 || found[repo] != (i < 12) {
				t.Fatalf("%d repositories are active, %s among them: %v", len(found), repo, found[repo])
			}
		}
		if made := h.relay.lastActorID.Load(); made != 13 {
			t.Errorf("%d actors were made, want 13", made)
		}
		if a := h.publish(actorstest.PositionedPacket("r99", "p", 1, 1, "x"), actorstest.PositionedPacket("r99", "p", 1, 2, "y")); a[0].seq != 1 || !a[0].duplicate || a[1].seq != 2 {
			t.Errorf("a resend and the next packet: %+v", a)
		}
	})
}

// Busy actors cannot be evicted, so further repositories are refused until some actors are idle.
func TestActiveRepositoriesAreBounded(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.MaxActors = 8 })
		for _, p := range h.relay.Partitions() {
			h.proposer.Hold(p.Group(), true)
		}
		const most = 8 + 8/4 + 1
		sink := newSink(t)
		for i := range most {
			h.offer(sink, uint64(i), actorstest.PositionedPacket(fmt.Sprint("r", i), "p", 1, 1, "x"))
		}
		h.offer(sink, most, actorstest.PositionedPacket("one-more", "p", 1, 1, "x"))
		if a := sink.await(most); a.code() != refuse.CodeResourceExhausted || a.refusal.RetryAfter <= 0 {
			t.Errorf("over the limit: got %+v", a.refusal)
		}
		if n := h.relay.activeActors.Load(); n != most {
			t.Errorf("%d actors, want %d", n, most)
		}
		for _, p := range h.relay.Partitions() {
			h.proposer.Hold(p.Group(), false)
		}
		for i := range most {
			sink.await(uint64(i))
		}
		actorstest.Await(t, "room to be made", func() bool { return h.relay.activeActors.Load() <= 8 })
		if a := h.publish(actorstest.PositionedPacket("one-more", "p", 1, 1, "x")); a[0].refusal != nil {
			t.Errorf("with room: got %+v", a[0].refusal)
		}
	})
}

// Packets from before the parking may be in flight, which the next actor's filter does not know.
func TestOnlyTheFirstActorAfterUnparkingDistrustsItsFilter(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		lost := func(repo string) bool {
			actorstest.Pass(2 * time.Minute)
			h.publish(actorstest.PlainPacket(repo, "x"))
			actorstest.Pass(0)
			return h.awaitActor(repo).filterLost
		}
		lost("r")
		h.partition("r").registry.park(h.awaitActor("r"))
		testkit.Equal(t, "parked", []bool{h.partition("r").Parked("r"), h.partition("r").Parked("s")}, []bool{true, false})
		for _, repo := range []string{"r", "s"} {
			testkit.Must(h.relay.Unpark(t.Context(), repo))
		}
		testkit.Equal(t, "logged", strings.Count(h.log.String(), `"repository unparked"`), 1)
		testkit.Equal(t, "first, second, never parked", []bool{lost("r"), lost("r"), lost("s")}, []bool{true, false, false})
	})
}
