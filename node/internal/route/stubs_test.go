package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// stubCluster is the router of node a, connected in memory to the peer services of b and c. The relays and deliveries of
// all three are stubs. At first, node i leads partition i.
type stubCluster struct {
	t       *testing.T
	r       *Router
	metrics *prometheus.Registry
	a, b, c *stubNode
	repos   [3]string // one of each partition
	wires   breakableConns

	mu      sync.Mutex
	leaders []string // by id; empty: none
	splits  int
	others  []Node
	lost    bool
}

// withStubs runs a test in a synctest bubble.
func withStubs(t *testing.T, test func(*testing.T, *stubCluster)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		cfg := DefaultConfig()
		c := &stubCluster{t: t, a: &stubNode{}, b: &stubNode{}, c: &stubNode{}, leaders: []string{"a", "b", "c"}, metrics: prometheus.NewRegistry()}
		c.others = []Node{{ID: "b", PeerAddr: "b:1", GRPCAddr: "b:2"}, {ID: "c", PeerAddr: "c:1", GRPCAddr: "c:2"}}
		ports := map[string]*bufconn.Listener{"b:1": c.b.serve(t, cfg, "b"), "c:1": c.c.serve(t, cfg, "c")}
		pool := peers.NewPool(nil, func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := ports[addr].DialContext(ctx)
			if err == nil {
				c.wires.mu.Lock()
				defer c.wires.mu.Unlock()
				c.wires.open = append(c.wires.open, conn)
			}
			return conn, err
		})
		defer pool.Close()
		var err error
		if c.r, err = New(cfg, c.a, c.a, c, pool, slog.New(slog.DiscardHandler), c.metrics); err != nil {
			t.Fatal(err)
		}
		defer c.r.Stop(context.Background())
		for i := 0; slices.Contains(c.repos[:], ""); i++ {
			c.repos[c.r.table.Load().partitionOf(0, fmt.Append(nil, "r", i))] = fmt.Sprint("r", i)
		}
		synctest.Wait()
		test(t, c)
		synctest.Wait()
		testkit.Equal(t, "sessions that still follow the table", len(c.r.tableWatchers), 0)
	})
}

// elapse advances the bubble's clock.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// recorder collects what other goroutines of a bubble report.
type recorder[T any] struct {
	mu   sync.Mutex
	list []T
}

func (r *recorder[T]) add(v ...T) { r.addAll(v) }

func (r *recorder[T]) addAll(v []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, v...)
}

// take waits until the bubble is idle, and returns what was added since the last call.
func (r *recorder[T]) take() (list []T) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	list, r.list = r.list, nil
	return list
}

func (r *recorder[T]) expect(t *testing.T, what string, want ...T) {
	t.Helper()
	testkit.Equal(t, what, r.take(), want)
}

func (r *recorder[T]) one(t *testing.T) T {
	t.Helper()
	list := r.take()
	if len(list) != 1 {
		t.Fatalf("got %+v, want exactly one", list)
	}
	return list[0]
}

func (c *stubCluster) change(f func()) {
	c.mu.Lock()
	f()
	c.mu.Unlock()
	c.r.rebuildTable()
	synctest.Wait()
}

func (c *stubCluster) lead(p0, p1, p2 string) { c.change(func() { c.leaders = []string{p0, p1, p2} }) }

func (c *stubCluster) Layout() partition.Layout {
	c.mu.Lock()
	defer c.mu.Unlock()
	return partition.Layout{Initial: 3, Splits: c.splits}
}

func (c *stubCluster) Leader(p repository.PartitionID) (Leader, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Leader{Node: c.leaders[p], Local: c.leaders[p] == "a", Term: 1}, c.leaders[p] != ""
}

func (c *stubCluster) OnlyCopyDamaged(repository.PartitionID) bool { return c.lost }
func (c *stubCluster) Self() Node                                  { return Node{ID: "a", GRPCAddr: "a:2"} }
func (c *stubCluster) Nodes() []Node                               { return c.others }
func (c *stubCluster) Changed() <-chan struct{}                    { return nil }

