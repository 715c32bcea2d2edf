package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/storage"
)

// relayHarness is a relay with a fake raft and an in-memory state. It leads all partitions. The internal tests of
// package actors have their own copy, because sharing the harness would cause an import cycle.
type relayHarness struct {
	t        testing.TB
	relay    *actors.Relay
	proposer *fakeraft.Node
	state    *storage.State
	registry *prometheus.Registry
	log      *testkit.Buffer
}

// testConfig has few partitions and fast failures.
func testConfig() actors.Config {
	cfg := actors.DefaultConfig()
	cfg.Partitions = 2
	cfg.RestartMin, cfg.RestartMax = time.Millisecond, 4*time.Millisecond
	cfg.NotProposed = func(err error) bool { return errors.Is(err, fakeraft.ErrDropped) }
	cfg.NowMs = func() int64 { return time.Now().UnixMilli() }
	return cfg
}

// startRelayHarness starts a relay with a given state. listen, if not nil, creates the partitions'
// listener.
func startRelayHarness(t testing.TB, state *storage.State, change func(*actors.Config), listen func(h *relayHarness) actors.PartitionListener) *relayHarness {
	t.Helper()
	cfg := testConfig()
	if change != nil {
		change(&cfg)
	}
	h := &relayHarness{
		t: t, proposer: fakeraft.New().Node(0), state: state,
		registry: prometheus.NewRegistry(), log: &testkit.Buffer{},
	}
	relay, err := actors.NewRelay(cfg, h.proposer, h.state, slog.New(slog.NewTextHandler(h.log, nil)), h.registry)
	if err != nil {
		t.Fatalf("new relay: %v", err)
	}
	h.relay = relay
	if listen != nil {
		relay.Listen(listen(h))
	}
	for _, p := range relay.Partitions() {
		h.proposer.Attach(p)
	}
	for _, p := range relay.Partitions() { // from here on the proposer runs
		h.proposer.Lead(p.Group())
	}
	h.awaitLeading()
	t.Cleanup(h.close)
	actorstest.AddAudit(t, h.audit)
	h.configureNew()
	return h
}

func (h *relayHarness) awaitLeading() {
	h.t.Helper()
	for _, p := range h.relay.Partitions() {
		actorstest.Await(h.t, "leadership", func() bool { _, ok := p.Leading(); return ok })
	}
}

func (h *relayHarness) close() {
	for _, p := range h.relay.Partitions() {
		h.proposer.Hold(p.Group(), false)
	}
	ctx, cancel := context.WithTimeout(context.Background(), actorstest.Patience)
	defer cancel()
	if err := h.relay.Stop(ctx); err != nil {
		h.t.Errorf("stop relay: %v", err)
	}
	h.proposer.Stop()
	if n := h.counter("waystation_intake_bytes"); n != 0 {
		h.t.Errorf("intake holds %v bytes after everything was answered", n)
	}
	if n := h.counter("waystation_actors_active"); n != 0 {
		h.t.Errorf("%v actors are left", n)
	}
}

// configureNew gives each partition without settings those of a new cluster, which has the newest feature level.
func (h *relayHarness) configureNew() {
	h.t.Helper()
	for _, p := range h.relay.Partitions() {
		if c := repository.DefaultConfig(); repository.Read(p, (*repository.View).Config).Version == 0 {
			h.await(func(done func(*repository.Results, error)) { p.Configure(&c, done) })
		}
	}
}

// configure changes the replicated settings of all partitions.
func (h *relayHarness) configure(change func(c *repository.Config)) {
	h.t.Helper()
	for _, p := range h.relay.Partitions() {
		c := repository.DefaultConfig()
		_ = p.View(func(m *repository.View) error {
			c.Version = m.Config().Version + 1
			return nil
		})
		change(&c)
		h.await(func(done func(*repository.Results, error)) { p.Configure(&c, done) })
	}
}

