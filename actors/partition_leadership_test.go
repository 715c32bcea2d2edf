package actors

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// A command that waits behind another one is answered when the leadership ends: a redrive would hang otherwise.
func TestWaitingCommandsAreAnsweredWithoutALeader(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.relay.Partitions()[0]
		h.proposer.Hold(p.Group(), true)
		answers := make(chan error, 2)
		for range 2 {
			p.Command(func(e *repository.EntryBuilder) { e.AddExpire(1) }, func(_ *repository.Results, err error) { answers <- err })
			synctest.Wait() // the first one is in flight by then
		}
		h.proposer.Resign(p.Group())
		synctest.Wait()
		if len(answers) != 2 {
			t.Fatalf("%d of 2 commands were answered", len(answers))
		}
		for range 2 {
			if <-answers == nil {
				t.Error("a command took effect without a leader")
			}
		}
	})
}

// commandAnswers queues one command of each kind, and collects their answers.
func commandAnswers(p *Partition) *[]error {
	got := new([]error)
	p.Settle(&repository.Settle{}, func(_ repository.SettleOutcome, err error) { *got = append(*got, err) })
	p.Grant(&repository.Grant{}, func(_ *repository.GrantResult, err error) { *got = append(*got, err) })
	p.Command(func(*repository.EntryBuilder) {}, func(_ *repository.Results, err error) { *got = append(*got, err) })
	return got
}

// A filter is valid for one term only.
func TestNextTermWaitsForAllActorsOfThePreviousOne(t *testing.T) {
	for _, slow := range []string{"a", "b", "c"} {
		withRelay(t, func(c *Config) { c.Partitions = 1 }, func(t *testing.T, h *relayHarness) {
			busy, p := make(chan struct{}), h.partition(slow)
			h.relay.onPacket = func(repo string, _ any) {
				if repo == slow {
					<-busy
				}
			}
			h.offer(newSink(t), 0, growingPackets("a", "b", "c")...)
			synctest.Wait()
			h.proposer.Lead(p.Group())
			synctest.Wait()
			_, early := p.Leading()
			close(busy)
			synctest.Wait()
			_, leads := p.Leading()
			testkit.Equal(t, "leads before and after the actor has stopped", []bool{early, leads}, []bool{false, true})
		})
	}
}

func TestQueuedCommandsAndPacketsAreRefusedWhenTheTermEnds(t *testing.T) {
	withRelay(t, func(c *Config) { c.Partitions = 1 }, func(t *testing.T, h *relayHarness) {
		p, sink, repos := h.partition("a"), newSink(t), []string{"a", "b", "a", "b", "b"}
		h.proposer.Hold(p.Group(), true)
		p.Command(expire, ignoreResults)
		actorstest.Pass(0)
		queued, released := commandAnswers(p), h.offer(sink, 0, growingPackets(repos...)...)
		actorstest.Pass(0)
		h.proposer.Resign(p.Group())
		actorstest.Pass(0)
		testkit.Equal(t, "commands, released", []any{*queued, released()}, []any{slices.Repeat([]error{refuse.NotLeader}, 3), true})
		sink.wantRefused(refuse.ReasonNotLeader, repos...)
	})
}

func TestTermThatHasEndedAlreadyIsNotBegun(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		p := h.partition("r")
		term, _ := p.Leading()
		p.Command(func(e *repository.EntryBuilder) { // this callback blocks the loop, so the loop sees both leadership changes together
			p.LeaderStart(term + 1)
			p.LeaderStop(term + 1)
			expire(e)
		}, ignoreResults)
		actorstest.Pass(0)
		_, leads := p.Leading()
		testkit.Equal(t, "leads", leads, false)
		testkit.Equal(t, "unpark", actorstest.CodeOf(testkit.ErrorOf(h.relay.Unpark(t.Context(), "r"))), refuse.CodeUnavailable)
	})
}

func TestPartitionBelowTheOldestLevelAcceptsOnlyItsSettings(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := startUnconfigured(t, storage.NewState(memstore.New(), slog.New(slog.DiscardHandler)), nil, nil)
		for _, level := range []uint64{feature.Oldest - 1, feature.Oldest} {
			testkit.Equal(t, "packet", h.publish(actorstest.PlainPacket("r", "x"))[0].refusal, refusedLevel)
			for _, call := range []func(done func(error)){
				h.partition("r").Barrier,
				func(done func(error)) {
					h.partition("r").Command(expire, func(_ *repository.Results, err error) { done(err) })
				},
			} {
				testkit.IsError(t, "read or command", cadence.Await(t.Context(), call), refusedLevel)
			}
			h.configure(func(c *repository.Config) { c.FeatureLevel = level })
		}
		testkit.Equal(t, "sequence", h.publish(actorstest.PlainPacket("r", "x"))[0].seq, 1)
	})
}
