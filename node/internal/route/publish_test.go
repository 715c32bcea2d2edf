package route

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestPublishThroughAnyNode(t *testing.T) {
	c := newThreeNodes(t, nil)
	for round, n := range c.nodes {
		var list []wire.PacketFields
		for p := range testPartitions {
			for i := range 3 {
				list = append(list, wire.PacketFields{RepoID: c.repoIn(p, 0), PacketID: fmt.Sprintf("%d-%d-%d", round, p, i), Content: []byte("x")})
			}
		}
		list = append(list, wire.PacketFields{RepoID: "", Content: []byte("nobody's")})
		got := n.publish(t, list...)
		for i := range testPartitions * 3 {
			want := repository.Seq(round*3 + i%3 + 1)
			if a := got[i]; a.refusal != nil || a.seq != want || a.repo != list[i].RepoID || a.id != list[i].PacketID || a.duplicate {
				t.Errorf("node %d, %s: %+v (%v), want number %d", round, list[i].PacketID, a, a.refusal, want)
			}
		}
		if a := got[len(list)-1]; a.code() != refuse.CodeInvalidArgument || a.refusal.Field != "repo_id" {
			t.Errorf("a packet without a repository: %+v", a)
		}
		// The same packets through another node are duplicates.
		for i, a := range c.nodes[(round+1)%3].publish(t, list[:testPartitions*3]...) {
			if !a.duplicate || a.seq != got[i].seq {
				t.Errorf("sent again: %+v, want a duplicate of %d", a, got[i].seq)
			}
		}
	}
}

// testProducer sends one repository's positions over one stream. Like a client, it resends in order
// from the first refused packet.
type testProducer struct {
	t      *testing.T
	n      *testNode
	repo   string
	name   string
	sink   *recordingSink
	index  uint64
	placed map[uint64]uint64 // index -> sequence
}

// send sends the numbers from..to in frames of 8 and returns the first that has no receipt.
func (p *testProducer) send(from, to uint64) (next uint64) {
	begin := p.index
	for at := from; at <= to; {
		var list []wire.PacketFields
		for range 8 {
			if at <= to {
				list = append(list, wire.PacketFields{RepoID: p.repo, Producer: p.name, Epoch: 1, Sequence: at, Content: fmt.Append(nil, at)})
				p.placed[p.index+uint64(len(list))-1] = at
				at++
			}
		}
		p.n.offer(p.sink, p.index, list...)
		p.index += uint64(len(list))
	}
	next = to + 1
	for i := begin; i < p.index; i++ {
		a := p.sink.await(i)
		at := p.placed[i]
		switch {
		case a.refusal == nil && uint64(a.seq) != at:
			p.t.Errorf("position %d of %s has number %d", at, p.repo, a.seq)
		case a.refusal == nil:
		case !a.refusal.Retriable() && a.refusal.Code != refuse.CodeGap && (a.refusal.Code != refuse.CodeUnknownProducer || from > 1): // before the first receipt, an unknown producer is a gap too
			p.t.Fatalf("position %d of %s: %v", at, p.repo, a.refusal)
		default:
			next = min(next, at)
		}
	}
	return next
}

func TestOrderAndOnceAcrossLeaderSwitches(t *testing.T) {
	c := newThreeNodes(t, nil)
	stop := make(chan struct{})
	var switching sync.WaitGroup
	switching.Add(1)
	go func() { // each node leads each partition in turn
		defer switching.Done()
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-time.After(15 * time.Millisecond):
				c.w.lead(repository.PartitionID(i%testPartitions), (i/testPartitions+i)%3)
			}
		}
	}()
	const packets = 1500
	var senders sync.WaitGroup
	for p := range testPartitions {
		senders.Add(1)
		go func() {
			defer senders.Done()
			x := &testProducer{t: t, n: c.nodes[p%3], repo: c.repoIn(p, 1), name: "p", sink: newSink(t), placed: map[uint64]uint64{}}
			for next := uint64(1); next <= packets && !t.Failed(); {
				next = x.send(next, min(next+99, packets))
			}
		}()
	}
	senders.Wait()
	close(stop)
	switching.Wait()
	c.settled()
	for p := range testPartitions {
		info, err := readsThrough(c.nodes[(p+1)%3].router).repository(t.Context(), c.repoIn(p, 1))
		if err != nil || info.Head != packets {
			t.Errorf("repository of partition %d: %+v, %v", p, info, err)
		}
	}
}

