package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

// actorTest is a node with the stateful group "g", in a bubble. Handlers write what they see to a journal.
type actorTest struct {
	t *testing.T
	c *client.Client

	mu      sync.Mutex
	journal []string
}

func withActors(t *testing.T, settings client.GroupSettings, f func(*actorTest)) {
	testkit.Bubble(t, func(t *testing.T) {
		a := &actorTest{t: t, c: clienttest.New(t).Client(t)}
		if settings.Stateful == nil {
			settings.Stateful = new(true)
		}
		testkit.NoError(t, testkit.ErrorOf(a.c.CreateGroup(t.Context(), "g", settings)))
		f(a)
	})
}

func (a *actorTest) note(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.journal = append(a.journal, fmt.Sprintf(format, args...))
}

// after lets time pass, and checks the new lines of the journal.
func (a *actorTest) after(d time.Duration, want ...string) {
	a.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	testkit.Equal(a.t, "journal", strings.Join(a.journal, "; "), strings.Join(want, "; "))
	a.journal = nil
}

func (a *actorTest) publish(packets ...client.Packet) {
	a.t.Helper()
	for _, p := range packets {
		testkit.NoError(a.t, testkit.ErrorOf(a.c.Publish(a.t.Context(), &p)))
	}
}

func (a *actorTest) background(work func(context.Context) error) {
	done := make(chan error, 1)
	go func() { done <- work(a.t.Context()) }()
	a.t.Cleanup(func() { <-done })
}

func (a *actorTest) work(h client.Handler) {
	a.background(func(ctx context.Context) error { return a.c.Work(ctx, "g", h) })
}

func kinds(repo string, names ...string) (packets []client.Packet) {
	for _, kind := range names {
		packets = append(packets, client.Packet{RepoID: repo, Kind: kind})
	}
	return packets
}

func TestStateIsWhatTheDonePacketsMadeOfIt(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		a.publish(kinds("r", "a", "flaky", "dead", "b", "clear", "c")...)
		a.work(func(_ context.Context, d *client.Delivery) error {
			a.note("%s:%s", d.Kind, d.State())
			d.SetState([]byte(string(d.State()) + d.Kind[:1]))
			switch {
			case d.Kind == "flaky" && d.Attempt == 1:
				return errors.New("once")
			case d.Kind == "dead":
				return client.Dead(nil)
			case d.Kind == "clear":
				d.SetState(nil)
			}
			return nil
		})
		a.after(time.Second, "a:", "flaky:a", "flaky:a", "dead:af")
		testkit.NoError(a.t, a.c.DiscardDeadLetter(a.t.Context(), "g", "r", 3))
		a.after(time.Second, "b:af", "clear:afb", "c:")
		a.publish(kinds("other", "x")...)
		a.after(time.Second, "x:")
		a.publish(kinds("r", "d")...)
		a.after(time.Second, "d:c")
	})
}

func TestBatchWithAFailureChangesNoState(t *testing.T) {
	withActors(t, client.GroupSettings{MaxAttempts: new(2)}, func(a *actorTest) {
		a.publish(kinds("r", "a", "b", "poison", "c", "d")...)
		count := func(_ context.Context, batch []*client.Delivery) (int, error) {
			for i, d := range batch {
				if d.Kind == "read" {
					a.note("%s", d.State())
				}
				if d.SetState([]byte(string(d.State()) + d.Kind[:1])); d.Kind == "poison" {
					return i, errors.New("poison")
				}
			}
			return len(batch), nil
		}
		a.background(func(ctx context.Context) error { return a.c.WorkBatch(ctx, "g", count) })
		a.after(time.Minute)
		testkit.NoError(a.t, a.c.DiscardDeadLetter(a.t.Context(), "g", "r", 3))
		a.publish(kinds("r", "read")...)
		a.after(time.Second, "abcd")
	})
}

