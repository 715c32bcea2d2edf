package actors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// order proposes the commands that add appends, and waits for them.
func (h *relayHarness) order(p *Partition, add func(*repository.EntryBuilder)) error {
	done := make(chan error, 1)
	p.Command(add, func(_ *repository.Results, err error) { done <- err })
	return actorstest.Receive(h.t, done)
}

// group makes a group known to all partitions.
func (h *relayHarness) group(name string) repository.GroupConfig {
	h.t.Helper()
	cfg := repository.DefaultGroupConfig(name)
	cfg.ID, cfg.Start = 1, repository.StartLatest // nothing to index first
	for _, p := range h.relay.Partitions() {
		if err := h.order(p, func(b *repository.EntryBuilder) { b.AddSetGroup(&cfg) }); err != nil {
			h.t.Fatalf("set group: %v", err)
		}
	}
	return cfg
}

// grant asks for a lease and copies what it got.
func (h *relayHarness) grant(p *Partition, g *repository.Grant) (repository.GrantResult, error) {
	type outcome struct {
		res repository.GrantResult
		err error
	}
	done := make(chan outcome, 1)
	p.Grant(g, func(r *repository.GrantResult, err error) {
		var o outcome
		if o.err = err; r != nil {
			o.res = *r
			o.res.Packets = slices.Clone(r.Packets)
		}
		done <- o
	})
	o := actorstest.Receive(h.t, done)
	return o.res, o.err
}

func (h *relayHarness) settle(p *Partition, s *repository.Settle) (repository.SettleOutcome, error) {
	type outcome struct {
		out repository.SettleOutcome
		err error
	}
	done := make(chan outcome, 1)
	p.Settle(s, func(out repository.SettleOutcome, err error) { done <- outcome{out, err} })
	o := actorstest.Receive(h.t, done)
	return o.out, o.err
}

// The stored payload is the packet as sent, with its content's checksum.
func TestPayloadIsWhatWasSent(t *testing.T) {
	h := newHarness(t, nil)
	h.group("g")
	p := h.partition("r")
	with := actorstest.Packet(wire.PacketFields{
		RepoID: "r", Content: []byte("with"), HasCRC: true, CRC: wire.ContentCRC([]byte("with")),
	})
	without := actorstest.Packet(wire.PacketFields{RepoID: "r", Content: []byte("without"), PacketID: "id"})
	h.publish(with, without)
	res, err := h.grant(p, &repository.Grant{Group: 1, Repo: []byte("r"), Session: []byte("w"), MaxPackets: 10, MaxBytes: 1 << 20})
	if err != nil || res.Code != repository.OK || len(res.Packets) != 2 {
		t.Fatalf("grant: %+v %v", res, err)
	}
	for i, sent := range [][]byte{with, without} {
		check := func(when string) {
			t.Helper()
			got, err := p.Payload(res.Packets[i].Ref, []byte("before"))
			if err != nil || !bytes.HasPrefix(got, append([]byte("before"), sent...)) {
				t.Fatalf("%s, packet %d: %q %v", when, i, got, err)
			}
			var back wire.Packet
			if err := back.Parse(got[len("before"):]); err != nil || !back.HasCRC || back.CRC != wire.ContentCRC(back.Content) {
				t.Errorf("%s, packet %d: checksum %v %08x, error %v", when, i, back.HasCRC, back.CRC, err)
			}
		}
		check("from the log")
		h.proposer.Truncate(t, p.Group(), h.proposer.LastIndex(p.Group()))
		check("from the spill")
	}
	ref := res.Packets[0].Ref
	ref.CRC++
	if _, err := p.Payload(ref, nil); !errors.Is(err, applied.ErrDamaged) {
		t.Errorf("another checksum: %v", err)
	}
	ref.Index = 6 // the term's first entry: nothing of it was ever spilled
	if _, err := p.Payload(ref, nil); !errors.Is(err, applied.ErrGone) {
		t.Errorf("neither in the log nor spilled: %v", err)
	}
}

