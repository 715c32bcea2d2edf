package actors

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/storage"
)

// sealHarness has one partition that may be sealed.
type sealHarness struct {
	*relayHarness
	p        *Partition
	listener recordingListener
	seals    atomic.Int32 // the calls of OnSeal
}

func newSealHarness(t *testing.T, change func(*Config)) *sealHarness {
	h := &sealHarness{}
	h.relayHarness = startHarness(t, actorstest.NewState(), func(c *Config) {
		c.Partitions, c.OnSeal = 1, func(partition.ID) { h.seals.Add(1) }
		if change != nil {
			change(c)
		}
	}, func(*relayHarness) PartitionListener { return &h.listener })
	h.p = h.relay.Partition(0)
	return h
}

func (h *sealHarness) events() []string {
	actorstest.Pass(0)
	h.listener.mu.Lock()
	defer h.listener.mu.Unlock()
	return slices.Clone(h.listener.terms)
}

// wantNoService gives the partition a new leader, and checks that it still refuses everything.
func (h *relayHarness) wantNoService(p *Partition) {
	h.t.Helper()
	h.proposer.Lead(p.Group())
	actorstest.Pass(0)
	_, leads := p.Leading()
	testkit.Equal(h.t, "leads", leads, false)
	testkit.Equal(h.t, "barrier", cadence.Await(h.t.Context(), p.Barrier), error(refuse.NotLeader))
	testkit.Equal(h.t, "packet", h.publish(actorstest.PlainPacket("r", "x"))[0].refusal, refuse.NotLeader)
}

func TestSealEndsTheLeadershipForGood(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newSealHarness(t, nil)
		h.publish(actorstest.PlainPacket("r", "x"))
		watch := testkit.Must(h.p.Watch(1, "r", repository.PriorityNormal, 1))
		testkit.NoError(t, h.p.Seal(t.Context()))
		at, sealed := h.p.Sealed()
		testkit.Equal(t, "seal", []any{sealed, at.Index, at.Term}, []any{true, h.proposer.LastIndex(h.p.Group()), uint64(2)})
		actorstest.Receive(t, watch.Done)
		h.wantNoService(h.p)
		testkit.NoError(t, h.p.Seal(t.Context()))
		testkit.Equal(t, "events, seals, actors", []any{h.events(), h.seals.Load(), h.relay.activeActors.Load()}, []any{[]string{"leads 2", "stops 2"}, int32(1), int64(0)})

		t.Log("after a snapshot")
		other := newSealHarness(t, nil)
		h.proposer.Truncate(t, h.p.Group(), h.proposer.LastIndex(h.p.Group()))
		other.carry(h.state, h.p, other.p)
		other.proposer.StartLogAt(h.p.Group(), h.proposer.LastIndex(h.p.Group()))
		other.wantNoService(other.p)
		testkit.Equal(t, "seals", other.seals.Load(), int32(1))

		t.Log("after a restart")
		h.close()
		again := &relayHarness{t: t, proposer: fakeraft.New().Node(0)}
		again.relay = testkit.Must(NewRelay(h.relay.cfg, again.proposer, h.state, h.relay.logger, prometheus.NewRegistry()))
		defer again.close()
		again.proposer.InheritLogs(h.proposer.Raft)
		again.proposer.Attach(again.relay.Partition(0))
		again.wantNoService(again.relay.Partition(0))
	})
}

func TestEntriesBehindTheSealHaveNoEffect(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newSealHarness(t, func(c *Config) {
			c.QuorumRoundTrip = func(storage.RaftGroupID) time.Duration { return 100 * time.Millisecond }
		})
		g, sink, sealed := h.p.Group(), newSink(t), make(chan error, 1)
		h.proposer.Hold(g, true)
		for _, propose := range []func(){
			func() { h.offer(sink, 0, actorstest.PlainPacket("r", "before")) },
			func() { go func() { sealed <- h.p.Seal(t.Context()) }() },
			func() { h.offer(sink, 1, actorstest.PlainPacket("r", "behind")) },
		} {
			actorstest.Pass(time.Second)
			propose()
		}
		actorstest.Pass(0)
		testkit.Equal(t, "entries in flight", h.proposer.Unapplied(g), 3)
		h.proposer.Hold(g, false)
		testkit.NoError(t, actorstest.Receive(t, sealed))
		testkit.Equal(t, "answers", []any{sink.await(0).seq, sink.await(1).refusal}, []any{repository.Seq(1), refuse.NotLeader})
		testkit.Equal(t, "packets", repository.Read(h.p, func(m *repository.View) repository.Seq { x, _, _ := m.Repo([]byte("r")); return x.Head }), 1)
	})
}

// lateBarriers keeps each read barrier open until the test completes it.
type lateBarriers struct {
	Proposer
	open chan func(uint64, error)
}

func (p lateBarriers) ReadIndex(_ storage.RaftGroupID, done func(uint64, error)) { p.open <- done }

func TestBarrierThatSpansTheSealFails(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h, answer := newSealHarness(t, nil), make(chan error, 1)
		actorstest.Pass(0)
		late := lateBarriers{h.proposer, make(chan func(uint64, error), 1)}
		h.relay.proposer = late
		h.p.Barrier(func(err error) { answer <- err })
		testkit.NoError(t, h.p.Seal(t.Context()))
		(<-late.open)(1, nil)
		testkit.Equal(t, "barrier", <-answer, error(refuse.NotLeader))
	})
}

// A deposed leader may hear of the split before it has the seal, and a child may be elected before the node hears of the split.
func TestOnlyLivePartitionsAreLed(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h, split := newSealHarness(t, nil), partition.Layout{Initial: 1, Splits: 1}
		children := []*Partition{h.relay.Partition(1), h.relay.Partition(2)}
		for _, p := range children {
			testkit.NoError(t, p.Installed())
			h.proposer.Attach(p)
			h.proposer.Lead(p.Group())
		}
		actorstest.Pass(0)
		testkit.Equal(t, "led before the split", h.relay.ledPartitions.Load(), 1)

		testkit.NoError(t, h.relay.SetLayout(split))
		testkit.Equal(t, "events", h.events(), []string{"leads 2", "stops 2", "retires 0"})
		testkit.Equal(t, "the children are live", slices.Equal(h.relay.Partitions(), children), true)
		h.configureNew()
		testkit.Equal(t, "sequence", h.publish(actorstest.PlainPacket("r", "x"))[0].seq, 1)
		h.proposer.Lead(h.p.Group())
		testkit.Equal(t, "barrier", cadence.Await(t.Context(), h.p.Barrier), error(refuse.NotLeader))
		actorstest.Pass(0)
		testkit.Equal(t, "led after the split", h.relay.ledPartitions.Load(), 2)

		testkit.NoError(t, h.relay.SetLayout(partition.Layout{Initial: 1}))
		testkit.Equal(t, "another cluster's layout is refused", h.relay.SetLayout(partition.Layout{Initial: 2, Splits: 2}) != nil, true)
		testkit.Equal(t, "layout", h.relay.Layout(), split)
	})
}