func TestStateThatCannotBeStoredFailsThePacket(t *testing.T) {
	for want, stateful := range map[string]bool{"the state is too large": true, "is not stateful": false} {
		withActors(t, client.GroupSettings{Stateful: &stateful, MaxAttempts: new(1)}, func(a *actorTest) {
			a.work(func(_ context.Context, d *client.Delivery) error { d.SetState(make([]byte, 256<<10+1)); return nil })
			_, err := a.c.Call(a.t.Context(), &client.Packet{RepoID: "r"}, "g")
			testkit.Equal(a.t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), want), true)
		})
	}
}

func TestIdleStateExpires(t *testing.T) {
	withActors(t, client.GroupSettings{StateTTL: new(time.Minute)}, func(a *actorTest) {
		a.work(func(_ context.Context, d *client.Delivery) error {
			a.note("%s:%s", d.Kind, d.State())
			d.SetState([]byte(d.Kind))
			return nil
		})
		a.publish(kinds("r", "a")...)
		a.after(50*time.Second, "a:")
		a.publish(kinds("r", "b")...)
		a.after(3*time.Minute, "b:a")
		a.publish(kinds("r", "c")...)
		a.after(time.Second, "c:")
	})
}

func TestCheckpointReachesTheNextAttemptOnly(t *testing.T) {
	withActors(t, client.GroupSettings{Stateful: new(false)}, func(a *actorTest) {
		a.work(func(ctx context.Context, d *client.Delivery) error {
			if a.note("%s:%s", d.Kind, d.Checkpoint); d.Attempt == 3 {
				return nil
			}
			return errors.Join(d.SaveCheckpoint(ctx, []byte(string(d.Checkpoint)+"+")), errors.New("later"))
		})
		a.publish(kinds("r", "a", "b")...)
		a.after(time.Second, "a:", "a:+", "a:++", "b:", "b:+", "b:++")
		a.publish(client.Packet{RepoID: "r", Kind: "u", Unordered: true})
		a.after(time.Second, "u:", "u:+", "u:++")
	})
}

func TestTimerDelaysNothingAndFiresOnce(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		a.work(func(_ context.Context, d *client.Delivery) error { a.note("%s#%d", d.Kind, d.Sequence); return nil })
		a.publish(
			client.Packet{RepoID: "r", Kind: "replaced", Timer: "t", TimerIn: 5 * time.Second},
			client.Packet{RepoID: "r", Kind: "named", Timer: "t", TimerIn: 20 * time.Second},
			client.Packet{RepoID: "r", Kind: "at", TimerAt: time.Now().Add(10 * time.Second), PacketID: "id"},
			client.Packet{RepoID: "r", Kind: "at", TimerAt: time.Now().Add(10 * time.Second), PacketID: "id"},
			client.Packet{RepoID: "r", Kind: "now"},
		)
		a.after(9*time.Second, "now#1")
		a.after(1100*time.Millisecond, "at#2")
		a.after(time.Minute, "named#3")
		a.publish(client.Packet{RepoID: "r", Kind: "overdue", TimerIn: -time.Hour})
		a.after(time.Second, "overdue#4")
	})
}

func TestHandlerNeverGetsATimerThatItCancelledOrReplaced(t *testing.T) {
	for kind, want := range map[string][]string{"cancel": {"cancel", "last"}, "replace": {"replace", "last", "second"}} {
		withActors(t, client.GroupSettings{}, func(a *actorTest) {
			a.publish(client.Packet{RepoID: "r", Kind: kind}, client.Packet{RepoID: "r", Kind: "first", Timer: "t", TimerIn: time.Second})
			a.after(2 * time.Second) // the timer fires, and waits behind the other packet
			a.publish(kinds("r", "last")...)
			a.work(func(_ context.Context, d *client.Delivery) error {
				switch a.note("%s", d.Kind); d.Kind {
				case "cancel":
					return d.CancelTimer("t")
				case "replace":
					return d.Then(client.Packet{Kind: "second", Timer: "t", TimerIn: time.Second})
				}
				return nil
			})
			a.after(5*time.Second, want...)
		})
	}
}