// Settlements, grants and packets share an entry, and a lane can be settled and granted in the same
// one.
func TestCommandsShareAnEntry(t *testing.T) {
	h := newHarness(t, nil)
	h.group("g")
	p := h.partition("r")
	g := p.Group()
	h.publish(actorstest.PlainPacket("r", "1"), actorstest.PlainPacket("r", "2"))
	ask := &repository.Grant{Group: 1, Repo: []byte("r"), Session: []byte("w"), MaxPackets: 1, MaxBytes: 1 << 20}
	first, err := h.grant(p, ask)
	if err != nil || len(first.Packets) != 1 {
		t.Fatalf("grant: %+v %v", first, err)
	}
	before := h.proposer.LastIndex(g)
	h.proposer.Hold(g, true)
	sink := newSink(t)
	h.offer(sink, 0, actorstest.PlainPacket("r", "in front")) // takes the one entry in flight
	actorstest.Await(t, "the entry in front", func() bool { return h.proposer.LastIndex(g) == before+1 })
	settled, granted := make(chan repository.SettleOutcome, 1), make(chan repository.Token, 1)
	p.Grant(ask, func(r *repository.GrantResult, err error) {
		if err != nil || r.Code != repository.OK {
			t.Errorf("grant: %+v %v", r, err)
		}
		granted <- r.Token
	})
	p.Settle(&repository.Settle{Group: 1, Repo: []byte("r"), Token: first.Token, Through: first.Packets[0].Seq},
		func(o repository.SettleOutcome, err error) {
			if err != nil {
				t.Errorf("settle: %v", err)
			}
			settled <- o
		})
	h.offer(sink, 1, actorstest.PlainPacket("r", "behind"))
	actorstest.Await(t, "the packet behind", func() bool { return p.queuedPackets(h.awaitActor("r")) == 1 })
	h.proposer.Hold(g, false)
	if o := actorstest.Receive(t, settled); o.Code != repository.OK || !o.Ended {
		t.Errorf("settled: %+v", o)
	}
	if token := actorstest.Receive(t, granted); uint64(token) != before+2 {
		t.Errorf("granted by entry %d, settled and published by %d", token, before+2)
	}
	if a := sink.await(1); a.refusal != nil || a.seq != 4 {
		t.Errorf("published: %+v", a)
	}
	if h.proposer.LastIndex(g) != before+2 {
		t.Errorf("%d entries, want 2", h.proposer.LastIndex(g)-before)
	}
}

// Commands of many bytes leave half of an entry to packets, and all get through.
func TestManyCommandsGetThrough(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.EntryBytes = 4 << 10 })
	h.group("g")
	p := h.partition("r")
	g := p.Group()
	h.proposer.Hold(g, true)
	var wg sync.WaitGroup
	sink := newSink(t)
	for i := range 200 {
		wg.Add(3)
		repo := []byte(fmt.Sprintf("r%d", i))
		p.Settle(&repository.Settle{Group: 1, Repo: repo, Token: 9, Error: make([]byte, 100)}, func(o repository.SettleOutcome, err error) {
			if o.Code != repository.Stale || err != nil {
				t.Errorf("settle %d: %+v %v", i, o, err)
			}
			wg.Done()
		})
		p.Grant(&repository.Grant{Group: 1, Repo: repo, Session: []byte("w")}, func(r *repository.GrantResult, err error) {
			if err != nil || r.Code != repository.Empty {
				t.Errorf("grant %d: %+v %v", i, r, err)
			}
			wg.Done()
		})
		p.Command(func(b *repository.EntryBuilder) { b.AddExpire(1) }, func(_ *repository.Results, err error) {
			if err != nil {
				t.Errorf("command %d: %v", i, err)
			}
			wg.Done()
		})
		h.offer(sink, uint64(i), actorstest.PlainPacket("r", "x"))
	}
	before := h.proposer.LastIndex(g)
	h.proposer.Hold(g, false)
	wg.Wait()
	for i := range uint64(200) {
		if a := sink.await(i); a.refusal != nil {
			t.Fatalf("packet %d: %+v", i, a)
		}
	}
	if n := h.proposer.LastIndex(g) - before; n < 10 {
		t.Errorf("%d entries: they cannot have kept their limit", n)
	}
}

