package copies

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// Nodes gives access to the other nodes. *member.Member implements it.
type Nodes interface {
	PeerAddress(n identity.NodeID) (string, bool)
	Pool() *peers.Pool
	Reports(ctx context.Context) map[identity.NodeID]*peerv1.ReportResponse
}

// Config configures Copies.
type Config struct {
	Self   identity.NodeID
	Nodes  Nodes
	Engine *cluster.Engine
	Log    *raftlog.Log
	State  *storage.State
	Meta   *meta.Store
	Calls  *meta.Calls
	// Partition returns a partition, which need not be live.
	Partition func(partition.ID) *actors.Partition
	// OnDamage is called for a damaged replica, and reports whether the replica was quarantined.
	OnDamage func(g storage.RaftGroupID, err error) bool
	// HoldSends keeps this node from publishing sends until the context ends. It returns once none is under way.
	HoldSends func(context.Context) error
	// BytesPerSecond limits the total rate at which this node's replicas are read.
	BytesPerSecond int
	Logger         *slog.Logger
}

// DefaultBytesPerSecond leaves most of a disk's bandwidth to regular traffic.
const DefaultBytesPerSecond = 64 << 20

// Copies verifies and exports replicas on behalf of one node. It is safe for concurrent use.
type Copies struct {
	cfg     Config
	readSem chan struct{} // a semaphore: one replica is read at a time
}

// New returns the Copies of a node.
func New(cfg Config) *Copies {
	return &Copies{cfg: cfg, readSem: make(chan struct{}, 1)}
}

// Service returns the handlers for other nodes' requests about this node's replicas.
func (c *Copies) Service() *Service { return &Service{c} }

// acquireRead blocks until no other replica is being read. The caller must call end afterwards.
func (c *Copies) acquireRead(ctx context.Context) (end func(), err error) {
	select {
	case c.readSem <- struct{}{}:
		return func() { <-c.readSem }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("another replica is being read: %w", ctx.Err())
	}
}

func (c *Copies) partition(g storage.RaftGroupID) *actors.Partition {
	if g == meta.MetaGroup || g > 2*partition.MaxCount {
		return nil
	}
	return c.cfg.Partition(meta.PartitionOf(g))
}

func (c *Copies) layout() partition.Layout { return c.cfg.Meta.View().Cluster.Layout() }

func (c *Copies) isRetired(g storage.RaftGroupID) bool {
	return g != meta.MetaGroup && c.layout().IsRetired(meta.PartitionOf(g))
}

// isDamage reports whether err means that the replica's data is damaged.
func isDamage(err error) bool {
	return errors.Is(err, storage.ErrCorrupt) || errors.Is(err, cluster.ErrQuarantined) ||
		errors.Is(err, applied.ErrDamaged) || errors.Is(err, applied.ErrReplicaDamaged) || errors.As(err, new(*repository.CorruptError))
}

var (
	errNoGroup = errors.New("there is no such group")
	errSplit   = errors.New("the partition is being split")
)

// peerClient returns a client for another node.
func (c *Copies) peerClient(n identity.NodeID) (peerv1.PeerClient, error) {
	addr, ok := c.cfg.Nodes.PeerAddress(n)
	if !ok {
		return nil, fmt.Errorf("the address of node %s is not known", n)
	}
	return c.cfg.Nodes.Pool().Peer(n.String(), addr)
}