// command proposes commands to a partition and waits until they are applied.
func (h *relayHarness) command(p *actors.Partition, add func(*repository.EntryBuilder)) {
	h.t.Helper()
	h.await(func(done func(*repository.Results, error)) { p.Command(add, done) })
}

func (h *relayHarness) await(queue func(done func(*repository.Results, error))) {
	h.t.Helper()
	done := make(chan error, 1)
	queue(func(_ *repository.Results, err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			h.t.Fatalf("command: %v", err)
		}
	case <-time.After(actorstest.Patience):
		h.t.Fatal("gave up waiting for a command")
	}
}

// partition is the partition of a repository.
func (h *relayHarness) partition(repo string) *actors.Partition {
	return h.relay.Partition(h.relay.PartitionOf([]byte(repo)))
}

// offer offers packets as one frame. The returned function reports whether the frame was released.
func (h *relayHarness) offer(sink actors.Sink, first uint64, raws ...[]byte) (released func() bool) {
	h.t.Helper()
	var mu sync.Mutex
	n := 0
	f := &actors.Frame{First: first, Release: func() {
		mu.Lock()
		defer mu.Unlock()
		n++
	}}
	for _, raw := range raws {
		var p wire.Packet
		_ = p.Parse(raw) // Offer reports the error
		f.Packets = append(f.Packets, p)
		f.Bytes += len(raw)
	}
	h.relay.Offer(f, sink)
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		if n > 1 {
			h.t.Errorf("frame released %d times", n)
		}
		return n == 1
	}
}

// publish offers packets and waits for all their answers, in the order given.
func (h *relayHarness) publish(raws ...[]byte) []publishAnswer {
	h.t.Helper()
	sink := newSink(h.t)
	released := h.offer(sink, 0, raws...)
	out := make([]publishAnswer, len(raws))
	for i := range raws {
		out[i] = sink.await(uint64(i))
	}
	actorstest.Await(h.t, "release of the frame", released)
	return out
}

// counter is the sum of a metric over its labels.
func (h *relayHarness) counter(name string) (sum float64) {
	h.t.Helper()
	families, err := h.registry.Gather()
	if err != nil {
		h.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == name {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

// publishAnswer is a copy of an actors.PublishResult.
type publishAnswer struct {
	repo, id       string
	seq            repository.Seq
	duplicate      bool
	contentDiffers bool
	refusal        *refuse.Refusal
}

// testSink keeps answers, and fails the test on a second one for a packet.
type testSink struct {
	t     testing.TB
	mu    sync.Mutex
	got   map[uint64]publishAnswer
	calls int
}

func newSink(t testing.TB) *testSink { return &testSink{t: t, got: map[uint64]publishAnswer{}} }

func (s *testSink) Results(rs []actors.PublishResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	for i := range rs {
		r := &rs[i]
		if old, twice := s.got[r.Index]; twice {
			s.t.Errorf("packet %d answered twice: %+v, then %+v", r.Index, old, *r)
		}
		s.got[r.Index] = publishAnswer{string(r.Repo), string(r.ID), r.Seq, r.Duplicate, r.ContentDiffers, r.Refusal}
	}
}

func (s *testSink) answer(i uint64) (publishAnswer, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.got[i]
	return a, ok
}

func (s *testSink) await(i uint64) publishAnswer {
	s.t.Helper()
	actorstest.Await(s.t, fmt.Sprintf("answer to packet %d", i), func() bool { _, ok := s.answer(i); return ok })
	a, _ := s.answer(i)
	return a
}

// applying reports whether an entry is in flight.
func (h *relayHarness) applying() bool {
	return slices.ContainsFunc(h.relay.Partitions(), func(p *actors.Partition) bool { return h.proposer.Unapplied(p.Group()) > 0 })
}

func (h *relayHarness) audit() {
	if err := h.relay.CheckInvariants(!h.applying()); err != nil {
		h.t.Errorf("audit: %v", err)
	}
}

func (s *testSink) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.got)
}