// recordingListener records a partition's calls.
type recordingListener struct {
	mu    sync.Mutex
	terms []string
	lanes []repository.LaneEvent
}

func (l *recordingListener) LeaderStarted(p *Partition, term uint64) { l.note(p, term, "leads") }

func (l *recordingListener) Retired(p *Partition) { l.note(p, 0, "retires") }

func (l *recordingListener) LeaderStopped(p *Partition, term uint64) { l.note(p, term, "stops") }

func (l *recordingListener) note(p *Partition, term uint64, what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.ID() == 0 {
		l.terms = append(l.terms, fmt.Sprint(what, " ", term))
	}
}

func (l *recordingListener) WalkStarted(*Partition) {}

func (l *recordingListener) RevokingLeases(*Partition, []repository.Revocation) {}

func (l *recordingListener) LeasesRevoked(*Partition, []repository.Revocation) {}

func (l *recordingListener) OfferEarlyGrants(*Partition, uint64, []Arrival, GrantFunc) {}

func (l *recordingListener) LanesReady(_ *Partition, events []repository.LaneEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lanes = append(l.lanes, events...)
}

func (l *recordingListener) seen(repo string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.lanes, func(e repository.LaneEvent) bool { return e.Repo == repo })
}

func (l *recordingListener) history() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprint(l.terms)
}

// The listener gets the ready lanes, and the end of each term before the start of the next.
// Commands are accepted only during a term.
func TestListenerIsTold(t *testing.T) {
	l := &recordingListener{}
	h := startHarness(t, actorstest.NewState(), nil, func(*relayHarness) PartitionListener { return l })
	h.group("g")
	h.publish(actorstest.PlainPacket("r", "x"))
	actorstest.Await(t, "the lane", func() bool { return l.seen("r") })
	p := h.relay.Partition(0)
	term, ok := p.Leading()
	if !ok {
		t.Fatal("does not lead")
	}
	h.proposer.Resign(p.Group())
	actorstest.Await(t, "the end", func() bool { _, ok := p.Leading(); return !ok })
	var refusal *refuse.Refusal
	if _, err := h.grant(p, &repository.Grant{Group: 1, Repo: []byte("x")}); !errors.As(err, &refusal) || refusal.Code != refuse.CodeUnavailable {
		t.Errorf("granted without leadership: %v", err)
	}
	if err := h.order(p, func(b *repository.EntryBuilder) { b.AddExpire(1) }); !errors.As(err, &refusal) {
		t.Errorf("ordered without leadership: %v", err)
	}
	if _, err := h.settle(p, &repository.Settle{Group: 1, Repo: []byte("x")}); !errors.As(err, &refusal) {
		t.Errorf("settled without leadership: %v", err)
	}
	h.proposer.Lead(p.Group())
	h.awaitLeading()
	again, _ := p.Leading()
	want := fmt.Sprintf("[leads %d stops %d leads %d]", term, term, again)
	actorstest.Await(t, want, func() bool { return l.history() == want })
	if err := h.order(p, func(b *repository.EntryBuilder) { b.AddExpire(1) }); err != nil {
		t.Errorf("in the new term: %v", err)
	}
}

// A barrier is answered when the engine confirms it, and refused when it does not.
func TestBarrier(t *testing.T) {
	h := newHarness(t, nil)
	p := h.relay.Partition(0)
	done := make(chan error, 1)
	p.Barrier(func(err error) { done <- err })
	if err := actorstest.Receive(t, done); err != nil {
		t.Errorf("barrier: %v", err)
	}
	h.proposer.Resign(p.Group())
	p.Barrier(func(err error) { done <- err })
	var refusal *refuse.Refusal
	if err := actorstest.Receive(t, done); !errors.As(err, &refusal) || !refusal.Retriable() {
		t.Errorf("barrier without leadership: %v", err)
	}
}

