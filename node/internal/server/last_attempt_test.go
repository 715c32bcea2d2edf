package server

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// mortalWorker is a worker of the group "g" with ten handlers.
type mortalWorker struct {
	stream    waystationv1.Waystation_WorkClient
	delivered chan *waystationv1.Delivery
	cancel    func()
}

func openMortalWorker(f *fixture) *mortalWorker { return openInProcess(f, "g", "") }

func openInProcess(f *fixture, group, process string) *mortalWorker {
	ctx, cancel := context.WithCancel(f.ctx)
	w := &mortalWorker{testkit.Must(f.rpc.Work(ctx)), make(chan *waystationv1.Delivery, 100), cancel}
	open := &waystationv1.WorkOpen{Group: group, Process: process, Worker: fmt.Sprint(time.Now().UnixMilli()), Credit: 10, MaxBatch: 4, LargeLeases: true}
	testkit.NoError(f.t, w.stream.Send(&waystationv1.WorkRequest{Open: open}))
	go func() {
		for resp, err := w.stream.Recv(); err == nil; resp, err = w.stream.Recv() {
			for _, d := range resp.GetDeliveries() {
				w.delivered <- d
			}
		}
	}()
	return w
}

// running returns the packets that arrive within a second.
func (w *mortalWorker) running() (list []*waystationv1.Delivery) {
	for advance(time.Second); len(w.delivered) > 0; {
		list = append(list, <-w.delivered)
	}
	return list
}

// expectOne waits for a packet that is offered to the workers in turn, and checks that no second one follows.
func (w *mortalWorker) expectOne(t *testing.T, when string) {
	for waited := 0; len(w.delivered) == 0 && waited < 300; waited++ {
		advance(100 * time.Millisecond)
	}
	testkit.Equal(t, "last attempts "+when, len(w.running()), 1)
}

func (w *mortalWorker) finish(t *testing.T, list []*waystationv1.Delivery) {
	for _, d := range list {
		done := &waystationv1.Settlement{RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DONE}
		testkit.NoError(t, w.stream.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{done}}))
	}
}

// die ends the worker, and waits until its leases have expired.
func (w *mortalWorker) die() {
	w.cancel()
	advance(10 * time.Second)
}

func TestPacketThatKillsItsWorkersBecomesADeadLetterAlone(t *testing.T) {
	for name, node := range map[string]int{"remote leader": 0, "local leader": 1} {
		t.Run(name, func(t *testing.T) {
			withShortLeases(t, func(c team, leader *fixture, harmful string) {
				for _, repo := range []string{"a", "b", harmful, "c", "d", "e"} {
					c.send(repo, 1)
				}
				at, done := []*fixture{c.fixture, leader}[node], 0
				w := openMortalWorker(at)
				for range 20 {
					list := w.running()
					if slices.ContainsFunc(list, func(d *waystationv1.Delivery) bool { return d.GetPacket().GetRepoId() == harmful }) {
						w.die()
						w = openMortalWorker(at)
						continue
					}
					w.finish(c.t, list)
					done += len(list)
				}
				w.die()
				dead := testkit.Must(c.rpc.ListDeadLetters(c.ctx, &waystationv1.ListDeadLettersRequest{Group: "g"})).GetDead()
				testkit.Equal(c.t, "done, dead", []int{done, len(dead)}, []int{5, 1})
			})
		})
	}
}

func TestOnlyLastAttemptsWaitForEachOther(t *testing.T) {
	for name, end := range map[string]func(team, *mortalWorker, []*waystationv1.Delivery){
		"done": func(c team, w *mortalWorker, last []*waystationv1.Delivery) { w.finish(c.t, last) },
		"cancelled": func(c team, _ *mortalWorker, last []*waystationv1.Delivery) {
			c.cancelFirst(last[0].GetPacket().GetRepoId())
		},
	} {
		t.Run(name, func(t *testing.T) {
			withShortLeases(t, func(c team, _ *fixture, _ string) {
				w := loseTogether(c, 4, "a", "b", "c")
				defer w.die()
				last := w.running()
				for _, repo := range []string{"x", "y", "z"} {
					c.send(repo, 1)
				}
				testkit.Equal(c.t, "last attempts, and new packets", []int{len(last), len(w.running())}, []int{1, 3})
				other := openMortalWorker(c.fixture)
				defer other.die()
				other.expectOne(c.t, "at another worker")
				end(c, w, last)
				w.expectOne(c.t, "afterwards")
			})
		})
	}
}

// The harmless packet has another group, and an ordinary failure has brought it to its last attempt first.
func TestCrashesSpareTheOtherGroupsOfTheProcess(t *testing.T) {
	withShortLeases(t, func(c team, _ *fixture, _ string) {
		c.do("POST /v1/groups", `{"name":"other","lease":"4s","backoff_base":"10ms","max_attempts":5}`, nil)
		c.send("a", 1)
		first := openInProcess(c.fixture, "other", "")
		d := first.running()[0]
		retry := &waystationv1.Settlement{RepoId: "a", Sequence: 1, LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_RETRY}
		testkit.NoError(c.t, first.stream.Send(&waystationv1.WorkRequest{Drain: true, Settlements: []*waystationv1.Settlement{retry}}))
		advance(time.Second)
		first.die()
		for range 10 {
			process := fmt.Sprint(time.Now().UnixMilli())
			harmful, harmless := openInProcess(c.fixture, "g", process), openInProcess(c.fixture, "other", process)
			if list := harmless.running(); len(harmful.delivered) == 0 {
				harmless.finish(c.t, list)
				advance(100 * time.Millisecond)
			}
			harmful.cancel()
			harmless.die()
		}
		for group, want := range map[string]int{"g": 1, "other": 0} {
			dead := testkit.Must(c.rpc.ListDeadLetters(c.ctx, &waystationv1.ListDeadLettersRequest{Group: group})).GetDead()
			testkit.Equal(c.t, "dead letters of "+group, len(dead), want)
		}
	})
}

func TestSecondOfTwoAttemptsRunsAloneForASecond(t *testing.T) {
	withShortLeases(t, func(c team, _ *fixture, _ string) {
		c.do("POST /v1/groups/g", `{"max_attempts":2}`, nil)
		w := loseTogether(c, 1, "a", "b")
		defer w.die()
		advance(900 * time.Millisecond)
		testkit.Equal(c.t, "at first", len(w.delivered), 1)
		advance(1200 * time.Millisecond)
		testkit.Equal(c.t, "later", len(w.delivered), 2)
	})
}

// loseTogether sends a packet to each repository, lets so many workers die with all of them, and returns the next worker.
func loseTogether(c team, deaths int, repos ...string) *mortalWorker {
	for _, repo := range repos {
		c.send(repo, 1)
	}
	for attempt := 1; attempt <= deaths; attempt++ {
		w := openMortalWorker(c.fixture)
		testkit.Equal(c.t, fmt.Sprint("packets in attempt ", attempt), len(w.running()), len(repos))
		w.die()
	}
	c.do("POST /v1/groups/g", `{"lease":"1m"}`, nil) // the workers do not renew
	return openMortalWorker(c.fixture)
}
