package meta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

func memoryStore(t *testing.T) *Store {
	state := storage.NewState(memstore.New(), slog.New(slog.DiscardHandler))
	t.Cleanup(func() { state.Close() })
	s, err := Open(state)
	testkit.NoError(t, err)
	return s
}

// entryOf is a command that was proposed in term 6 at time 77.
func entryOf(c Command, index, term uint64) storage.Entry {
	data := EncodeEntry(c)
	envelope.Envelope{Version: envelope.Version1, Kind: c.kind(), Term: 6, TimeMs: 77}.Put(data)
	return storage.Entry{Index: index, Term: term, Data: data}
}

type proposeFunc func(term uint64, data []byte) (Result, error)

func (f proposeFunc) Propose(_ storage.RaftGroupID, term uint64, data []byte, done func(any, error)) {
	done(f(term, data))
}

func TestCallsPassArgumentsAndRefusalsOn(t *testing.T) {
	s, ctx, n := memoryStore(t), t.Context(), node(2, 3, 4)
	s.LeaderStart(6)
	var proposed []byte
	c := NewCalls(s, proposeFunc(func(_ uint64, data []byte) (Result, error) { proposed = data; return Result{Err: ErrStale}, nil }), nil)
	check := func(err error, want Command) {
		t.Helper()
		if !errors.Is(err, ErrStale) || !bytes.Equal(proposed, EncodeEntry(want)) {
			t.Errorf("%T: %v, proposed %x", want, err, proposed)
		}
	}
	second := func(_ any, err error) error { return err }
	check(second(c.Init(ctx, *initCommand())), initCommand())
	check(second(c.JoinNode(ctx, n)), &JoinNode{n})
	check(c.StartNode(ctx, n), &StartNode{n})
	check(c.SetNodeState(ctx, n.ID, NodeDraining), &SetNodeState{n.ID, NodeDraining})
	check(c.SetMap(ctx, SetMap{Generation: 2}), &SetMap{Generation: 2})
	check(c.ReportRaftGroup(ctx, ReportRaftGroup{Voters: ids(2)}), &ReportRaftGroup{Voters: ids(2)})
	check(c.ReplicaGone(ctx, 2, 3), &ReplicaGone{2, 3})
	check(second(c.ReplaceReplica(ctx, 2, 3, strings.Repeat("ä", 200))), &ReplaceReplica{2, 3, strings.Repeat("ä", 127)})
	check(c.RaiseFeature(ctx, 2), &RaiseFeature{2})
	check(second(c.OpenProducer(ctx, "p")), &OpenProducer{"p"})
	check(second(c.EnsureGroup(ctx, "g", []byte{1})), &EnsureGroup{"g", []byte{1}})
	check(second(c.SetGroup(ctx, "g", 2, []byte{1})), &SetGroup{"g", 2, []byte{1}})
	check(c.DropGroup(ctx, 2), &DropGroup{2})
	testkit.Prints(t, "an invalid command", "true", errors.Is(second(c.OpenProducer(ctx, "")), ErrInvalid))
}

func TestCallIsRepeatedInTheNextTerm(t *testing.T) {
	for first, want := range map[error]string{cluster.ErrUnknown: "[6 7] 9", cluster.ErrNotLeader: "[6 7] 9", nil: "[6 7] 9", cluster.ErrStopped: "[6] 0"} {
		testkit.Bubble(t, func(t *testing.T) {
			s := memoryStore(t)
			s.LeaderStart(6)
			var terms []uint64
			c := NewCalls(s, proposeFunc(func(term uint64, _ []byte) (Result, error) {
				if terms = append(terms, term); len(terms) == 1 {
					return Result{Err: ErrWrongTerm}, first
				}
				return Result{Epoch: 9}, nil
			}), nil)
			time.AfterFunc(time.Second, func() { s.LeaderStop(6) })
			time.AfterFunc(2*time.Second, func() { s.LeaderStart(7) })
			epoch, _ := c.OpenProducer(t.Context(), "p")
			testkit.Prints(t, fmt.Sprint("terms and epoch after ", first), want, terms, epoch)
			terms = nil
			_, err := c.HandleForwarded(t.Context(), kindDropGroup, (&DropGroup{}).append(nil), believe)
			testkit.Prints(t, "a forwarding node must try again", "true", err != nil)
		})
	}
}