// After a restart over the same state and log everything is known again.
func TestRestartKnowsAll(t *testing.T) {
	state := actorstest.NewState()
	h := startHarness(t, state, nil, nil)
	pos, id := actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "i"})
	first := h.publish(pos, id)
	p := h.partition("r")
	applied, _, err := p.Applied()
	if last := h.proposer.LastIndex(p.Group()); err != nil || applied != last {
		t.Fatalf("applied %d of %d: %v", applied, last, err)
	}
	h.proposer.Truncate(t, p.Group(), applied)
	for upTo, want := range map[uint64]bool{applied: true, applied + 1: false} {
		if err := state.Flush(); err != nil {
			t.Fatal(err)
		}
		r, done := state.Durable()
		if got, err := p.Durable(r, upTo); got != want || err != nil {
			t.Errorf("durable up to %d: %v %v", upTo, got, err)
		}
		done()
	}
	h.close()
	stopped := h.proposer
	h = startHarness(t, state, nil, func(next *relayHarness) PartitionListener {
		next.proposer.InheritLogs(stopped.Raft)
		return nil
	})
	for i, a := range h.publish(pos, id) {
		if a.refusal != nil || !a.duplicate || a.seq != first[i].seq {
			t.Errorf("packet %d after the restart: %+v", i, a)
		}
	}
	if a := h.publish(actorstest.PositionedPacket("r", "p", 1, 2, "y")); a[0].seq != 3 {
		t.Errorf("the next position: %+v", a)
	}
}

// A dropped proposal is refused as not proposed, and an undecided one as unknown. After a resend,
// each packet has exactly one sequence.
func TestDroppedProposal(t *testing.T) {
	h := newHarness(t, nil)
	h.proposer.DropNext(1)
	a := h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.PositionedPacket("r", "p", 1, 2, "y"))
	for i := range a {
		if a[i].code() != refuse.CodeUnavailable || !a[i].refusal.Retriable() {
			t.Errorf("dropped packet %d: %+v", i, a[i])
		}
	}
	a = h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.PositionedPacket("r", "p", 1, 2, "y"))
	if a[0].seq != 1 || a[1].seq != 2 || a[0].duplicate || a[1].duplicate {
		t.Errorf("sent again: %+v", a)
	}
}

// Stop answers the admitted packets, refuses later ones, and may be called twice.
func TestStopDrains(t *testing.T) {
	h := newHarness(t, nil)
	g := h.partition("r").Group()
	h.proposer.Hold(g, true)
	sink := newSink(t)
	h.offer(sink, 0, actorstest.PlainPacket("r", "1"))
	actorstest.Await(t, "the proposal", func() bool { return h.proposer.Unapplied(g) == 1 })
	h.offer(sink, 1, actorstest.PlainPacket("r", "2"))
	actorstest.Await(t, "the packet behind", func() bool { return h.partition("r").queuedPackets(h.awaitActor("r")) == 1 })
	stopped := make(chan error, 2)
	for range 2 {
		go func() { stopped <- h.relay.Stop(context.Background()) }()
	}
	actorstest.Await(t, "draining", func() bool { return h.relay.draining.Load() })
	h.offer(sink, 2, actorstest.PlainPacket("r", "3"))
	if a := sink.await(2); a.code() != refuse.CodeUnavailable {
		t.Errorf("while stopping: %+v", a)
	}
	h.proposer.Hold(g, false)
	for i := range uint64(2) {
		if a := sink.await(i); a.refusal != nil {
			t.Errorf("taken in before: %+v", a)
		}
	}
	for range 2 {
		if err := actorstest.Receive(t, stopped); err != nil {
			t.Errorf("stop: %v", err)
		}
	}
	if err := h.order(h.partition("r"), func(*repository.EntryBuilder) {}); err == nil {
		t.Error("a command was taken after the stop")
	}
}

