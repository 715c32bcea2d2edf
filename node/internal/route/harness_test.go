package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// patience is how long a test waits for what must happen.
const patience = 60 * time.Second

// testNode is one node's relay and delivery service, and its router over them.
type testNode struct {
	at       int
	addr     string
	gone     bool // guarded by replication.mu
	relay    *actors.Relay
	delivery *delivery.Service
	queries  *query.Handler
	router   *Router
	pool     *peers.Pool
	server   *grpc.Server
	service  *Service
	view     *clusterView
	conns    *breakableConns
	halt     sync.Once
}

// localDelivery adapts a delivery service to api.Delivery.
type localDelivery struct {
	*delivery.Service
	*query.Handler
}

// Open implements api.Delivery.
func (d localDelivery) Open(ctx context.Context, cfg delivery.SessionConfig) (api.Session, error) {
	s, err := d.Service.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// threeNodes is a cluster of three test nodes.
type threeNodes struct {
	t      testing.TB
	w      *replication
	nodes  []*testNode
	groups *groupRegistry
}

const testPartitions = 6

// testConfig has the settings that a test may change.
type testConfig struct {
	route    Config
	relay    actors.Config
	delivery delivery.Config
}

// newThreeNodes starts three nodes; partition i is led by node i modulo 3.
func newThreeNodes(t testing.TB, change func(*testConfig)) *threeNodes {
	t.Helper()
	set := testConfig{DefaultConfig(), actors.DefaultConfig(), delivery.DefaultConfig()}
	set.relay.Partitions = testPartitions
	set.route.DeliveryBytes = 1 << 10 // so that every test has leaders that wait for room
	set.relay.NotProposed = func(err error) bool { return errors.Is(err, fakeraft.ErrDropped) }
	if change != nil {
		change(&set)
	}
	c := &threeNodes{t: t, w: &replication{Raft: fakeraft.New(), changed: make(chan struct{})}}
	c.groups = &groupRegistry{w: c.w, byName: map[string]repository.GroupConfig{}}
	for i := range 3 {
		c.nodes = append(c.nodes, c.start(i, &set))
	}
	c.w.nodes = c.nodes
	for _, n := range c.nodes {
		c.open(n, &set)
	}
	t.Cleanup(c.close)
	for i := range testPartitions {
		c.w.lead(repository.PartitionID(i), i%3)
	}
	c.settled()
	state := repository.DefaultConfig()
	for p := range repository.PartitionID(testPartitions) {
		testkit.NoError(t, c.w.onLeader(t.Context(), p, func(x *actors.Partition, done func(*repository.Results, error)) { x.Configure(&state, done) }))
	}
	return c
}

func (c *threeNodes) start(at int, set *testConfig) *testNode {
	c.t.Helper()
	n := &testNode{at: at, view: &clusterView{w: c.w, at: at}, conns: &breakableConns{dials: map[string]int{}}}
	n.pool = peers.NewPool(nil, n.conns.dial)
	logger := slog.New(slog.DiscardHandler)
	var err error
	if n.relay, err = actors.NewRelay(set.relay, gatedProposer{c.w.Node(at), &c.w.reading[at]}, storage.NewState(memstore.New(), logger), logger, prometheus.NewRegistry()); err != nil {
		c.t.Fatal(err)
	}
	for _, p := range n.relay.Partitions() {
		c.w.Node(at).Attach(p)
	}
	if n.delivery, err = delivery.New(set.delivery, n.relay, c.groups, logger, prometheus.NewRegistry()); err != nil {
		c.t.Fatal(err)
	}
	q := query.DefaultConfig()
	q.ReplyBytes = set.delivery.TakeBytes
	if n.queries, err = query.New(q, n.relay, n.delivery, logger, prometheus.NewRegistry()); err != nil {
		c.t.Fatal(err)
	}
	n.relay.Listen(n.delivery)
	return n
}

// open starts the node's router and peer port.
func (c *threeNodes) open(n *testNode, set *testConfig) {
	c.t.Helper()
	l := c.listen(n)
	var err error
	cfg := set.route
	cfg.TakeBack = n.delivery.TakeBack
	n.router, err = New(cfg, n.relay, localDelivery{n.delivery, n.queries}, n.view, n.pool, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	testkit.NoError(c.t, err)
	n.serve(l)
}

// listen gives the node's peer port another address.
func (c *threeNodes) listen(n *testNode) net.Listener {
	c.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoError(c.t, err)
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	n.addr = l.Addr().String()
	return l
}

func (n *testNode) serve(l net.Listener) {
	n.server = grpc.NewServer(ServerOptions(n.router.cfg.Limits)...)
	health := api.NewHealth(func() error { return nil })
	health.Ready()
	n.service = serveRouter(n.router, n.server, health)
	go func() { _ = n.server.Serve(l) }()
}

// move restarts the node's peer port at another address.
func (c *threeNodes) move(at int) {
	c.t.Helper()
	n := c.nodes[at]
	n.stopServing()
	n.halt = sync.Once{}
	n.serve(c.listen(n))
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.tell()
}

// settled waits until each partition's leader serves, and all routers know it.
func (c *threeNodes) settled() {
	c.t.Helper()
	for i := range testPartitions {
		p := repository.PartitionID(i)
		at, term, _ := c.w.Leader(raftGroup(p))
		if at < 0 {
			continue
		}
		// Compare the term: a node that is elected again still leads in the old one for a moment.
		await(c.t, "leader", func() bool { leading, _ := c.nodes[at].relay.Partition(p).Leading(); return leading == term })
		for _, n := range c.nodes {
			if n.gone {
				continue
			}
			await(c.t, "routers to know the leader", func() bool {
				to := n.router.table.Load().targets[p]
				return to.hasLeader && to.node == nodeName(at)
			})
		}
	}
}

// crash cuts a node's peer port off. Its partitions need other leaders.
func (c *threeNodes) crash(at int) {
	n := c.nodes[at]
	c.w.mu.Lock()
	n.gone = true
	c.w.tell()
	c.w.mu.Unlock()
	n.stopServing()
}

func (n *testNode) stopServing() {
	n.halt.Do(func() {
		n.server.Stop()
		n.service.Wait()
	})
}

func (c *threeNodes) close() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for i := range testPartitions {
		c.w.hold(repository.PartitionID(i), false)
	}
	for _, n := range c.nodes {
		links := n.links()
		if err := n.router.Stop(ctx); err != nil {
			c.t.Error(err)
		}
		for _, l := range links {
			l.empty(c.t)
		}
	}
	for _, n := range c.nodes {
		n.pool.Close()
		n.stopServing()
		if err := n.delivery.Stop(ctx); err != nil {
			c.t.Error(err)
		}
	}
	for _, n := range c.nodes {
		if err := n.relay.Stop(ctx); err != nil {
			c.t.Error(err)
		}
	}
	c.w.Stop()
}

// AwaitGroup implements delivery.GroupSource.
func (g *groupRegistry) AwaitGroup(ctx context.Context, name string) (repository.GroupConfig, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c, ok := g.byName[name]; ok {
		return c, nil
	}
	c := repository.DefaultGroupConfig(name)
	c.ID = repository.GroupID(len(g.byName) + 1)
	for i := range testPartitions {
		if err := g.w.command(ctx, repository.PartitionID(i), func(b *repository.EntryBuilder) { b.AddSetGroup(&c) }); err != nil {
			return c, err
		}
	}
	g.byName[name] = c
	return c, nil
}

// Group implements delivery.GroupSource.
func (g *groupRegistry) Group(name string) (repository.GroupConfig, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c, ok := g.byName[name]
	return c, ok
}

// Missing implements delivery.GroupSource.
func (g *groupRegistry) Missing(name string) *refuse.Refusal {
	if _, ok := g.Group(name); ok {
		return nil
	}
	return &refuse.Refusal{Code: refuse.CodeNotFound, Field: "group", Message: "there is no such group"}
}

// command applies a command on a partition's current leader.
func (w *replication) command(ctx context.Context, p repository.PartitionID, add func(*repository.EntryBuilder)) error {
	return w.onLeader(ctx, p, func(x *actors.Partition, done func(*repository.Results, error)) { x.Command(add, done) })
}

func (w *replication) onLeader(ctx context.Context, p repository.PartitionID, queue func(*actors.Partition, func(*repository.Results, error))) error {
	for {
		err := fakeraft.ErrDropped
		if at, _, ok := w.Leader(raftGroup(p)); ok {
			done := make(chan error, 1)
			queue(w.nodes[at].relay.Partition(p), func(_ *repository.Results, err error) { done <- err })
			err = <-done
		}
		if err == nil {
			return nil
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// await waits until cond holds.
func await(t testing.TB, what string, cond func() bool) {
	t.Helper()
	testkit.Until(t, patience, 200*time.Microsecond, what, cond)
}

// repoIn returns the nth repository name that belongs to a partition.
func (c *threeNodes) repoIn(p, nth int) string {
	for i := 0; ; i++ {
		repo := fmt.Sprintf("repo-%d", i)
		if int(c.nodes[0].relay.PartitionOf([]byte(repo))) == p {
			if nth == 0 {
				return repo
			}
			nth--
		}
	}
}

// recordingSink keeps the answers of one stream.
type recordingSink struct {
	t   testing.TB
	mu  sync.Mutex
	got map[uint64]publishAnswer
}

type publishAnswer struct {
	seq       repository.Seq
	duplicate bool
	repo, id  string
	refusal   *refuse.Refusal
}

func (a publishAnswer) code() string {
	if a.refusal == nil {
		return "OK"
	}
	return a.refusal.Code
}

func newSink(t testing.TB) *recordingSink {
	return &recordingSink{t: t, got: map[uint64]publishAnswer{}}
}

// Results implements actors.Sink.
func (s *recordingSink) Results(rs []actors.PublishResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range rs {
		r := &rs[i]
		if _, twice := s.got[r.Index]; twice {
			s.t.Errorf("packet %d answered twice", r.Index)
		}
		s.got[r.Index] = publishAnswer{r.Seq, r.Duplicate, string(r.Repo), string(r.ID), r.Refusal}
	}
}

func (s *recordingSink) await(index uint64) publishAnswer {
	s.t.Helper()
	var a publishAnswer
	await(s.t, fmt.Sprintf("answer to packet %d", index), func() (ok bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		a, ok = s.got[index]
		return ok
	})
	return a
}

// offer offers packets to a node as one frame. released reports whether the frame was released.
func (n *testNode) offer(s *recordingSink, first uint64, fields ...wire.PacketFields) (released func() bool) {
	var mu sync.Mutex
	times := 0
	f := &actors.Frame{First: first, Release: func() {
		mu.Lock()
		defer mu.Unlock()
		times++
	}}
	for i := range fields {
		var p wire.Packet
		_ = p.Parse(wire.AppendPacket(nil, &fields[i])) // Validate reports the same error
		f.Packets = append(f.Packets, p)
	}
	n.router.Offer(f, s)
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		if times > 1 {
			s.t.Errorf("frame released %d times", times)
		}
		return times == 1
	}
}

// publish offers packets to a node and waits for the answers, in order.
func (n *testNode) publish(t testing.TB, fields ...wire.PacketFields) []publishAnswer {
	t.Helper()
	s := newSink(t)
	released := n.offer(s, 100, fields...)
	out := make([]publishAnswer, len(fields))
	for i := range fields {
		out[i] = s.await(100 + uint64(i))
	}
	await(t, "release of the frame", released)
	return out
}
