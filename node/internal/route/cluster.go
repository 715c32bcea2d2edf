package route

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Cluster reports the nodes and the partition leaders. Its methods return quickly and are safe for
// concurrent use.
type Cluster interface {
	// Layout returns the cluster's partitions.
	Layout() partition.Layout
	// Leader returns the node that leads a partition. ok is false while no leader is known.
	Leader(p repository.PartitionID) (l Leader, ok bool)
	// OnlyCopyDamaged reports whether the only replica of a partition is on this node and is damaged. Such a
	// partition has no leader until an operator intervenes.
	OnlyCopyDamaged(p repository.PartitionID) bool
	// Self returns this node. Its PeerAddr may be empty.
	Self() Node
	// Nodes returns the other nodes that are serving.
	Nodes() []Node
	// Changed returns a channel that is closed at the next change of the layout, a leader or a node.
	Changed() <-chan struct{}
}

// Leader is a partition's leader.
type Leader struct {
	// Node is the leader's ID. Local is true if the leader is this node.
	Node  string
	Local bool
	// Term is the leader's raft term. Of two reports, the one with the higher term is newer.
	Term uint64
}

// Node has the ID and the addresses of a node.
type Node struct {
	// ID is the value of Leader.Node for this node.
	ID string
	// PeerAddr is the address for other nodes and GRPCAddr the address for clients, as host:port.
	PeerAddr, GRPCAddr string
	// HTTPAddr is the node's HTTP address. It is empty if clients cannot publish protobuf over HTTP to this node.
	HTTPAddr string
}
