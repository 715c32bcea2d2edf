package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// testGroups implements GroupSource for tests.
type testGroups struct {
	h      *relayHarness
	mu     sync.Mutex
	byName map[string]repository.GroupConfig
}

// AwaitGroup brings the group into all partitions, so that a test need not create it.
func (g *testGroups) AwaitGroup(ctx context.Context, name string) (repository.GroupConfig, error) {
	if name == "nobody makes it" {
		<-ctx.Done()
		return repository.GroupConfig{}, ctx.Err()
	}
	if c, ok := g.Group(name); ok {
		return c, nil
	}
	return g.set(repository.DefaultGroupConfig(name)), nil
}

// Group returns an existing group.
func (g *testGroups) Group(name string) (repository.GroupConfig, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c, ok := g.byName[name]
	return c, ok
}

// Missing refuses a group that does not exist.
func (g *testGroups) Missing(name string) *refuse.Refusal {
	if _, ok := g.Group(name); ok {
		return nil
	}
	return &refuse.Refusal{Code: refuse.CodeNotFound, Field: "group", Message: "there is no such group"}
}

func (g *testGroups) set(c repository.GroupConfig) repository.GroupConfig {
	g.mu.Lock()
	if old, ok := g.byName[c.Name]; ok {
		c.ID, c.Version = old.ID, old.Version+1
	} else {
		c.ID = repository.GroupID(len(g.byName) + 1)
	}
	g.byName[c.Name] = c
	g.mu.Unlock()
	for _, p := range g.h.relay.Partitions() {
		g.h.command(p, func(e *repository.EntryBuilder) { e.AddSetGroup(&c) })
	}
	return c
}

// deliveryHarness is a relayHarness with a Service and a query.Handler.
type deliveryHarness struct {
	*relayHarness
	service *Service
	queries *query.Handler
	groups  *testGroups
	taps    []*partitionTap
	nudges  bool // see auditSessions
}

// tappedRelay provides a relay's partitions through their taps.
type tappedRelay struct {
	*actors.Relay
	d *deliveryHarness
}

func (r tappedRelay) Partition(id repository.PartitionID) *partitionTap { return r.d.taps[id] }

// harnessSettings are the settings that a test may change.
type harnessSettings struct {
	relay    actors.Config
	delivery Config
	query    query.Config
	stopped  *deliveryHarness // if set, the new harness takes over its logs and groups
}

func newDeliveryHarness(t testing.TB, change func(*harnessSettings)) *deliveryHarness {
	t.Helper()
	return deliveryHarnessOver(t, storage.NewState(memstore.New(), slog.New(slog.DiscardHandler)), change)
}

// deliveryHarnessOver is newDeliveryHarness with a given state.
func deliveryHarnessOver(t testing.TB, state *storage.State, change func(*harnessSettings)) *deliveryHarness {
	t.Helper()
	set := harnessSettings{relay: testConfig(), delivery: DefaultConfig(), query: query.DefaultConfig()}
	if change != nil {
		change(&set)
	}
	d := &deliveryHarness{}
	d.relayHarness = startRelayHarness(t, state, func(c *actors.Config) { *c = set.relay }, func(h *relayHarness) actors.PartitionListener {
		for _, p := range h.relay.Partitions() {
			d.taps = append(d.taps, &partitionTap{Partition: p})
		}
		d.groups = &testGroups{h: h, byName: map[string]repository.GroupConfig{}}
		if set.stopped != nil {
			h.proposer.InheritLogs(set.stopped.proposer.Raft)
			d.groups.byName = set.stopped.groups.byName
		}
		logger := slog.New(slog.NewTextHandler(h.log, nil))
		service, err := New(set.delivery, tappedRelay{h.relay, d}, d.groups, logger, h.registry)
		if err != nil {
			t.Fatalf("new delivery: %v", err)
		}
		d.service = service
		if d.queries, err = query.New(set.query, tappedRelay{h.relay, d}, service, logger, h.registry); err != nil {
			t.Fatalf("new query handler: %v", err)
		}
		return service
	})
	t.Cleanup(d.stop)
	actorstest.AddAudit(t, d.auditDelivery)
	return d
}

func (d *deliveryHarness) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), actorstest.Patience)
	defer cancel()
	if err := d.service.Stop(ctx); err != nil {
		d.t.Errorf("stop delivery: %v", err)
	}
}

// tap is the partition of a repository, as the service sees it.
func (d *deliveryHarness) tap(repo string) *partitionTap { return d.taps[d.partition(repo).ID()] }

// group makes a group, or changes one.
func (d *deliveryHarness) group(name string, change func(c *repository.GroupConfig)) {
	d.t.Helper()
	c := repository.DefaultGroupConfig(name)
	if change != nil {
		change(&c)
	}
	d.groups.set(c)
}

// send publishes n packets of a repository, whose contents are their numbers.
func (d *deliveryHarness) send(repo string, n int) {
	d.t.Helper()
	var raws [][]byte
	for i := range n {
		raws = append(raws, actorstest.Packet(wire.PacketFields{RepoID: repo, Content: fmt.Append(nil, i)}))
	}
	for i, a := range d.publish(raws...) {
		if a.refusal != nil {
			d.t.Fatalf("publish %s %d: %v", repo, i, a.refusal)
		}
	}
}

// testWorker is a Connection with helpers for tests.
type testWorker struct {
	d *deliveryHarness
	*Connection
}

