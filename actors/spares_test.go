package actors

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// processes is how many actors the actor system has.
func (h *relayHarness) processes() (n int) {
	for _, m := range h.relay.system.ProcessRegistry.LocalPIDs.LocalPIDs {
		n += m.Count()
	}
	return n
}

// spare is how many actors have no repository.
func (h *relayHarness) spare() int {
	h.relay.spareActors.mu.Lock()
	defer h.relay.spareActors.mu.Unlock()
	return len(h.relay.spareActors.list)
}

// Many repositories are served by a bounded number of actors, which stop when they are no longer
// used.
func TestPassivatedActorsAreUsedAgain(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.MaxActors = 8 })
		h.publish(actorstest.PositionedPacket("first", "p", 1, 1, "x"))
		actorstest.Pass(2 * h.relay.cfg.IdleAfter)
		before := h.processes()
		for round := range 3 {
			for i := range 100 {
				repo := fmt.Sprint("r", i)
				if a := h.publish(actorstest.PositionedPacket(repo, "p", 1, uint64(round+1), "x"))[0]; a.repo != repo || int(a.seq) != round+1 {
					t.Fatalf("%s, round %d: %+v", repo, round, a)
				}
				actorstest.Pass(time.Millisecond)
			}
		}
		if made := h.relay.lastActorID.Load(); made > 8+8/4+1 {
			t.Errorf("%d actors were made", made)
		}
		if h.spare() == 0 {
			t.Error("none is spare")
		}
		actorstest.Pass(2 * h.relay.cfg.IdleAfter)
		if spare, left := h.spare(), h.processes()-before; spare != 0 || left != 0 {
			t.Errorf("%d actors are spare, %d in the actor system, with nothing to do", spare, left)
		}
	})
}

// An actor is not reused while its old repository is unfinished. It stops instead, and late
// messages find a closed mailbox.
func TestActorsThatMustNotBeUsedAgain(t *testing.T) {
	for _, c := range []struct {
		name  string
		spare bool
		with  func(t *testing.T, h *relayHarness) (after func())
	}{
		{"one that has nothing to do may", true, func(_ *testing.T, h *relayHarness) func() {
			h.wantTwice("r")
			return func() {}
		}},
		{"found, and not posted to yet", false, func(t *testing.T, h *relayHarness) func() {
			h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"))
			actorstest.SkipAudits() // an offer stays half done on purpose
			if _, refusal := h.partition("r").registry.find(hashRepo(h.relay.cfg.HashSeed, []byte("r")), []byte("r")); refusal != nil {
				t.Fatal(refusal)
			}
			return func() {}
		}},
		{"a packet without position and id is in flight", false, func(t *testing.T, h *relayHarness) func() {
			h.proposer.Hold(h.partition("r").Group(), true)
			sink := newSink(t)
			h.offer(sink, 0, actorstest.PlainPacket("r", "x"))
			return func() {
				h.proposer.Hold(h.partition("r").Group(), false)
				if a := sink.await(0); a.repo != "r" || a.seq != 1 {
					t.Errorf("the answer is %+v", a)
				}
			}
		}},
		{"it failed", false, func(_ *testing.T, h *relayHarness) func() {
			var once atomic.Bool
			h.relay.onPacket = func(string, any) {
				if once.CompareAndSwap(false, true) {
					panic("once")
				}
			}
			h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"))
			return func() {}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				h := newHarness(t, func(c *Config) { c.MaxActors = 1 })
				after := c.with(t, h)
				actorstest.Pass(h.relay.cfg.RestartMax * 2)
				x := h.awaitActor("r")
				x.requestPassivation()
				actorstest.Pass(time.Millisecond)
				stopped := false
				select {
				case <-x.done:
					stopped = true
				default:
				}
				if spare := h.spare() == 1; spare != c.spare || stopped == c.spare {
					t.Errorf("spare %v, stopped %v", spare, stopped)
				}
				other := elsewhere(h, "r")
				if a := h.publish(actorstest.PositionedPacket(other, "p", 1, 1, "x"))[0]; a.repo != other || a.seq != 1 {
					t.Errorf("the next repository: %+v", a)
				}
				after()
				if h.relay.passivatingActors.Load() != 0 {
					t.Errorf("%d requests to go have no answer", h.relay.passivatingActors.Load())
				}
			})
		})
	}
}

// panicOnceSink is a sink that panics at the first answer.
type panicOnceSink struct{ failed atomic.Bool }

func (s *panicOnceSink) Results([]PublishResult) {
	if s.failed.CompareAndSwap(false, true) {
		panic("sink")
	}
}