// stubNode records the arguments of calls, and answers with the replies that a test has queued.
type stubNode struct {
	api.Queries // supplies the methods that no test calls

	calls    recorder[any]
	replies  recorder[any]
	sessions recorder[*stubSession]
	offered  recorder[func(actors.PublishResult)] // each answers one packet
	again    atomic.Int32                         // the count that new sessions report as redelivered
	failOpen atomic.Bool                          // the next Open fails
	received atomic.Pointer[any]                  // the last message from another node
}

// lastRequest is a stats.Handler. It stores the last message that a server has read.
type lastRequest struct{ into *atomic.Pointer[any] }

func (h lastRequest) HandleRPC(_ context.Context, s stats.RPCStats) {
	if in, ok := s.(*stats.InPayload); ok {
		h.into.Store(new(in.Payload))
	}
}

func (lastRequest) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (lastRequest) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (lastRequest) HandleConn(context.Context, stats.ConnStats)                       {}

func (n *stubNode) serve(t *testing.T, cfg Config, id string) *bufconn.Listener {
	options := append(ServerOptions(cfg.Limits), grpc.StatsHandler(lastRequest{&n.received}))
	l, server := bufconn.Listen(1<<16), grpc.NewServer(append(options, peers.ForNode(id)...)...)
	health := api.NewHealth(func() error { return nil })
	health.Ready()
	service := serveRouter((&Router{cfg: cfg, relay: n, delivery: n, buffers: codec.NewPool()}), server, health)
	go server.Serve(l)
	t.Cleanup(service.Wait)
	t.Cleanup(server.Stop)
	return l
}

func reply[T any](n *stubNode, args ...any) (v T, err error) {
	n.calls.add(args...)
	n.replies.mu.Lock()
	defer n.replies.mu.Unlock()
	if len(n.replies.list) == 0 {
		return v, errors.New("unexpected call")
	}
	next := n.replies.list[0]
	n.replies.list = n.replies.list[1:]
	if err, ok := next.(error); ok {
		return v, err
	}
	return next.(T), nil
}

func (n *stubNode) Offer(f *actors.Frame, sink actors.Sink) {
	for i := range f.Packets {
		index := f.First + uint64(i)
		if f.Indexes != nil {
			index = f.Indexes[i]
		}
		n.offered.add(func(r actors.PublishResult) {
			r.Index = index
			sink.Results([]actors.PublishResult{r})
		})
	}
	if f.Release != nil {
		f.Release()
	}
}

func (n *stubNode) Parked(string) bool { return true }
func (n *stubNode) LogTimeMs() int64   { return 5000 }

func (n *stubNode) Unpark(_ context.Context, repo string) (bool, error) { return reply[bool](n, repo) }

func (n *stubNode) Spelling(repo string) (repository.Spelling, error) {
	return reply[repository.Spelling](n, repo)
}

func (n *stubNode) Pull(_ context.Context, cfg delivery.PullConfig) ([]delivery.Delivery, error) {
	return reply[[]delivery.Delivery](n, cfg)
}

func (n *stubNode) Settle(_ context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	return reply[[]delivery.SettleReply](n, group, list)
}

func (n *stubNode) Renew(_ context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	return reply[[]delivery.RenewReply](n, group, list)
}

func (n *stubNode) Inspect(_ context.Context, repo string, name query.PacketName, _ query.LookupOptions) (*query.PacketInfo, error) {
	return reply[*query.PacketInfo](n, repo, name)
}

func (n *stubNode) AwaitPacket(context.Context, string, repository.Seq, time.Duration) error {
	return nil
}

func (n *stubNode) ReadPackets(_ context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error) {
	list, err := reply[[]query.StoredPacket](n, repo, from, limit)
	return list, 99, err
}

func (n *stubNode) RepositoryIn(_ context.Context, repo, _ string) (*waystationv1.GetRepositoryResponse, error) {
	return reply[*waystationv1.GetRepositoryResponse](n, repo)
}

type deadPage struct {
	dead []*waystationv1.DeadLetter
	next string
}