// A packet sent to the wrong node is refused. It is never forwarded again.
func TestForwardingIsOneHop(t *testing.T) {
	c := newThreeNodes(t, nil)
	wrong := *c.nodes[0].router.table.Load()
	wrong.targets = append([]partitionTarget(nil), wrong.targets...)
	wrong.targets[2] = wrong.targets[1] // b does not lead partition 2
	s := newSink(t)
	var p wire.Packet
	testkit.NoError(t, p.Parse(wire.AppendPacket(nil, &wire.PacketFields{RepoID: c.repoIn(2, 0), Content: []byte("x")})))
	c.nodes[0].router.routeFrame(&wrong, &actors.Frame{Packets: []wire.Packet{p}}, s)
	if a := s.await(0); a.code() != refuse.CodeUnavailable || !a.refusal.Retriable() || a.refusal.Leader != "public-c:1" {
		t.Errorf("got %+v, %+v, want a refusal that names c", a, a.refusal)
	}
	if _, err := readsThrough(c.nodes[0].router).repository(t.Context(), c.repoIn(2, 0)); err == nil {
		t.Error("the packet was stored")
	}
}

func TestBrokenStreamIsUnknownAndSafeToResend(t *testing.T) {
	c := newThreeNodes(t, nil)
	repo := c.repoIn(1, 0)
	c.w.hold(1, true)
	s := newSink(t)
	for i := range uint64(20) {
		c.nodes[0].offer(s, i, wire.PacketFields{RepoID: repo, Producer: "p", Epoch: 1, Sequence: i + 1, Content: []byte("x")})
	}
	l := c.nodes[0].router.table.Load().targets[1].link
	await(t, "packets to be sent", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.sent == 20
	})
	c.nodes[1].server.Stop()
	for i := range uint64(20) {
		if a := s.await(i); a.code() != refuse.CodeUnknown || !a.refusal.Retriable() {
			t.Fatalf("packet %d: %+v", i, a.refusal)
		}
	}
	if n := l.packetsInFlight(1); n != 0 {
		t.Errorf("%d packets are still on the link", n)
	}
	c.crash(1)
	c.w.hold(1, false)
	c.w.lead(1, 2)
	c.w.lead(4, 2)
	c.settled()
	x := &testProducer{t: t, n: c.nodes[0], repo: repo, name: "p", sink: newSink(t), placed: map[uint64]uint64{}}
	for next := uint64(1); next <= 30 && !t.Failed(); {
		next = x.send(next, 30)
	}
}

func TestCreditIsBounded(t *testing.T) {
	var counted atomic.Int64
	c := newThreeNodes(t, func(s *testConfig) {
		s.route.CreditPackets = 10
		s.route.CountOverload = func(reason, _ string, n int) {
			testkit.Equal(t, "reason", reason, "forwarding")
			counted.Add(int64(n))
		}
	})
	repo := c.repoIn(1, 0)
	c.w.hold(1, true)
	s := newSink(t)
	for i := range uint64(25) {
		c.nodes[0].offer(s, i, wire.PacketFields{RepoID: repo, PacketID: fmt.Sprint(i), Content: []byte("x")})
	}
	for i := range uint64(15) {
		if a := s.await(10 + i); a.code() != refuse.CodeResourceExhausted || !a.refusal.Retriable() {
			t.Errorf("packet %d: %+v", 10+i, a.refusal)
		}
	}
	testkit.Equal(t, "refusals", counted.Load(), 15)
	// Another partition of the same node is not held up.
	if a := c.nodes[0].publish(t, wire.PacketFields{RepoID: c.repoIn(4, 0), Content: []byte("x")})[0]; a.code() != "OK" {
		t.Errorf("another partition: %v", a.refusal)
	}
	c.w.hold(1, false)
	for i := range uint64(10) {
		if a := s.await(i); a.code() != "OK" {
			t.Errorf("packet %d: %v", i, a.refusal)
		}
	}
	if n := c.nodes[0].router.unansweredPackets(); n != 0 {
		t.Errorf("%d packets are left", n)
	}
}

// silentRelay takes frames and answers nothing.
type silentRelay struct{ frames int }

