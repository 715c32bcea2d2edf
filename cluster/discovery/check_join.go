package discovery

import (
	"fmt"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// JoinSide describes one side of a join: this node, or the node that answered at a --join address.
type JoinSide struct {
	Node identity.NodeID
	// Life distinguishes two processes with the same node id.
	Life uint64
	// Cluster is the cluster that the node belongs to.
	Cluster meta.ClusterID
	// Address is set for the other side, DataDir for this node.
	Address, DataDir string
}

// CheckJoin returns an error if this node (here) cannot join the cluster of the other node (there).
// The error names the flag to change.
func CheckJoin(here, there JoinSide) error {
	if err := checkNode(here, there); err != nil {
		return fmt.Errorf("join %s: %w", there.Address, err)
	}
	return nil
}

// checkNode compares the node ids and cluster ids of the two sides.
func checkNode(here, there JoinSide) error {
	switch {
	case there.Node == here.Node && there.Life == here.Life:
		return fmt.Errorf("%w; name another node, or --join none", ErrSelf)
	case there.Node == here.Node:
		return fmt.Errorf("%w: both have the node id %s; start this one with an empty --data-dir instead of %s", ErrCopied, here.Node, here.DataDir)
	case here.Cluster != there.Cluster:
		return fmt.Errorf("%w: %s belongs to cluster %s and that node to %s; two clusters are never merged: "+
			"start with an empty --data-dir to join that one, or without --join to go on with this one",
			ErrOtherCluster, here.DataDir, here.Cluster, there.Cluster)
	}
	return nil
}