func (n *stubNode) DeadLetters(_ context.Context, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error) {
	page, err := reply[deadPage](n, q)
	return page.dead, page.next, err
}

func (n *stubNode) RedriveOrDiscard(_ context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error) {
	return reply[query.DeadLetterProgress](n, o)
}

func (n *stubNode) Result(_ context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	r, err := reply[*waystationv1.PacketResult](n, q)
	if err == nil && r.State == query.ResultPending {
		time.Sleep(time.Duration(q.WaitMs) * time.Millisecond)
	}
	return r, err
}

func (n *stubNode) ReadOutput(_ context.Context, q query.OutputQuery) (*waystationv1.ReadOutputResponse, error) {
	return reply[*waystationv1.ReadOutputResponse](n, q)
}

func (n *stubNode) WriteOutput(_ context.Context, w query.OutputWrite) (*waystationv1.WriteOutputResponse, error) {
	return reply[*waystationv1.WriteOutputResponse](n, w)
}

func (n *stubNode) Open(_ context.Context, cfg delivery.SessionConfig) (api.Session, error) {
	if n.failOpen.Swap(false) {
		return nil, errors.New("no answer")
	}
	s := &stubSession{cfg: cfg, again: int(n.again.Load()), ready: make(chan struct{}, 1), done: make(chan struct{})}
	n.sessions.add(s)
	return s, nil
}

// stubSession is a node's local session. It reports only what the test passes to say.
type stubSession struct {
	cfg         delivery.SessionConfig
	again       int
	ready, done chan struct{}
	err         error

	asks    recorder[uint32]
	calls   recorder[any]
	answers recorder[func(*refuse.Refusal)] // each answers one settlement or renewal
	// Each of these answers a whole call of Settle or Renew at once, its last element first.
	batchAnswers recorder[func()]

	mu       sync.Mutex
	queue    []delivery.Delivery
	returned int
	has      bool
}

// answer delivers packets, returns credit, and reports whether more packets are ready.
func (s *stubSession) answer(returned int, ready bool, list ...delivery.Delivery) {
	s.mu.Lock()
	s.queue, s.returned, s.has = append(s.queue, list...), s.returned+returned, ready
	s.mu.Unlock()
	cadence.Wake(s.ready)
	if s.cfg.Notify != nil {
		s.cfg.Notify()
	}
	synctest.Wait()
}

func (s *stubSession) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(limit, len(s.queue))
	dst, s.queue = append(dst, s.queue[:n]...), s.queue[n:]
	return dst
}

func (s *stubSession) TakeDemandStatus() (returned int, ready bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	returned, ready, s.returned, s.has = s.returned, s.has, 0, false
	return returned, ready
}

func (s *stubSession) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	s.batchAnswers.add(func() {
		var out []delivery.SettleReply
		for i, x := range slices.Backward(list) {
			out = append(out, delivery.SettleReply{Index: i, Repo: x.Repo, Seq: x.Seq, Dead: x.Outcome == delivery.OutcomeDead})
		}
		done(out)
	})
	for i, x := range list {
		s.calls.add(x)
		s.answers.add(func(why *refuse.Refusal) {
			done([]delivery.SettleReply{{Index: i, Repo: x.Repo, Seq: x.Seq, Refusal: why}})
		})
	}
}

func (s *stubSession) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	s.batchAnswers.add(func() {
		var out []delivery.RenewReply
		for i, x := range slices.Backward(list) {
			out = append(out, delivery.RenewReply{Index: i, Repo: x.Repo, Token: x.Token, ExpiresMs: 1000 + int64(x.Token)})
		}
		done(out)
	})
	for i, x := range list {
		s.calls.add(x)
		s.answers.add(func(why *refuse.Refusal) {
			done([]delivery.RenewReply{{Index: i, Repo: x.Repo, Token: x.Token, ExpiresMs: 77, Refusal: why}})
		})
	}
}

func (s *stubSession) End(why *refuse.Refusal) {
	s.err = why
	close(s.done)
}

