package actors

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

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// relayHarness is a relay that uses a fake raft and an in-memory state. It leads all partitions.
type relayHarness struct {
	t        testing.TB
	relay    *Relay
	proposer *fakeraft.Node
	state    *storage.State
	registry *prometheus.Registry
	log      *testkit.Buffer
}

// testConfig has few partitions and fast failures.
func testConfig() Config {
	cfg := DefaultConfig()
	cfg.Partitions = 2
	cfg.RestartMin, cfg.RestartMax = time.Millisecond, 4*time.Millisecond
	cfg.NotProposed = func(err error) bool { return errors.Is(err, fakeraft.ErrDropped) }
	cfg.NowMs = func() int64 { return time.Now().UnixMilli() }
	return cfg
}

// newHarness starts a relay with testConfig, modified by change if that is not nil.
func newHarness(t testing.TB, change func(*Config)) *relayHarness {
	t.Helper()
	h := startHarness(t, storage.NewState(memstore.New(), slog.New(slog.DiscardHandler)), change, nil)
	return h
}

// startHarness is newHarness with a given state. listen, if not nil, creates the partitions'
// listener.
func startHarness(t testing.TB, state *storage.State, change func(*Config), listen func(h *relayHarness) PartitionListener) *relayHarness {
	t.Helper()
	h := startUnconfigured(t, state, change, listen)
	h.configureNew()
	return h
}

func startUnconfigured(t testing.TB, state *storage.State, change func(*Config), listen func(h *relayHarness) PartitionListener) *relayHarness {
	t.Helper()
	cfg := testConfig()
	if change != nil {
		change(&cfg)
	}
	h := &relayHarness{
		t: t, proposer: fakeraft.New().Node(0), state: state,
		registry: prometheus.NewRegistry(), log: &testkit.Buffer{},
	}
	relay, err := NewRelay(cfg, h.proposer, h.state, slog.New(slog.NewTextHandler(h.log, nil)), h.registry)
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
	if n := h.relay.intake.used(); n != 0 {
		h.t.Errorf("intake holds %d bytes after everything was answered", n)
	}
	if n := h.relay.activeActors.Load(); n != 0 {
		h.t.Errorf("%d actors are left", n)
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
func (h *relayHarness) command(p *Partition, add func(*repository.EntryBuilder)) {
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
func (h *relayHarness) partition(repo string) *Partition {
	return h.relay.Partition(h.relay.PartitionOf([]byte(repo)))
}

// offer offers packets as one frame. The returned function reports whether the frame was released.
// The release overwrites the frame's bytes, as the next frame of a stream would.
func (h *relayHarness) offer(sink Sink, first uint64, raws ...[]byte) (released func() bool) {
	h.t.Helper()
	var mu sync.Mutex
	n, buffer := 0, slices.Concat(raws...)
	f := &Frame{First: first, Release: func() {
		mu.Lock()
		defer mu.Unlock()
		clear(buffer)
		n++
	}}
	for _, raw := range raws {
		var p wire.Packet
		_ = p.Parse(buffer[f.Bytes : f.Bytes+len(raw)]) // Offer reports the error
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

// awaitActor waits until the repository is active, and returns it.
func (h *relayHarness) awaitActor(repo string) *activeRepo {
	h.t.Helper()
	var found *activeRepo
	actorstest.Await(h.t, "actor of "+repo, func() bool {
		h.partition(repo).registry.each(func(r *activeRepo) {
			if string(r.name) == repo {
				found = r
			}
		})
		return found != nil
	})
	return found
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

// applying reports whether an entry is in flight.
func (h *relayHarness) applying() bool {
	return slices.ContainsFunc(h.relay.Partitions(), func(p *Partition) bool { return h.proposer.Unapplied(p.Group()) > 0 })
}

func (h *relayHarness) audit() {
	if err := h.relay.CheckInvariants(!h.applying()); err != nil {
		h.t.Errorf("audit: %v", err)
	}
}

// withRelay runs f in a bubble, with a relay that has the group "g".
func withRelay(t *testing.T, change func(*Config), f func(t *testing.T, h *relayHarness)) {
	t.Helper()
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, change)
		g := repository.DefaultGroupConfig("g")
		g.ID = 1
		for _, p := range h.relay.Partitions() {
			h.command(p, func(e *repository.EntryBuilder) { e.AddSetGroup(&g) })
		}
		actorstest.Pass(time.Millisecond) // a time of 0 means "never" in several places
		f(t, h)
	})
}

// leaseAndSettle leases the packets of the repository "r" for the group "g", and settles them with s.
func (h *relayHarness) leaseAndSettle(s repository.Settle) {
	h.t.Helper()
	p := h.partition("r")
	s.Group, s.Repo = 1, []byte("r")
	s.Token = testkit.Must(h.grant(p, &repository.Grant{Group: 1, Repo: s.Repo, Session: []byte("w"), MaxPackets: 10, MaxBytes: 1 << 20})).Token
	testkit.Equal(h.t, "settlement", testkit.Must(h.settle(p, &s)).Code, repository.OK)
}

// growingPackets returns a packet for each repository. No two have the same size or id.
func growingPackets(repos ...string) (raws [][]byte) {
	for i, repo := range repos {
		raws = append(raws, actorstest.Packet(wire.PacketFields{RepoID: repo, PacketID: fmt.Sprint(i), Content: make([]byte, 10*(i+1))}))
	}
	return raws
}