// A leader drops proposals during a leadership transfer. The call must succeed even if the transfer fails and the term does not change.
func TestCallOutlastsATransferOfTheLeadership(t *testing.T) {
	for succeeds, want := range map[bool]string{true: "9 <nil> 1s", false: "8 <nil> 1.12s"} {
		testkit.Bubble(t, func(t *testing.T) {
			s, begin := memoryStore(t), time.Now()
			s.LeaderStart(6)
			c := NewCalls(s, proposeFunc(func(uint64, []byte) (Result, error) {
				if time.Since(begin) < time.Second {
					return Result{}, cluster.ErrDropped
				}
				return Result{Epoch: 8}, nil
			}), forwardFunc(func(context.Context, uint8, []byte) ([]byte, error) { return (&Result{Epoch: 9}).append(nil), nil }))
			if succeeds {
				time.AfterFunc(time.Second, func() { s.LeaderStop(6) })
			}
			hasty, cancel := context.WithTimeout(t.Context(), 0)
			defer cancel()
			testkit.Prints(t, "a caller without time", "true", errors.Is(c.RaiseFeature(hasty, 2), context.DeadlineExceeded))
			epoch, err := c.OpenProducer(t.Context(), "p")
			testkit.Prints(t, fmt.Sprint("the transfer succeeds: ", succeeds), want, epoch, err, time.Since(begin))
		})
	}
}

func TestForwardingBacksOffUntilThisNodeLeads(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, begin := memoryStore(t), time.Now()
		var tries []int64
		c := NewCalls(s, proposeFunc(func(uint64, []byte) (Result, error) { return Result{}, nil }), forwardFunc(func(context.Context, uint8, []byte) ([]byte, error) {
			tries = append(tries, time.Since(begin).Milliseconds())
			return nil, io.EOF
		}))
		time.AfterFunc(2*time.Second, func() { s.LeaderStart(6) })
		err := c.RaiseFeature(t.Context(), 2)
		testkit.Prints(t, "tries", "[0 20 60 140 300 620 1120 1620] 2s <nil>", tries, time.Since(begin), err)
	})
}

func TestChangesWaitUntilTheyAreSeen(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, ctx := memoryStore(t), t.Context()
		s.Apply(entryOf(initCommand(), 6, 6))
		delay := 10 * time.Millisecond
		c := NewCalls(s, nil, forwardFunc(func(_ context.Context, kind uint8, body []byte) ([]byte, error) {
			cmd, _ := decodeCommand(kind, body)
			out, err := s.computeOutcome(entryOf(cmd, 7, 6))
			time.AfterFunc(delay/2, func() { s.publish(s.View()) })
			time.AfterFunc(delay, func() { s.publish(out.View) })
			return out.Result.append(nil), err
		}))
		begin := time.Now()
		c.SetGroup(ctx, "g", 0, nil)
		c.SetGroup(ctx, "g", 1, []byte{1})
		c.DropGroup(ctx, 1)
		c.SetNodeState(ctx, identity.NodeID{1}, NodeDraining)
		testkit.Prints(t, "four changes", "40ms", time.Since(begin))
		delay = time.Hour
		testkit.Prints(t, "one that never arrives", "<nil> 1.04s", c.SetNodeState(ctx, identity.NodeID{1}, NodeActive), time.Since(begin))
	})
}

