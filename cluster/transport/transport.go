package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// ErrStopped is the error of operations that Stop interrupted.
var ErrStopped = errors.New("transport stopped")

// Transport connects this node to the other nodes of its cluster. It is safe for concurrent use.
type Transport struct {
	cfg          Config
	metrics      *metrics
	createdAt    time.Time
	cluster      atomic.Pointer[meta.ClusterID]
	routes       learnedRoutes
	incarnations incarnationTable
	grpc         *grpcListener
	snapshotRate rateLimiter
	snapshotTurn chan struct{} // capacity 1: one snapshot is received at a time
	logThrottle  logThrottle

	peers atomic.Pointer[map[identity.NodeID]*peer] // copied on write, under mu

	ctx     context.Context // cancelled by Stop
	cancel  context.CancelFunc
	running sync.WaitGroup
	ended   chan struct{}

	mu        sync.Mutex
	started   bool
	stopped   bool
	conns     map[net.Conn]struct{} // open connections, for Stop to close
	inbound   map[inboundKey]*inboundConn
	pending   []net.Conn                   // accepted but not yet identified, oldest first
	forgotten map[identity.NodeID]struct{} // nodes passed to Forget, at most maxForgotten
}

// New creates a transport, which takes ownership of c.Listener. It neither accepts nor dials before
// Start.
func New(c Config) (*Transport, error) {
	if c.Wall == nil {
		c.Wall = func() int64 { return time.Now().UnixNano() }
	}
	if c.Headroom == nil {
		c.Headroom = func() int64 { return math.MaxInt64 }
	}
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("make transport: %w", err)
	}
	t := &Transport{
		cfg: c, createdAt: time.Now(), ended: make(chan struct{}), snapshotTurn: make(chan struct{}, 1),
		incarnations: incarnationTable{limit: c.MaxPeers, byNode: map[identity.NodeID]incarnation{}},
		grpc:         newGRPCListener(c.Listener.Addr(), c.GRPCBacklog),
		conns:        map[net.Conn]struct{}{}, inbound: map[inboundKey]*inboundConn{},
		forgotten: map[identity.NodeID]struct{}{},
	}
	t.snapshotRate.setRate(c.SnapshotBytesPerSecond)
	t.logThrottle.logger = c.Logger
	t.cluster.Store(&c.Cluster)
	t.peers.Store(&map[identity.NodeID]*peer{})
	t.ctx, t.cancel = context.WithCancel(context.Background())
	var err error
	if t.metrics, err = newMetrics(c.Registerer, t.connectedPeers, t.queuedBytes); err != nil {
		t.cancel()
		return nil, fmt.Errorf("make transport: %w", err)
	}
	return t, nil
}

// Start starts accepting and dialling connections. It does nothing if called again or after Stop.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started || t.stopped {
		return
	}
	t.started = true
	t.running.Go(t.acceptLoop)
	for _, p := range *t.peers.Load() {
		t.running.Go(p.loop)
	}
}

// Stop closes the listener and all connections except those that a gRPC server has accepted. It
// waits until all goroutines have ended or ctx is done. Snapshots in progress fail with ErrStopped.
// Stop may be called before Start, and more than once.
func (t *Transport) Stop(ctx context.Context) error {
	t.mu.Lock()
	if !t.stopped {
		t.stopped = true
		t.cancel()
		_ = t.cfg.Listener.Close() // no way to handle an error here
		for c := range t.conns {
			_ = c.Close()
		}
		go t.shutdown() // Stop waits for it below
	}
	t.mu.Unlock()
	if !cadence.Receive(ctx, t.ended) {
		return fmt.Errorf("stop transport: %w", ctx.Err())
	}
	return nil
}

func (t *Transport) shutdown() {
	defer close(t.ended)
	for _, p := range *t.peers.Load() {
		p.shutdown(ErrStopped) // stop the peers first, because a delegate's ReceiveSnapshot may be waiting for a queued snapshot
	}
	t.running.Wait()
	_ = t.grpc.Close() // never fails
	t.metrics.Unregister()
}

// SetCluster sets the cluster that this node has joined. A node never changes its cluster, so it
// fails if a different one is set.
func (t *Transport) SetCluster(id meta.ClusterID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch old := *t.cluster.Load(); {
	case old == id:
		return nil
	case !old.IsZero():
		return fmt.Errorf("set cluster %s: %w: this node is in %s", id, ErrAnotherCluster, old)
	}
	t.cluster.Store(&id)
	for _, p := range *t.peers.Load() {
		p.retryNow()
	}
	return nil
}

// GRPCListener returns a listener for the HTTP/2 connections that arrive on the transport's port.
// Their TLS handshake is complete, so the gRPC server needs no credentials. Up to
// Config.GRPCBacklog connections wait for Accept; further ones are closed.
func (t *Transport) GRPCListener() net.Listener { return t.grpc }