func (m *silentRelay) Offer(*actors.Frame, actors.Sink) { m.frames++ }
func (m *silentRelay) Parked(string) bool               { return false }

func (m *silentRelay) Spelling(string) (repository.Spelling, error) { return 0, nil }

func (m *silentRelay) Unpark(context.Context, string) (bool, error) { return false, nil }

func TestFramesPassAsTheyAreWhereAllIsLedHere(t *testing.T) {
	m := &silentRelay{}
	r := &Router{cfg: DefaultConfig(), relay: m}
	r.table.Store(&leaderTable{allLocal: true, targets: make([]partitionTarget, testPartitions)})
	relay := r
	f := &actors.Frame{Packets: make([]wire.Packet, 64)}
	if n := testing.AllocsPerRun(100, func() { relay.Offer(f, nil) }); n != 0 {
		t.Errorf("%v allocations a frame", n)
	}
	// In a cluster too, a frame whose packets are all local is passed on unchanged.
	here := &leaderTable{layout: partition.Layout{Initial: testPartitions}, targets: make([]partitionTarget, testPartitions)}
	for i := range here.targets {
		here.targets[i] = partitionTarget{local: true, hasLeader: true}
	}
	for i := range f.Packets {
		f.Packets[i].Repo = fmt.Appendf(nil, "repo-%d", i)
	}
	if n := testing.AllocsPerRun(100, func() { r.routeFrame(here, f, nil) }); n != 0 {
		t.Errorf("%v allocations to split a frame", n)
	}
	if m.frames < 200 || len(f.Packets) != 64 || f.Indexes != nil {
		t.Errorf("%d frames, %d packets", m.frames, len(f.Packets))
	}
}

func BenchmarkSplit(b *testing.B) {
	r := &Router{cfg: DefaultConfig(), relay: &silentRelay{}}
	f := &actors.Frame{Packets: make([]wire.Packet, 64)}
	for i := range f.Packets {
		f.Packets[i].Repo = fmt.Appendf(nil, "repo-%d", i)
	}
	here := &leaderTable{layout: partition.Layout{Initial: testPartitions}, targets: make([]partitionTarget, testPartitions)}
	for i := range here.targets {
		here.targets[i] = partitionTarget{local: true, hasLeader: true}
	}
	b.Run("alone", func(b *testing.B) {
		r.table.Store(&leaderTable{allLocal: true, targets: here.targets})
		relay := r
		b.ReportAllocs()
		for b.Loop() {
			relay.Offer(f, nil)
		}
	})
	b.Run("in a cluster", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r.routeFrame(here, f, nil)
		}
	})
}

func TestFrameIsSplitAndReleasedAfterItsRefusals(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.r.cfg.CreditPackets = 1
		c.lead("a", "b", "")
		offer := func(repos ...string) (*actors.Frame, *resultRecorder, *recorder[int]) {
			f, out, released := &actors.Frame{First: 5, Packets: make([]wire.Packet, len(repos))}, &resultRecorder{}, new(recorder[int])
			f.Release = func() { released.add(len(out.list)) }
			for i, repo := range repos {
				f.Packets[i].Parse(wire.AppendPacket(nil, &wire.PacketFields{RepoID: repo, PacketID: "id"}))
				if repo == "" {
					f.Packets[i].Repo, f.Packets[i].Bad = []byte(c.repos[2]), &wire.FieldError{}
				}
			}
			c.r.Offer(f, out)
			return f, out, released
		}
		f, out, released := offer(c.repos[0], c.repos[1], c.repos[1], "")
		out.expect(t, "beyond the credit", actors.PublishResult{Index: 7, Repo: []byte(c.repos[1]), ID: []byte("id"), Refusal: withLeader(refusedCredit, "b:2")})
		testkit.Equal(t, "the local and the invalid packet stay", testkit.Values(f.Indexes, f.Packets[1].Bad != nil), testkit.Values([]uint64{5, 8}, true))
		released.expect(t, "refusals at the release", 1)
		testkit.Equal(t, "forwarded", len(c.b.offered.take()), 1)
		families, _ := c.metrics.Gather()
		testkit.Equal(t, "counted as forwarded", families[0].GetMetric()[0].GetCounter().GetValue(), 1)

		_, _, released = offer(c.repos[2], c.repos[1])
		released.expect(t, "refusals at the release of a frame without local packets", 2)
	})
}