// A failed actor is not passivated while packets from before the failure are in flight, even after
// several failures.
func TestFailedActorGoesWhenNothingFlies(t *testing.T) {
	for _, again := range []bool{false, true} {
		t.Run(fmt.Sprintf("fails again %v", again), func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				h := newHarness(t, func(c *Config) { c.MaxActors = 1 })
				h.proposer.Hold(h.partition("r").Group(), true)
				first, second := newSink(t), newSink(t)
				h.offer(first, 0, actorstest.PositionedPacket("r", "p", 1, 1, "x"))
				actorstest.Pass(time.Millisecond)
				if again {
					h.offer(&panicOnceSink{}, 0, actorstest.PositionedPacket("r", "p", 1, 1, "x")) // waits in the filter
					actorstest.Pass(time.Millisecond)
				}
				var once atomic.Bool
				h.relay.onPacket = func(string, any) {
					if once.CompareAndSwap(false, true) {
						panic("once")
					}
				}
				h.offer(newSink(t), 0, actorstest.PositionedPacket("r", "p", 1, 2, "x"))
				actorstest.Pass(2 * h.relay.cfg.RestartMax)
				h.awaitActor("r").requestPassivation()
				actorstest.Pass(time.Millisecond)
				h.publish(actorstest.PositionedPacket(elsewhere(h, "r"), "p", 1, 1, "x"))
				h.offer(second, 0, actorstest.PositionedPacket("r", "p", 1, 2, "x"))
				actorstest.Pass(time.Millisecond)
				h.proposer.Hold(h.partition("r").Group(), false)
				for i, sink := range []*testSink{first, second} {
					if a := sink.await(0); a.repo != "r" || int(a.seq) != i+1 {
						t.Errorf("packet %d: %+v, %v", i+1, a, a.refusal)
					}
				}
				x := h.awaitActor("r")
				x.requestPassivation()
				<-x.done
			})
		})
	}
}

// elsewhere is a repository in another partition.
func elsewhere(h *relayHarness, repo string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint("other", i); h.partition(other) != h.partition(repo) {
			return other
		}
	}
}

// Senders, passivation, resends and changes of leader race for a few actors. No answer or sequence
// is mixed up between repositories.
func TestRepositoriesRaceForActors(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.MaxActors = 6 })
	const senders, repos, rounds = 4, 24, 120
	var all sync.WaitGroup
	var over atomic.Bool
	for s := range senders {
		all.Go(func() {
			var sent [repos]uint64
			for range rounds {
				first := rand.IntN(repos - 3)
				var raws [][]byte
				for i := range 3 {
					repo := fmt.Sprintf("r%d-%d", s, first+i)
					raws = append(raws, actorstest.PositionedPacket(repo, "p", 1, sent[first+i]+1, "x"), actorstest.PositionedPacket(repo, "p", 1, sent[first+i]+1, "x"))
				}
				for i, a := range h.publish(raws...) {
					at := first + i/2
					if want := fmt.Sprintf("r%d-%d", s, at); a.repo != want {
						t.Errorf("the answer is about %s, want %s", a.repo, want)
					}
					if a.refusal != nil {
						continue
					}
					if seq := uint64(a.seq); seq != sent[at]+1 && (i%2 == 0 || seq != sent[at]) {
						t.Errorf("r%d-%d: number %d behind %d", s, at, seq, sent[at])
					} else {
						sent[at] = seq
					}
				}
			}
		})
	}
	var changes sync.WaitGroup
	changes.Go(func() {
		g := h.partition("r0-0").Group()
		for !over.Load() {
			actorstest.Await(t, "some packets", func() bool { return over.Load() || rand.IntN(20) == 0 })
			h.proposer.Resign(g)
			h.proposer.Lead(g)
		}
	})
	all.Wait()
	over.Store(true)
	changes.Wait()
	if made, gone := h.relay.lastActorID.Load(), h.relay.removedActors.Load(); gone == 0 || made == 0 {
		t.Errorf("%d actors made, %d gone: nothing raced", made, gone)
	}
}

// With many repositories, the filter skips the lookup of a position and Apply detects a resend.
// That needs an entry, so a held partition does the lookup after all.
func TestResendsAmongManyRepositories(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.MaxActors = 4 })
		for i := range 40 {
			h.publish(actorstest.PositionedPacket(fmt.Sprint("r", i), "p", 1, 1, "x"))
			actorstest.Pass(time.Millisecond)
		}
		if !h.relay.manyActors() {
			t.Fatal("there is room for more actors")
		}
		// resend sends a packet again, and returns how many entries that took.
		resend := func(repo string) uint64 {
			t.Helper()
			before := h.proposer.LastIndex(h.partition(repo).Group())
			if a := h.publish(actorstest.PositionedPacket(repo, "p", 1, 1, "x"))[0]; a.refusal != nil || !a.duplicate || a.seq != 1 {
				t.Errorf("%s again: %+v", repo, a)
			}
			return h.proposer.LastIndex(h.partition(repo).Group()) - before
		}
		if n := resend("r20"); n != 1 {
			t.Errorf("%d entries", n)
		}
		h.partition("r21").RefusePacketsWhile(func(int, bool) *refuse.Refusal { return refuse.Stopping })
		if n := resend("r21"); n != 0 {
			t.Errorf("%d entries, where none is to be", n)
		}
	})
}

func TestUnorderedPacketsShareAnActor(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		for i := range 300 {
			repo := wire.UnorderedRepo("r", fmt.Sprint(i))
			if a := h.publish(actorstest.PlainPacket(repo, "x"))[0]; a.repo != repo || a.seq != 1 {
				t.Fatalf("packet %d: %+v", i, a)
			}
			actorstest.Pass(10 * time.Millisecond)
		}
		// An actor that is still running when its packet is answered stays active.
		if made := h.relay.lastActorID.Load(); made > 150 {
			t.Errorf("%d actors were made", made)
		}
		actorstest.Pass(2 * passivationInterval)
		if spare := h.spare(); spare != 0 {
			t.Errorf("%d actors are spare, with nothing to do", spare)
		}
	})
}