// Send queues messages of one group and takes ownership of them and of the data that they point to.
// It does not block. Messages that cannot be sent are dropped; raft resends them. Routine
// heartbeats and their responses wait for Flush, or for any other message to the same peer.
func (t *Transport) Send(g storage.RaftGroupID, messages []*pb.Message) {
	for _, m := range messages {
		t.send(g, m)
	}
}

// Flush sends the heartbeats and heartbeat responses that Send has held back. It does not block.
func (t *Transport) Flush() {
	for _, p := range *t.peers.Load() {
		p.outbox.flush()
	}
}

func (t *Transport) send(g storage.RaftGroupID, m *pb.Message) {
	it := queuedMessage{group: g, size: sizeMessage(m), m: m}
	p := t.peerOf(g, storage.ReplicaID(m.GetTo()))
	switch {
	case p == nil:
		t.drop(it, dropUnknown)
	case it.size > t.cfg.MessageBytes:
		t.logThrottle.loggerFor("large").Warn("raft message too large to be sent", "group", g, "type", m.GetType(), "bytes", it.size)
		t.drop(it, dropLarge)
	case !p.outbox.push(it):
		t.drop(it, dropFull)
	}
}

// Connect keeps a connection to a node even if there is nothing to send, so that the node's clock
// is measured.
func (t *Transport) Connect(n identity.NodeID) {
	t.mu.Lock()
	delete(t.forgotten, n)
	t.mu.Unlock()
	if p := t.peer(n); p != nil {
		p.retryNow()
	}
}

// Forget closes the connections to and from a node that has left the cluster, and drops its state.
// While a group's configuration still has a replica on that node, messages to it re-create the
// peer. Failures to reach it are then logged only at debug level, until Connect is called for it.
func (t *Transport) Forget(n identity.NodeID) {
	t.mu.Lock()
	if len(t.forgotten) >= maxForgotten {
		clear(t.forgotten)
	}
	t.forgotten[n] = struct{}{}
	p := (*t.peers.Load())[n]
	if p != nil {
		peers := maps.Clone(*t.peers.Load())
		delete(peers, n)
		t.peers.Store(&peers)
		p.cancel()
	}
	t.mu.Unlock()
	t.closeInbound(n)
	t.incarnations.forget(n)
	t.routes.forget(n)
	if p != nil {
		p.shutdown(fmt.Errorf("%w: node %s was forgotten", ErrRefused, n))
	}
}

// maxForgotten limits Transport.forgotten.
const maxForgotten = 1 << 12

// peerOf returns the peer that hosts a replica, or nil.
func (t *Transport) peerOf(g storage.RaftGroupID, r storage.ReplicaID) *peer {
	n, ok := t.cfg.Resolve(g, r)
	if !ok {
		if n, ok = t.routes.find(g, r); !ok {
			return nil
		}
	}
	return t.peer(n)
}

// peer returns a node's peer, creating it if necessary. It returns nil for this node itself, after
// Stop, and at Config.MaxPeers.
func (t *Transport) peer(n identity.NodeID) *peer {
	if p := (*t.peers.Load())[n]; p != nil {
		return p
	}
	if n == t.cfg.Self || n.IsZero() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	old := *t.peers.Load()
	if p := old[n]; p != nil {
		return p
	}
	if t.stopped || len(old) >= t.cfg.MaxPeers {
		return nil
	}
	p := newPeer(t, n)
	_, p.forgotten = t.forgotten[n]
	peers := maps.Clone(old)
	peers[n] = p
	t.peers.Store(&peers)
	if t.started {
		t.running.Go(p.loop)
	}
	return p
}

// drop counts a dropped message. It reports a dropped append to raft, which would otherwise wait
// for the response.
func (t *Transport) drop(it queuedMessage, reason string) {
	t.metrics.dropped.WithLabelValues(reason).Inc()
	if isAppend(it.m) && t.cfg.Unreachable != nil {
		t.cfg.Unreachable(it.group, storage.ReplicaID(it.m.GetTo()))
	}
}

// track registers a connection for Stop to close. It returns false after Stop.
func (t *Transport) track(c net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return false
	}
	t.conns[c] = struct{}{}
	return true
}

func (t *Transport) untrack(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.conns, c)
}

// wrapIfStopped wraps err in ErrStopped if the transport has stopped, which is then the real cause.
func (t *Transport) wrapIfStopped(err error) error {
	if t.ctx.Err() != nil && err != nil && !errors.Is(err, ErrStopped) {
		return fmt.Errorf("%w: %w", ErrStopped, err)
	}
	return err
}

// now returns the monotonic time since New.
func (t *Transport) now() time.Duration { return time.Since(t.createdAt) }

// wallOffset returns the wall clock minus now, the current monotonic time.
func (t *Transport) wallOffset(now time.Duration) int64 { return t.cfg.Wall() - int64(now) }