func TestStoreRecordsEveryEntry(t *testing.T) {
	s, views := memoryStore(t), 0
	s.Watch(func(*View) { views++ })
	check := func(want string) {
		t.Helper()
		index, conf, _ := s.Applied()
		at, _ := s.Durable(s.state, index)
		beyond, _ := s.Durable(s.state, index+1)
		stored, err := readView(s.state)
		testkit.Prints(t, "index, configuration, views, stored groups", want+" true false <nil>", index, conf, views, len(stored.Groups), at, beyond, err)
	}
	result, _ := s.Apply(entryOf(initCommand(), 6, 7))
	testkit.Prints(t, "a command of another term", "true", errors.Is(result.(Result).Err, ErrWrongTerm))
	result, _ = s.Apply(entryOf(initCommand(), 6, 5))
	testkit.Prints(t, "a command of a later term", "true", errors.Is(result.(Result).Err, ErrWrongTerm))
	check("6 [] 1 0")
	s.Apply(entryOf(initCommand(), 7, 6))
	s.Apply(entryOf(&EnsureGroup{Name: "g"}, 8, 6))
	s.ApplyConf(storage.Entry{Index: 9}, []byte{1})
	check("9 [1] 3 1")
	s.Apply(entryOf(&DropGroup{ID: 1}, 10, 6))
	check("10 [1] 4 0")
	s.Apply(storage.Entry{Index: 11})
	check("11 [1] 4 0")
	testkit.Prints(t, "ahead", "<nil> <nil> true", s.ApplyToView(storage.Entry{}), s.ApplyToView(entryOf(&EnsureGroup{Name: "g"}, 12, 6)), s.ApplyToView(storage.Entry{Data: []byte{1}}) != nil)
	check("11 [1] 5 0")
	s.Installed()
	check("11 [1] 6 0")
	testkit.Prints(t, "log time", "77 77", s.View().Nodes[0].JoinedMs, s.View().Operations[0].TimeMs)
}

func TestCallsReturnTheLeadersResult(t *testing.T) {
	s, ctx, forwarded := memoryStore(t), t.Context(), 0
	s.Apply(entryOf(initCommand(), 6, 6))
	c := NewCalls(s, nil, forwardFunc(func(context.Context, uint8, []byte) ([]byte, error) {
		forwarded++
		return (&Result{Replica: 8}).append(nil), nil
	}))
	successor, err := c.ReplaceReplica(ctx, 1, 2, "")
	testkit.Prints(t, "successor", "8 <nil>", successor, err)
	testkit.Equal(t, "forwarded", forwarded, 1)
}

// silentProposer never answers.
type silentProposer struct{}

func (silentProposer) Propose(storage.RaftGroupID, uint64, []byte, func(any, error)) {}

func TestUnansweredProposalEndsWithTheContext(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s := memoryStore(t)
		s.LeaderStart(6)
		c := NewCalls(s, silentProposer{}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, forwarded := c.HandleForwarded(ctx, kindDropGroup, (&DropGroup{}).append(nil), believe)
		testkit.Prints(t, "own, forwarded", "true true", errors.Is(c.RaiseFeature(ctx, 2), context.DeadlineExceeded), errors.Is(forwarded, context.DeadlineExceeded))
	})
}

func TestEntryWithoutAnEnvelopeStopsApply(t *testing.T) {
	_, err := memoryStore(t).Apply(storage.Entry{Index: 6, Term: 6, Data: []byte{1}})
	testkit.Prints(t, "failed", "true", err != nil)
}

// The engine truncates the log, and describes snapshots, by what an older reader shows.
func TestStoreAnswersFromTheReaderThatItIsGiven(t *testing.T) {
	s := memoryStore(t)
	s.ApplyConf(storage.Entry{Index: 7}, []byte{1})
	old := s.state.Snapshot()
	defer old.Close()
	s.ApplyConf(storage.Entry{Index: 9}, []byte{2})
	index, conf, err := s.AppliedIn(s.SpilledView(old, nil))
	testkit.Prints(t, "applied", "7 [1] <nil>", index, conf, err)
	for upTo, want := range map[uint64]string{6: "true", 7: "true", 8: "false"} {
		durable, err := s.Durable(old, upTo)
		testkit.Prints(t, fmt.Sprint("durable up to ", upTo), want+" <nil>", durable, err)
	}
}

func TestAwaitSeesAChangeDuringItsCheck(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, begin := memoryStore(t), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.Await(ctx, func(v *View) bool {
			s.Apply(entryOf(initCommand(), 6, 6))
			return v.Created()
		})
		testkit.Prints(t, "waited", "0s", time.Since(begin))
	})
}

// EnsureGroup proposes the command with which nodes of 0.6.0 create a worker's group.
func (c *Calls) EnsureGroup(ctx context.Context, name string, settings []byte) (ConsumerGroup, error) {
	r, err := c.call(ctx, "ensure group", &EnsureGroup{Name: name, Settings: settings}, nil)
	return r.Group, err
}
