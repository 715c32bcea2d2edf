package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/node/internal/member/peers"
)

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

	membership       atomic.Pointer[Membership]
	seeds            atomic.Pointer[[]string] // the --join addresses
	startRecorded    atomic.Bool              // meta has recorded this start
	startupHoldEnded atomic.Bool              // endStartupHold has finished
	metaLeaderSeen   atomic.Bool              // the local meta replica has seen a leader since this start
	components       atomic.Pointer[Components]
	state            atomic.Uint32 // gossip.State
	leaders          leaderTable
	ownLeaders       leaderFeed
	movers           moverTable
	commits          commitHistory
	startedAt        time.Time
	gate             cluster.Gate
	peerAcks         peerAcks
	nextMetaVoter    atomic.Uint32 // round-robin counter of anyMetaVoter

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

	baseName    string // the name before useNextDefaultName; only JoinOrCreate uses it and renameCount
	renameCount int
}

// Open starts gossip and accepts connections on the peer port.
func Open(cfg Config) (*Member, error) {
	m := &Member{
		cfg: cfg, log: cfg.Logger, startedAt: time.Now(),
		mapChanged: make(chan struct{}, 1), leaderChanged: make(chan struct{}, 1), resigning: make(chan struct{}, 1),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	b, found, err := LoadMembership(cfg.Log)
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
	m.pool = peers.NewPool(cfg.dialTLS(), m.transport.DialPort, cfg.windows().Dial...)
	m.pool.ReportUse(m.linkUser)
	if err := m.startGossip(); err != nil {
		m.Stop(context.Background())
		return nil, err
	}
	// Start the transport last: it calls back a connecting node at the address that gossip knows.
	m.transport.Start()
	return m, nil
}

var errStarting = errors.New("the node is starting")

// featureLevel is the lowest level that this build supports. Nodes use it until they know their
// cluster's level.
const featureLevel = feature.First

// newServer creates a gRPC server for the peer port.
func (m *Member) newServer() *grpc.Server {
	return grpc.NewServer(slices.Concat(m.cfg.ServerOptions, m.cfg.windows().Server, peers.ForNode(m.cfg.Identity.Node.String()), []grpc.ServerOption{grpc.Creds(passthroughCredentials{})})...)
}

// serveBootstrap serves the peer port before the cluster exists; see bootstrap.go.
func (m *Member) serveBootstrap() {
	m.bootstrapServer = m.newServer()
	m.registerAlone(m.bootstrapServer)
	l := m.listeners.newServerListener()
	m.tasks.Go(func() { _ = m.bootstrapServer.Serve(l) }) // ends with serve or Stop
}

// serve starts the full gRPC server on the peer port. Earlier connections wait until then.
func (m *Member) serve(p *Components) {
	if m.bootstrapServer != nil {
		m.bootstrapServer.Stop()
	}
	m.server = m.newServer()
	p.RegisterServices(m.server)
	l := m.listeners.newServerListener()
	m.tasks.Go(func() {
		if err := m.server.Serve(l); err != nil && m.ctx.Err() == nil {
			m.cfg.Fatal(fmt.Errorf("serve peers: %w", err))
		}
	})
}

// Headroom returns the disk headroom that another node last reported. ok is false if there is no
// recent report.
func (m *Member) Headroom(n identity.NodeID) (bytes int64, ok bool) { return m.transport.Headroom(n) }

// NameOf returns a node's name from meta or gossip, or "". It takes no lock, so the logger may call
// it.
func (m *Member) NameOf(id identity.NodeID) string {
	if n, ok := m.cfg.View().Node(id); ok {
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

// Membership returns this node's cluster membership, or nil if it has none yet.
func (m *Member) Membership() *Membership { return m.membership.Load() }

// Addresses returns the addresses that this node advertises.
func (m *Member) Addresses() meta.Addresses { return m.cfg.Addresses }

// attachedView returns this node's view of meta, or an empty view if Attach has not been called yet.
func (m *Member) attachedView() *meta.View {
	if p := m.components.Load(); p != nil {
		return p.Meta.View()
	}
	return &meta.View{}
}

// Stop leaves gossip and stops everything that Open and Run started. The engine may keep running,
// but its messages are dropped. A second call does nothing.
func (m *Member) Stop(ctx context.Context) {
	m.stopOnce.Do(func() {
		if m.gossip != nil {
			if err := m.gossip.Leave(ctx, time.Second); err != nil {
				m.log.Debug("could not announce leaving gossip", "err", err)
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