func TestTimerThatAGroupHasStartedSurvivesItsReplacement(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		testkit.Must(a.c.CreateGroup(a.t.Context(), "slow", client.GroupSettings{}))
		a.work(func(_ context.Context, d *client.Delivery) error {
			if d.Kind == "february" {
				return client.Dead(nil)
			}
			return nil
		})
		for _, month := range []string{"january", "february", "march"} {
			a.publish(client.Packet{RepoID: "r", Kind: month, Timer: "premium", TimerIn: time.Second})
			a.after(2 * time.Second)
		}
		testkit.NoError(a.t, a.c.DiscardDeadLetter(a.t.Context(), "g", "r", 2))
		a.background(func(ctx context.Context) error {
			return a.c.Work(ctx, "slow", func(_ context.Context, d *client.Delivery) error { a.note("%s", d.Kind); return nil })
		})
		a.after(time.Second, "january", "february", "march")
	})
}

func TestSendsArriveOnceAndInOrder(t *testing.T) {
	const sources, each = 5, 600
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		a.work(func(_ context.Context, d *client.Delivery) error {
			if d.Kind == "start" {
				for i := range each {
					testkit.NoError(a.t, d.Then(client.Packet{RepoID: "sum", Kind: d.RepoID, Content: []byte(strconv.Itoa(i))}))
				}
				if d.Attempt == 1 {
					return errors.New("once")
				}
				return nil
			}
			next := map[string]int{}
			testkit.NoError(a.t, d.StateJSON(&next))
			testkit.Equal(a.t, "packet from "+d.Kind, string(d.Content), strconv.Itoa(next[d.Kind]))
			if next[d.Kind]++; next[d.Kind] == each {
				a.note("complete")
			}
			return d.SetStateJSON(next)
		})
		for i := range sources {
			a.publish(kinds(fmt.Sprint("source", i), "start")...)
		}
		a.after(time.Minute, strings.Fields(strings.Repeat("complete ", sources))...)
	})
}

// The end of each merge starts the next one. Earlier releases ended such chains at depth 16 or 10,000.
func TestMergeQueueRunsWithoutEnd(t *testing.T) {
	for _, x := range []struct {
		stateful      bool
		queue, runner string
		merges        int
	}{{false, "queue", "queue", 20}, {true, "queue", "runner", 5010}} {
		withActors(t, client.GroupSettings{Stateful: &x.stateful}, func(a *actorTest) {
			var merged atomic.Int64
			a.work(func(_ context.Context, d *client.Delivery) error {
				if d.Kind == "merge" {
					return d.Then(client.Packet{RepoID: x.queue, Kind: "finished"})
				}
				if merged.Add(1) == int64(x.merges) {
					a.note("all merged")
					return nil
				}
				return d.Then(client.Packet{RepoID: x.runner, Kind: "merge"})
			})
			a.publish(kinds(x.runner, "merge")...)
			testkit.Until(a.t, time.Hour, time.Second, "the last merge", func() bool { return merged.Load() == int64(x.merges) })
			a.after(0, "all merged")
		})
	}
}

// Each repository takes two steps before it sends, so the chain has both kinds of next packets.
func TestGroupChoosesTheDepthOfChains(t *testing.T) {
	for limit, want := range map[int]string{0: "40", 3: "3", 16: "16", math.MaxInt: "40"} {
		withActors(t, client.GroupSettings{Stateful: new(false), MaxDepth: &limit}, func(a *actorTest) {
			var deepest uint32
			a.work(func(_ context.Context, d *client.Delivery) error {
				a.mu.Lock()
				defer a.mu.Unlock()
				if deepest = d.Depth; d.Depth == 40 {
					return nil
				}
				return d.Then(client.Packet{RepoID: fmt.Sprint("r", d.Depth/3)})
			})
			a.publish(kinds("r0", "page")...)
			a.after(10 * time.Second)
			a.note("%d", deepest)
			a.after(0, want)
		})
	}
}
