package actors

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestIdleActorsGo(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"))
		actorstest.Pass(h.relay.cfg.IdleAfter - time.Second)
		if !h.activeRepos()["r"] {
			t.Fatal("gone before its time")
		}
		actorstest.Pass(2 * time.Second)
		if h.activeRepos()["r"] {
			t.Fatal("still there")
		}
		if a := h.publish(actorstest.PositionedPacket("r", "p", 1, 2, "x"), actorstest.PositionedPacket("r", "p", 1, 1, "x")); a[0].seq != 2 || !a[1].duplicate || a[1].seq != 1 {
			t.Errorf("the next incarnation answers %+v", a)
		}
	})
}

// An actor is not passivated while it has a packet in its filter or, without position and id, only
// in the batcher.
func TestBusyActorsStay(t *testing.T) {
	for _, c := range []struct {
		name string
		raw  func(i int) []byte
	}{
		{"positions", func(i int) []byte { return actorstest.PositionedPacket("r", "p", 1, uint64(i+1), "x") }},
		{"ids", func(i int) []byte {
			return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: fmt.Sprint(i), Content: []byte("x")})
		}},
		{"neither", func(int) []byte { return actorstest.Packet(wire.PacketFields{RepoID: "r", Content: []byte("x")}) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				h := newHarness(t, nil)
				g := h.partition("r").Group()
				h.proposer.Hold(g, true)
				sink := newSink(t)
				h.offer(sink, 0, c.raw(0)) // in flight
				actorstest.Pass(time.Millisecond)
				h.offer(sink, 1, c.raw(1)) // queued
				actorstest.Pass(time.Millisecond)
				x := h.awaitActor("r")
				x.requestPassivation()
				actorstest.Pass(h.relay.cfg.IdleAfter * 2) // asked again and again
				select {
				case <-x.done:
					t.Fatal("gone with packets on their way")
				default:
				}
				h.proposer.Hold(g, false)
				for i := range 2 {
					if a := sink.await(uint64(i)); a.refusal != nil || int(a.seq) != i+1 {
						t.Errorf("packet %d: %+v", i, a)
					}
				}
				actorstest.Pass(h.relay.cfg.IdleAfter * 2)
				select {
				case <-x.done:
				default:
					t.Error("stays with nothing to do")
				}
			})
		})
	}
}

// A pending passivation request is not repeated. Otherwise a suspended actor would collect
// thousands.
func TestOneRequestToGoAtATime(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.RestartMin, c.RestartMax = time.Hour, time.Hour })
		h.relay.onPacket = func(string, any) { panic("always") }
		h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"))
		x := h.awaitActor("r")
		actorstest.Pass(30 * time.Minute)
		if n := x.mailbox.UserMessageCount(); n != 1 {
			t.Errorf("%d messages wait at a suspended actor, want the one request to go", n)
		}
	})
}

// Offers race with passivation, and each packet is accepted once, in its producer's order. The
// senders start together on an idle actor, because a busy one is not passivated.
func TestOffersRacePassivation(t *testing.T) {
	h := newHarness(t, nil)
	const producers = 4
	incarnations := map[*activeRepo]bool{}
	var last [producers]uint64
	n := uint64(0)
	for len(incarnations) < 100 {
		if n++; n > 100_000 {
			t.Fatalf("only %d incarnations: actors with nothing on its way stay", len(incarnations))
		}
		var round sync.WaitGroup
		for _, p := range rand.Perm(producers + 1) {
			if p == producers {
				round.Go(func() {
					h.partition("r").registry.each(func(x *activeRepo) {
						incarnations[x] = true
						x.requestPassivation()
					})
				})
				continue
			}
			round.Go(func() {
				a := h.publish(actorstest.PositionedPacket("r", fmt.Sprint("p", p), 1, n, "x"))[0]
				if a.refusal != nil || a.duplicate || uint64(a.seq) <= last[p] {
					t.Errorf("producer %d packet %d after number %d: %+v", p, n, last[p], a)
				}
				last[p] = uint64(a.seq)
			})
		}
		round.Wait()
	}
	if a := h.publish(actorstest.PositionedPacket("r", "after", 1, 1, "x"))[0]; uint64(a.seq) != producers*n+1 {
		t.Errorf("the next number is %d, want %d", a.seq, producers*n+1)
	}
}

func TestPassivationTickUnblocksTheDispatcher(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		block, d := make(chan struct{}), h.relay.Partition(h.relay.PartitionOf([]byte("r"))).dispatcher
		defer close(block)
		for range d.maxGoroutines {
			d.Schedule(func() { <-block })
		}
		testkit.Equal(t, "answer", h.publish(actorstest.PlainPacket("r", "x"))[0].code(), "OK")
	})
}

func TestBlockedActorsDelayNoOtherPartition(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		block, other := make(chan struct{}), h.relay.PartitionOf([]byte("free"))
		var senders sync.WaitGroup
		defer senders.Wait()
		defer close(block)
		h.relay.onPacket = func(repo string, _ any) {
			if repo != "free" {
				<-block
			}
		}
		for i := range 400 {
			if repo := fmt.Sprint("r", i); h.relay.PartitionOf([]byte(repo)) != other {
				senders.Go(func() { h.publish(actorstest.PlainPacket(repo, "x")) })
			}
		}
		actorstest.Pass(0)
		began := time.Now()
		testkit.Equal(t, "answer", h.publish(actorstest.PlainPacket("free", "x"))[0].code(), "OK")
		testkit.Equal(t, "waited for more goroutines", time.Since(began) >= passivationInterval, false)
	})
}

func TestSpareActorsStayOnlyWhileManyAreActive(t *testing.T) {
	withRelay(t, func(c *Config) { c.MaxActors = 2 }, func(t *testing.T, h *relayHarness) {
		actorstest.Pass(time.Minute)
		h.wantTwice("a")
		h.wantTwice("b")
		actorstest.Pass(0)
		x := h.partition("c").registry.spawn("c", 1, false)
		testkit.Equal(t, "a new actor counts as used now", time.Duration(x.usedAt.Load()), h.relay.now())
		h.relay.spareActors.put(x)
		actorstest.Pass(2 * passivationInterval)
		testkit.Equal(t, "spare beside many", h.spare(), 1)
		actorstest.Pass(h.relay.cfg.IdleAfter + 2*passivationInterval)
		testkit.Equal(t, "spare beside none", h.spare(), 0)
	})
}
