package discovery

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// JoinSide describes one side of a join: this node, or the node that answered at a --join address.
type JoinSide struct {
	Node identity.NodeID
	// Life distinguishes two processes with the same node id.
	Life uint64
	// Name is the node's name.
	Name string
	// Cluster is zero if the node belongs to no cluster.
	Cluster     meta.ClusterID
	ClusterName string
	// Version is quoted in errors. For this node, Level is the feature level that the program
	// supports. For the other side, it is the cluster's level.
	Version string
	Level   uint32
	// Format is the storage format's version.
	Format uint32
	// Partitions is the cluster's partition count. For this node it is the value of --partitions,
	// or 0 if that is not set.
	Partitions uint32
	// Address is set for the other side, DataDir for this node.
	Address, DataDir string
	// Names has the names of the other cluster's nodes.
	Names map[identity.NodeID]string
}

// CheckJoin returns an error if this node (here) cannot join the cluster of the other node (there).
// The error names the flag to change. Only ErrNoCluster is temporary.
func CheckJoin(here, there JoinSide) error {
	if err := checkNode(here, there); err != nil {
		return fmt.Errorf("join %s: %w", there.Address, err)
	}
	var errs []error
	fail := func(sentinel error, format string, args ...any) {
		errs = append(errs, fmt.Errorf("join %s: %w: %s", there.Address, sentinel, fmt.Sprintf(format, args...)))
	}
	if there.Level > here.Level {
		fail(ErrVersion, "the cluster runs at feature level %d (%s) and this program (%s) knows up to %d; update it",
			there.Level, there.Version, here.Version, here.Level)
	}
	if there.Format != here.Format {
		fail(ErrFormat, "storage format %d there and %d here (%s, %s); update the older program", there.Format, here.Format, there.Version, here.Version)
	}
	if here.Partitions != 0 && here.Partitions != there.Partitions {
		fail(ErrFormat, "the cluster has %d partitions; drop --partitions %d, it is chosen when a cluster is made", there.Partitions, here.Partitions)
	}
	for node, name := range there.Names {
		if name == here.Name && node != here.Node {
			fail(ErrTakenName, "node %s is called %q already; choose another --name", node, name)
		}
	}
	return errors.Join(errs...)
}

// checkNode compares the node ids, cluster names and cluster ids of the two sides.
func checkNode(here, there JoinSide) error {
	switch {
	case there.Node == here.Node && there.Life == here.Life:
		return fmt.Errorf("%w; name another node, or --join none", ErrSelf)
	case there.Node == here.Node:
		return fmt.Errorf("%w: both have the node id %s; start this one with an empty --data-dir instead of %s", ErrCopied, here.Node, here.DataDir)
	case there.ClusterName != here.ClusterName:
		return fmt.Errorf("%w: it is called %q there and %q here (--cluster-name)", ErrOtherName, there.ClusterName, here.ClusterName)
	case there.Cluster.IsZero():
		return fmt.Errorf("%w: node %s is itself waiting to join one, or for --bootstrap-expect", ErrNoCluster, there.Node)
	case !here.Cluster.IsZero() && here.Cluster != there.Cluster:
		return fmt.Errorf("%w: %s belongs to cluster %s and that node to %s; two clusters are never merged: "+
			"start with an empty --data-dir to join that one, or without --join to go on with this one",
			ErrOtherCluster, here.DataDir, here.Cluster, there.Cluster)
	}
	return nil
}