// A Stop that times out still answers all waiting packets correctly.
func TestStopOutOfTime(t *testing.T) {
	h := newHarness(t, nil)
	g := h.partition("r").Group()
	h.proposer.Hold(g, true)
	sink := newSink(t)
	h.offer(sink, 0, actorstest.PlainPacket("r", "1"))
	actorstest.Await(t, "the proposal", func() bool { return h.proposer.Unapplied(g) == 1 })
	h.offer(sink, 1, actorstest.PlainPacket("r", "2"))
	actorstest.Await(t, "the packet behind", func() bool { return h.partition("r").queuedPackets(h.awaitActor("r")) == 1 })
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := h.relay.Stop(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("stop: %v", err)
	}
	if a := sink.await(0); a.code() != refuse.CodeUnknown {
		t.Errorf("in flight: %+v", a)
	}
	if a := sink.await(1); a.code() != refuse.CodeUnavailable {
		t.Errorf("queued: %+v", a)
	}
}

// A restarted actor does not know the packets in flight. It must not refuse a producer's second
// packet while the first is in flight.
func TestRestartedActorIsNotSureOfProducers(t *testing.T) {
	h := newHarness(t, nil)
	h.relay.onPacket = func(_ string, p any) {
		if string(p.(*wire.Packet).Content) == "poison" {
			panic("poisoned")
		}
	}
	g := h.partition("r").Group()
	h.proposer.Hold(g, true)
	sink := newSink(t)
	h.offer(sink, 0, actorstest.PositionedPacket("r", "p", 1, 1, "x"))
	actorstest.Await(t, "the proposal", func() bool { return h.proposer.Unapplied(g) == 1 })
	h.offer(sink, 1, actorstest.PlainPacket("r", "poison"))
	sink.await(1)
	h.offer(sink, 2, actorstest.PositionedPacket("r", "p", 1, 2, "y"))
	actorstest.Await(t, "the second packet", func() bool { return h.partition("r").queuedPackets(h.awaitActor("r")) == 1 })
	h.proposer.Hold(g, false)
	if a := sink.await(0); a.refusal != nil || a.seq != 1 {
		t.Errorf("the first: %+v", a)
	}
	if a := sink.await(2); a.refusal != nil || a.seq != 2 {
		t.Errorf("the second: %+v", a)
	}
}

// Resends in an actor's filter are answered when the actor panics. The original packet is answered
// by its entry.
func TestAttachedAreAnsweredAtAPanic(t *testing.T) {
	h := newHarness(t, nil)
	h.relay.onPacket = func(_ string, p any) {
		if string(p.(*wire.Packet).Content) == "poison" {
			panic("poisoned")
		}
	}
	g := h.partition("r").Group()
	h.proposer.Hold(g, true)
	sink := newSink(t)
	id := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "i"})
	h.offer(sink, 0, id, id)
	actorstest.Await(t, "the resend", func() bool { return h.awaitActor("r").waitingResends.Load() == 1 })
	h.offer(sink, 2, actorstest.PlainPacket("r", "poison"))
	if a := sink.await(1); a.code() != refuse.CodeUnavailable || !a.refusal.Retriable() {
		t.Errorf("the resend: %+v", a)
	}
	h.proposer.Hold(g, false)
	if a := sink.await(0); a.refusal != nil {
		t.Errorf("the first: %+v", a)
	}
}

// Packets are validated first, and an invalid one does not affect the rest of its frame.
func TestInvalidPackets(t *testing.T) {
	h := newHarness(t, nil)
	got := h.publish(
		actorstest.Packet(wire.PacketFields{Content: []byte("x")}),
		actorstest.Packet(wire.PacketFields{RepoID: "r", Content: []byte("x"), HasCRC: true, CRC: 1}),
		[]byte{0xff},
		actorstest.PlainPacket("r", "good"),
		actorstest.PositionedPacket("r", "p", 0, 1, "x"),
	)
	for i, field := range []string{"repo_id", "content_crc32c", "packet", "", "position.epoch"} {
		switch a := got[i]; {
		case field == "" && a.refusal != nil:
			t.Errorf("the good packet: %+v", a.refusal)
		case field != "" && (a.code() != refuse.CodeInvalidArgument || a.refusal.Field != field || a.refusal.Retriable()):
			t.Errorf("packet %d: %+v, want a fault in %s", i, a.refusal, field)
		}
	}
}
