package member

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/peers"
	"github.com/waystation/waystation/storage"
)

// DiskFull is the headroom of a node that can no longer acknowledge writes. Such a node should not
// lead.
const DiskFull = math.MinInt64

// Config configures a Member.
type Config struct {
	Settings *config.Config
	Identity identity.Identity
	Log      *storage.Log
	// Listener is the peer port. The member closes it.
	Listener net.Listener
	// Addresses are the addresses that this node advertises, including its peer address.
	Addresses meta.Addresses
	// TLS secures both directions between nodes. Nil disables TLS.
	TLS *tls.Config
	// ServerOptions configure the gRPC server on the peer port.
	ServerOptions []grpc.ServerOption
	// Near returns the gossip addresses of the other nodes on this machine; nil disables local
	// discovery. FreeGossip lets gossip fall back to a free port if its configured port is taken.
	Near       func(context.Context) []string
	FreeGossip bool
	// Dial connects to other nodes, and Gossip overrides the advertised gossip address. The load
	// test sets them for its simulated network; normally both are zero.
	Dial   peers.Dial
	Gossip netip.AddrPort
	// Packets opens the gossip port. Nil means real sockets.
	Packets gossip.Listen
	// Format is the storage format; zero means this build's. Wall returns the time in Unix
	// nanoseconds; nil means the system clock.
	Format uint32
	Wall   func() int64
	// View returns this node's view of meta, also before Attach. Nil means an empty view.
	View func() *meta.View
	// Headroom returns the bytes that can be written before the disk reserve is reached. It is
	// negative inside the reserve, and DiskFull if nothing can be written. Nil means unlimited.
	Headroom func() int64
	// Fatal is called with the reason why the node must stop.
	Fatal func(error)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Parts are the components that the Member receives through Attach and Run.
type Parts struct {
	Engine *cluster.Engine
	Meta   *meta.Store
	Calls  *meta.Calls
	Work
}

// Work holds the callbacks into the rest of the node that Run needs.
type Work struct {
	// Machine returns the state machine of a partition's group.
	Machine func(storage.GroupID) cluster.StateMachine
	// Spread applies a consumer group change or a producer fence to the partitions that this node
	// leads, and returns those partitions.
	Spread func(context.Context, *peerv1.SpreadRequest) ([]uint32, error)
	// Workers lists the workers that this node knows.
	Workers func(*peerv1.WorkersRequest) *peerv1.WorkersResponse
	// Resign reports whether this node should give up all leaderships, for example because it is
	// draining or its clock is skewed.
	Resign func() bool
	// Trouble describes a problem of this node while it is serving, or returns "".
	Trouble func() string
	// Events returns the latest events that this node has recorded. It may be nil.
	Events func() []*waystationv1.Event
	// SetAside saves the entries that a local replica has but its group has lost; see
	// cluster.Engine.Missing. It is called before the replica is deleted, and retried until it
	// succeeds.
	SetAside func(storage.GroupID) error
	// DiskFree returns the free disk space in bytes.
	DiskFree func() int64
	// Services registers the other gRPC services of the peer port, besides Peer.
	Services func(*grpc.Server)
}

// Member manages this node's membership in a cluster.
type Member struct {
	cfg             Config
	log             *slog.Logger
	transport       *transport.Transport
	gossip          *gossip.Gossip
	pool            *peers.Pool
	listeners       *sharedListener
	server          *grpc.Server
	bootstrapServer *grpc.Server // serves the peer port during --bootstrap-expect

	bootstrap atomic.Pointer[bootstrapState]

	membership     atomic.Pointer[Belonging]
	seeds          atomic.Pointer[[]string] // the --join addresses
	startRecorded  atomic.Bool              // meta has recorded this start
	admitted       atomic.Bool              // admitReplicas has finished
	metaLeaderSeen atomic.Bool              // the local meta replica has seen a leader since this start
	parts          atomic.Pointer[Parts]
	state          atomic.Uint32 // gossip.State
	leaders        leaderTable
	movers         moverTable
	commits        commitHistory
	startedAt      time.Time
	gate           cluster.Gate
	peerAcks       peerAcks
	nextMetaVoter  atomic.Uint32 // round-robin counter of anyMetaVoter

	ctx           context.Context // cancelled by Stop
	cancel        context.CancelFunc
	tasks         sync.WaitGroup
	mapChanged    chan struct{} // wakes reconcileLoop
	leaderChanged chan struct{} // wakes leaderTableLoop
	// resigning wakes moverLoop to hand over the leaderships at once.
	resigning chan struct{}
	stopOnce  sync.Once

	// Only reconcileLoop uses these. metaQueriedAt is when it last asked other nodes for this
	// node's meta replica. staleReplicasDeleted is true once no replica that was replaced before
	// this start is left.
	metaQueriedAt        time.Time
	staleReplicasDeleted bool

	baseName    string // the name before useNextDefaultName; only Belong uses it and renameCount
	renameCount int
}

// Open starts gossip and accepts connections on the peer port.
func Open(cfg Config) (*Member, error) {
	m := &Member{
		cfg: cfg, log: cfg.Logger, startedAt: time.Now(), pool: peers.NewPoolOver(cfg.TLS, cfg.Dial),
		mapChanged: make(chan struct{}, 1), leaderChanged: make(chan struct{}, 1), resigning: make(chan struct{}, 1),
	}
	if m.cfg.Format == 0 {
		m.cfg.Format = storageFormat
	}
	if m.cfg.Wall == nil {
		m.cfg.Wall = func() int64 { return time.Now().UnixNano() }
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	b, found, err := loadMembership(cfg.Log)
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	if found {
		m.membership.Store(&b)
		if !cfg.Settings.Given("name") {
			cfg.Settings.Name = b.Node
		}
	}
	if err := m.createTransport(b.Cluster); err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	if err := m.startGossip(); err != nil {
		m.Stop(context.Background())
		return nil, err
	}
	// Start the transport last: it calls back a connecting node at the address that gossip knows.
	m.transport.Start()
	return m, nil
}

// createTransport creates the raft transport, which Open starts. It carries no messages until
// Attach.
func (m *Member) createTransport(id meta.ClusterID) (err error) {
	c := transport.DefaultConfig()
	c.Self, c.Boot, c.Life, c.Name = m.cfg.Identity.Node, m.cfg.Identity.Boot, m.cfg.Identity.Life, m.cfg.Settings.Name
	c.Cluster, c.Feature, c.Format, c.Wall = id, featureLevel, m.cfg.Format, m.cfg.Wall
	c.Listener, c.TLS, c.Dial = m.cfg.Listener, m.cfg.TLS, m.cfg.Dial
	c.Resolve, c.Address, c.Admit = m.nodeOfReplica, m.transportAddress, m.admitPeer
	c.Receive, c.ReceiveSnapshot, c.Unreachable = m.gate.Receive, m.gate.ReceiveSnapshot, m.gate.Unreachable
	c.Gone = m.onPeerExit
	c.Acked, c.Met = m.ackedForHello, m.onHello
	c.Together, c.Headroom = m.gate.Together, m.cfg.Headroom
	c.Logger, c.Registerer = m.log, m.cfg.Registerer
	if m.transport, err = transport.New(c); err != nil {
		return err
	}
	m.listeners = newSharedListener(m.transport.GRPCListener())
	m.tasks.Go(func() { m.listeners.acceptLoop(m.ctx.Done()) })
	return nil
}

var errStarting = errors.New("the node is starting")

// featureLevel is the lowest level that this build supports. Nodes use it until they know their
// cluster's level. storageFormat is this build's storage format.
const (
	featureLevel  = meta.FeatureFirst
	storageFormat = storage.StateFormat
)

// newServer creates a gRPC server for the peer port.
func (m *Member) newServer() *grpc.Server {
	return grpc.NewServer(slices.Concat(m.cfg.ServerOptions, peers.ForNode(m.cfg.Identity.Node.String()), []grpc.ServerOption{grpc.Creds(passthroughCredentials{})})...)
}

// serveBootstrap serves the peer port before the cluster exists; see bootstrap.go.
func (m *Member) serveBootstrap() {
	m.bootstrapServer = m.newServer()
	peerv1.RegisterPeerServer(m.bootstrapServer, &peerService{m: m})
	l := m.listeners.newServerListener()
	m.tasks.Go(func() { _ = m.bootstrapServer.Serve(l) }) // ends with serve or Stop
}

// serve starts the full gRPC server on the peer port. Earlier connections wait until then.
func (m *Member) serve(p *Parts) {
	if m.bootstrapServer != nil {
		m.bootstrapServer.Stop()
	}
	m.server = m.newServer()
	peerv1.RegisterPeerServer(m.server, &peerService{m: m})
	p.Services(m.server)
	l := m.listeners.newServerListener()
	m.tasks.Go(func() {
		if err := m.server.Serve(l); err != nil && m.ctx.Err() == nil {
			m.cfg.Fatal(fmt.Errorf("serve peers: %w", err))
		}
	})
}

func (m *Member) startGossip() error {
	s := m.cfg.Settings
	c := gossip.DefaultConfig()
	c.Cluster, c.KeyFile = s.ClusterName, s.GossipKeyFile
	if err := checkKeyFile(s); err != nil {
		return err
	}
	bind, err := resolveAddrPort(s.Gossip)
	if err != nil {
		return s.Wrong("gossip", s.Gossip, err)
	}
	c.Bind = bind
	if !bind.Addr().IsLoopback() {
		c.Profile = gossip.LAN
	}
	if s.Advertise != "" {
		a := advertiser{s.Advertise, c.Resolver, m.log}
		at, known, err := a.initialAddress(m.ctx, bind.Addr())
		if err != nil {
			return s.Wrong("advertise", s.Advertise, err)
		}
		if !known {
			m.tasks.Go(func() { a.retryLookup(m.ctx, at) })
		}
		c.Advertise = netip.AddrPortFrom(at, 0)
	}
	c.Dial, c.Listen = m.cfg.Dial, m.cfg.Packets
	if m.cfg.Gossip.IsValid() {
		c.Advertise = m.cfg.Gossip
	}
	c.Meta = m.gossipMeta()
	c.OnConflict = m.onGossipConflict
	c.Logger, c.Registerer = m.log, m.cfg.Registerer
	m.gossip, err = gossip.Start(c)
	if err != nil && m.cfg.FreeGossip && bind.Port() != 0 {
		// A node that started at the same time may have taken the port since it was checked.
		c.Bind = netip.AddrPortFrom(bind.Addr(), 0)
		m.gossip, err = gossip.Start(c)
	}
	if err != nil {
		return fmt.Errorf("--gossip %s: %w", s.Gossip, err)
	}
	m.cfg.Addresses.Gossip = m.gossip.Address().String()
	return nil
}

// checkKeyFile loads the key file before gossip starts, so that an error names --gossip-key-file
// and not --gossip.
func checkKeyFile(s *config.Config) error {
	if s.GossipKeyFile == "" {
		return nil
	}
	_, err := config.ReadFile(s.GossipKeyFile)
	if err == nil {
		if _, err = gossip.LoadKeys(s.GossipKeyFile); err != nil {
			err = fmt.Errorf("%w: want a line such as `head -c 32 /dev/urandom | base64` writes", err)
		}
	}
	if err != nil {
		return s.Wrong("gossip-key-file", s.GossipKeyFile, err)
	}
	return nil
}

// resolveAddrPort resolves host:port, because gossip must listen on an IP address.
func resolveAddrPort(addr string) (netip.AddrPort, error) {
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	at := tcp.AddrPort()
	if !at.Addr().IsValid() {
		at = netip.AddrPortFrom(netip.IPv4Unspecified(), at.Port())
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), nil
}

// gossipMeta returns this node's gossip record.
func (m *Member) gossipMeta() gossip.Meta {
	s := m.cfg.Settings
	g := gossip.Meta{
		Node: m.cfg.Identity.Node, Boot: m.cfg.Identity.Boot, State: gossip.State(m.state.Load()), Level: featureLevel,
		Name: s.Name, Zone: s.Zone, Version: config.Version(),
		GRPC: m.cfg.Addresses.GRPC, HTTP: m.cfg.Addresses.HTTP, Peer: m.cfg.Addresses.Peer,
	}
	if b := m.membership.Load(); b != nil {
		g.Cluster = b.Cluster
	} else if s.BootstrapExpect > 1 {
		g.Expect = uint16(s.BootstrapExpect)
	}
	return g
}

// SetState announces this node's state through gossip.
func (m *Member) SetState(s gossip.State) {
	m.state.Store(uint32(s))
	if err := m.gossip.UpdateMeta(m.gossipMeta()); err != nil {
		m.log.Warn("the others may not know this node's state", "state", s, "err", err)
	}
}

// Transport returns the transport for raft messages.
func (m *Member) Transport() cluster.Transport { return m.transport }

// Headroom returns the disk headroom that another node last reported. ok is false if there is no
// recent report.
func (m *Member) Headroom(n identity.NodeID) (bytes int64, ok bool) { return m.transport.Headroom(n) }

// NameOf returns a node's name from meta or gossip, or "". It takes no lock, so the logger may call
// it.
func (m *Member) NameOf(id identity.NodeID) string {
	if n, ok := m.view().Node(id); ok {
		return n.Name
	}
	for _, x := range m.gossip.Members() {
		if x.Node == id {
			return x.Name
		}
	}
	return ""
}

// Pool returns the connections to the other nodes' peer ports.
func (m *Member) Pool() *peers.Pool { return m.pool }

// Belonging returns this node's cluster membership, or nil if it has none yet.
func (m *Member) Belonging() *Belonging { return m.membership.Load() }

// Addresses returns the addresses that this node advertises.
func (m *Member) Addresses() meta.Addresses { return m.cfg.Addresses }

// GossipPort returns the port on which gossip listens.
func (m *Member) GossipPort() int { return m.gossip.Port() }

// Stop leaves gossip and stops everything that Open and Run started. The engine may keep running,
// but its messages are dropped. A second call does nothing.
func (m *Member) Stop(ctx context.Context) {
	m.stopOnce.Do(func() {
		if m.gossip != nil {
			if err := m.gossip.Leave(ctx, time.Second); err != nil {
				m.log.Debug("left gossip without a word", "err", err)
			}
		}
		m.cancel()
		m.pool.Close()
		for _, s := range []*grpc.Server{m.bootstrapServer, m.server} {
			if s != nil {
				s.Stop()
			}
		}
		if m.gossip != nil {
			if err := m.gossip.Stop(); err != nil {
				m.log.Warn("stop gossip", "err", err)
			}
		}
		if err := m.transport.Stop(ctx); err != nil {
			m.log.Warn("stop transport", "err", err)
		}
		m.tasks.Wait()
	})
}

// nodeOfReplica returns the node that hosts a replica.
func (m *Member) nodeOfReplica(g storage.GroupID, r storage.ReplicaID) (identity.NodeID, bool) {
	p := m.parts.Load()
	if p == nil {
		return identity.NodeID{}, false
	}
	return p.Meta.View().NodeOf(g, r)
}

// onPeerExit is called when the process of node n has exited. It triggers elections in the groups
// that n led.
func (m *Member) onPeerExit(n identity.NodeID) {
	m.gate.Gone(func(g storage.GroupID, r storage.ReplicaID) bool {
		at, ok := m.nodeOfReplica(g, r)
		return ok && at == n
	})
}

// transportAddress returns a node's peer address. It prefers gossip, which learns of a change
// first, and falls back to meta's durable record. An untrusted address is safe here, because the
// transport's hello verifies the node's identity.
func (m *Member) transportAddress(n identity.NodeID) (string, bool) {
	if m.gossip != nil {
		for _, x := range m.gossip.Members() {
			if x.Node == n && x.Peer != "" {
				return x.Peer, true
			}
		}
	}
	if p := m.parts.Load(); p != nil {
		if x, ok := p.Meta.View().Node(n); ok && x.Addresses.Peer != "" {
			return x.Addresses.Peer, true
		}
	}
	return "", false
}

// rpcAddress returns a node's peer address for gRPC calls, where only the certificate identifies
// the other side. So with TLS it ignores a gossip address whose host differs from meta's record.
func (m *Member) rpcAddress(n identity.NodeID) (string, bool) {
	addr, ok := m.transportAddress(n)
	if host := m.hostOf(n); ok && m.cfg.TLS != nil && host != "" && withoutPort(addr) != host {
		x, _ := m.parts.Load().Meta.View().Node(n)
		return x.Addresses.Peer, true
	}
	return addr, ok
}

// admitPeer refuses a connection from a node that has another storage format, was removed, or has a
// certificate for the wrong host. It accepts unknown nodes, because this node's view may be
// outdated.
func (m *Member) admitPeer(h transport.Hello) error {
	if h.Format != m.cfg.Format {
		return fmt.Errorf("%w: its storage format is %d, this node's %d: update the older one", transport.ErrIncompatible, h.Format, m.cfg.Format)
	}
	p := m.parts.Load()
	if p == nil {
		return nil
	}
	if n, ok := p.Meta.View().Node(h.Node); ok && n.State == meta.NodeRemoved {
		return fmt.Errorf("%w: node %s (%s): start it on an empty --data-dir to join anew", transport.ErrRemoved, n.Name, h.Node)
	}
	return m.verifyNode(peerCertificate(h.TLS), h.Node)
}