func (s *stubSession) Ready() <-chan struct{}                 { return s.ready }
func (s *stubSession) Done() <-chan struct{}                  { return s.done }
func (s *stubSession) Err() error                             { return s.err }
func (s *stubSession) Held() int                              { return 0 }
func (s *stubSession) Pending() bool                          { return false }
func (s *stubSession) PullWait(d time.Duration) time.Duration { return d }

func (s *stubSession) Limited() bool                   { return false }
func (s *stubSession) GroupLeaseMs() uint32            { return 30_000 }
func (s *stubSession) GroupMaxAttempts() uint32        { return 5 }
func (s *stubSession) Sticky() bool                    { return false }
func (s *stubSession) Redelivered() int                { return s.again }
func (s *stubSession) Ask(n uint32)                    { s.asks.add(n) }
func (s *stubSession) SetCredit(uint32)                { s.calls.add("heartbeat") }
func (s *stubSession) Return(list []delivery.LeaseRef) { s.calls.add(list) }
func (s *stubSession) Drain()                          { s.calls.add("drain") }
func (s *stubSession) Release()                        { s.calls.add("release") }
func (s *stubSession) Close()                          { s.calls.add("close") }

// filled returns a T in which every exported field has a value of its own, so that a conversion cannot drop or swap any.
func filled[T any]() (v T) {
	fillValue(reflect.ValueOf(&v).Elem(), new(int))
	return v
}

// filledSettlement returns a settlement with all fields set except Next. That field holds protobuf messages, whose internal caches would
// break reflect.DeepEqual. TestNextStep in package server covers it.
func filledSettlement() delivery.Settlement {
	s := filled[delivery.Settlement]()
	s.Next = nil
	return s
}

func fillValue(v reflect.Value, n *int) {
	*n++
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillValue(v.Field(i), n)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillValue(v.Elem(), n)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			fillValue(v.Index(i), n)
		}
	case reflect.String:
		v.SetString(fmt.Sprint("s", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Func, reflect.Map:
	default:
		v.Set(reflect.ValueOf(*n).Convert(v.Type()))
	}
}

func packetOf(repo string) []byte { return wire.AppendPacket(nil, &wire.PacketFields{RepoID: repo}) }

func refusalWith(code string) *refuse.Refusal {
	return &refuse.Refusal{Code: code, Field: "f", Message: "m", RetryAfter: 70 * time.Millisecond}
}

// serveRouter registers a router's calls, and no other calls of the peer service.
func serveRouter(r *Router, s *grpc.Server, health *api.Health) *Service {
	service := r.Register(s, nil, health)
	peers.Register(s, struct {
		*Service
		peers.Unimplemented
	}{Service: service})
	return service
}

func asDeliverStream(s grpc.ServerStream) peerv1.Peer_DeliverServer {
	return &grpc.GenericServerStream[peerv1.DeliverRequest, peerv1.DeliverResponse]{ServerStream: s}
}

// The `reads` type sends read requests through api.Calls, whose backend is either a router or a stub.
type reads struct{ *api.Calls }

func readsOf(relay api.Relay, d api.Delivery) reads {
	return reads{api.NewCalls(relay, d, nil, nil, wire.DefaultLimits())}
}

func readsThrough(r *Router) reads { return readsOf(r, r) }

func (r reads) stored(ctx context.Context, request proto.Message) ([]byte, error) {
	raw, err := r.ReadStored(ctx, request, 1)
	if err != nil {
		return nil, err
	}
	return raw.Bytes, nil
}

func (r reads) lookup(ctx context.Context, repo string, name query.PacketName) ([]byte, error) {
	return r.stored(ctx, &waystationv1.LookupPacketRequest{RepoId: repo, Sequence: uint64(name.Seq), PacketId: name.ID, OrSequence: name.OrSequence})
}

func (r reads) packets(ctx context.Context, repo string, from uint64, limit uint32) ([]byte, error) {
	return r.stored(ctx, &waystationv1.ReadPacketsRequest{RepoId: repo, From: from, Limit: limit})
}

func (r reads) repository(ctx context.Context, repo string) (*waystationv1.GetRepositoryResponse, error) {
	return r.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})
}