// open opens a session of group, or of "g" when cfg names none.
func (d *deliveryHarness) open(cfg SessionConfig) *testWorker {
	d.t.Helper()
	if cfg.Group == "" {
		cfg.Group = "g"
	}
	s, err := d.service.Open(context.Background(), cfg)
	if err != nil {
		d.t.Fatalf("open session: %v", err)
	}
	return &testWorker{d, s}
}

// take waits for n deliveries.
func (w *testWorker) take(n int) []Delivery {
	w.d.t.Helper()
	timer := time.NewTimer(actorstest.Patience)
	defer timer.Stop()
	out := w.Take(n, nil)
	for len(out) < n {
		select {
		case <-w.Ready():
			out = w.Take(n-len(out), out)
		case <-timer.C:
			w.d.t.Fatalf("gave up waiting for delivery %d of %d; got %s", len(out)+1, n, seqs(out))
		}
	}
	return out
}

// seqs is the numbers of deliveries, for comparison.
func seqs(list []Delivery) string {
	var out []repository.Seq
	for i := range list {
		out = append(out, list[i].Seq)
	}
	return fmt.Sprint(out)
}

// want fails the test unless the deliveries have these numbers.
func (w *testWorker) want(n int, numbers string) []Delivery {
	w.d.t.Helper()
	got := w.take(n)
	if seqs(got) != numbers {
		w.d.t.Fatalf("delivered %s, want %s", seqs(got), numbers)
	}
	return got
}

// nothing fails the test if there is something to take. Only in a bubble.
func (w *testWorker) nothing() {
	w.d.t.Helper()
	actorstest.Pass(0)
	if got := w.Take(100, nil); len(got) > 0 {
		w.d.t.Fatalf("delivered %s, want nothing", seqs(got))
	}
}

func done(x *Delivery) Settlement {
	return Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeDone}
}

func retry(x *Delivery, why string) Settlement {
	return Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeRetry, Error: why}
}

func dead(x *Delivery, why string) Settlement {
	return Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeDead, Error: why}
}

// dones settles all of list as done.
func dones(list []Delivery) (out []Settlement) {
	for i := range list {
		out = append(out, done(&list[i]))
	}
	return out
}

// settleReplies collects the answers to one call of Settle.
type settleReplies struct {
	t   testing.TB
	mu  sync.Mutex
	got map[int]SettleReply
}

// settle settles without waiting for the replies.
func (w *testWorker) settle(list ...Settlement) *settleReplies {
	v := &settleReplies{t: w.d.t, got: map[int]SettleReply{}}
	w.Settle(list, func(part []SettleReply) {
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, x := range part {
			if _, twice := v.got[x.Index]; twice {
				v.t.Errorf("settlement %d answered twice", x.Index)
			}
			if x.Repo != list[x.Index].Repo || x.Seq != list[x.Index].Seq {
				v.t.Errorf("settlement %d answered as %s %d", x.Index, x.Repo, x.Seq)
			}
			v.got[x.Index] = x
		}
	})
	return v
}

func (v *settleReplies) code(i int) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	x, ok := v.got[i]
	switch {
	case !ok:
		return "open"
	case x.Refusal != nil:
		return x.Refusal.Code
	}
	return "OK"
}

// want waits until the replies have these codes. A settlement that must stay "open" is checked once
// the others are answered.
func (v *settleReplies) want(codes ...string) {
	v.t.Helper()
	open := 0
	for _, c := range codes {
		if c == "open" {
			open++
		}
	}
	actorstest.Await(v.t, "answers to settlements", func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		return len(v.got) >= len(codes)-open
	})
	var got []string
	for i := range codes {
		got = append(got, v.code(i))
	}
	if !slices.Equal(got, codes) {
		v.t.Fatalf("settled as %v, want %v", got, codes)
	}
}

// allDone settles list as done and waits for it.
func (w *testWorker) allDone(list []Delivery) {
	w.d.t.Helper()
	v := w.settle(dones(list)...)
	for i := range list {
		actorstest.Await(w.d.t, "a settlement", func() bool { return v.code(i) != "open" })
		if c := v.code(i); c != "OK" {
			w.d.t.Fatalf("settled %s %d as %s", list[i].Repo, list[i].Seq, c)
		}
	}
}

// withDelivery runs f in a bubble, with a delivery service that has the group "g".
func withDelivery(t *testing.T, change func(*harnessSettings), f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, change)
		d.group("g", nil)
		actorstest.Pass(time.Millisecond) // a time of 0 means "never" in several places
		f(t, d)
	})
}

// update changes the settings of the group "g", and has the service follow them at once.
func (d *deliveryHarness) update(change func(*repository.GroupConfig)) {
	d.t.Helper()
	c, _ := d.groups.Group("g")
	change(&c)
	d.service.UpdateGroup(d.groups.set(c))
	actorstest.Pass(0)
}

// atOnce takes what a worker gets without any time passing.
func (w *testWorker) atOnce() []Delivery {
	actorstest.Pass(0)
	return w.Take(1000, nil)
}

// fill publishes n packets to each of the given number of repositories. It batches the packets into few raft entries.
func (d *deliveryHarness) fill(repos, n int) {
	d.t.Helper()
	for some := range slices.Chunk(numbered(repos), 500) {
		var raws [][]byte
		for _, repo := range some {
			raws = append(raws, slices.Repeat([][]byte{actorstest.PlainPacket(repo, "x")}, n)...)
		}
		for _, a := range d.publish(raws...) {
			if a.refusal != nil {
				d.t.Fatalf("publish to %s: %v", a.repo, a.refusal)
			}
		}
	}
}
