package member

import (
	"context"
	"crypto/tls"
	"log/slog"
	"math"
	"net"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// DiskFull is the headroom of a node that can no longer acknowledge writes. Such a node should not
// lead.
const DiskFull = math.MinInt64

// Config configures a Member.
type Config struct {
	Settings *config.Config
	Identity identity.Identity
	Log      *raftlog.Log
	// Listener is the peer port. The member closes it.
	Listener net.Listener
	// Addresses are the addresses that this node advertises, including its peer address.
	Addresses meta.Addresses
	// TLS secures both directions between nodes. Nil disables TLS.
	TLS *tls.Config
	// AcceptPlain and DialPlain are as in transport.Config.
	AcceptPlain, DialPlain bool
	// AdminKey may be nil. Every node may then join.
	AdminKey AdminKey
	// ServerOptions configure the gRPC server on the peer port.
	ServerOptions []grpc.ServerOption
	// LocalSeeds returns the gossip addresses of the other nodes on this machine; nil disables
	// local discovery. GossipPortFallback lets gossip use a free port if its configured port is
	// taken.
	LocalSeeds         func(context.Context) []string
	GossipPortFallback bool
	// Dial connects to other nodes, and Gossip overrides the advertised gossip address. The load
	// test sets them for its simulated network; normally both are zero.
	Dial   peers.Dial
	Gossip netip.AddrPort
	// ListenGossip opens the gossip port. Nil means real sockets.
	ListenGossip gossip.Listen
	// Format is the storage format. WallClock returns the time in Unix nanoseconds.
	Format    uint32
	WallClock func() int64
	// View returns this node's view of meta. It must work even before Attach is called.
	View func() *meta.View
	// Headroom returns the bytes that can be written before the disk reserve is reached. It is
	// negative inside the reserve, and DiskFull if nothing can be written. Nil means unlimited.
	Headroom func() int64
	// Fatal is called with the reason why the node must stop.
	Fatal func(error)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Components are the parts of the node that the Member receives through Attach and Run.
type Components struct {
	Engine *cluster.Engine
	Meta   *meta.Store
	Calls  *meta.Calls
	Callbacks
}

// Callbacks are the functions through which the Member calls the rest of the node, from Run on.
type Callbacks struct {
	// Machine returns the state machine of a partition's group.
	Machine func(storage.RaftGroupID) cluster.StateMachine
	// HeldBySplit reports whether a replica on this node must not be started or deleted yet. It may be nil.
	HeldBySplit func(*meta.View, meta.Replica) bool
	// ShouldResign reports whether this node should give up all leaderships, for example because it is
	// draining or its clock is skewed.
	ShouldResign func() bool
	// Problem describes a problem of this node while it is serving, or returns "".
	Problem func() string
	// Stopping returns stop_requested and stop_claimed of this node's report. It may be nil.
	Stopping func() (requested, claimed bool)
	// Insecure describes what can be reached on this node without TLS or a key. It may be nil.
	Insecure func() []string
	// Events returns the latest events that this node has recorded. It may be nil.
	Events func() []*waystationv1.Event
	// SaveLostEntries saves the entries that a local replica has but its group has lost; see
	// cluster.Engine.LostEntries. It is called before the replica is deleted, and retried until it
	// succeeds.
	SaveLostEntries func(storage.RaftGroupID) error
	// DiskFree returns the free disk space in bytes.
	DiskFree func() int64
	// DiskCapacity returns the disk's size, and the free space below which the node counts as full, in bytes. It may be nil.
	DiskCapacity func() (size, reserve uint64)
	// Replace removes a lost member and adds a new node in its place. It returns the new node's replica of meta.
	Replace func(ctx context.Context, old, with meta.Node) (storage.ReplicaID, error)
	// RegisterServices registers the gRPC services of the peer port, including the methods of Member.Service.
	RegisterServices func(*grpc.Server)
}

// dialTLS returns the configuration for calls to other nodes, or nil.
func (c *Config) dialTLS() *tls.Config {
	if c.DialPlain {
		return nil
	}
	return c.TLS
}

// windows returns large gRPC flow-control windows if the node has a zone, because its peers may then be far away. The size cannot
// depend on the measured round trip, because gRPC needs the size before a connection opens.
func (c *Config) windows() peers.Windows {
	if c.Settings.Zone == "" {
		return peers.Windows{}
	}
	return peers.WideWindows()
}

// verifiesPeers reports whether every other node presents a certificate.
func (c *Config) verifiesPeers() bool { return c.TLS != nil && !c.AcceptPlain }
