package discovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/storage"
)

// Choice is how a node should start.
type Choice int

// The choices.
const (
	// Bootstrap means that this node creates the cluster, and then calls Done with its local.NodeInfo.
	Bootstrap Choice = iota + 1
	// Join means that a cluster exists. Decision.Nodes has the addresses of its nodes.
	Join
	// Resume means that this node's data folder already belongs to a cluster. Decision.Nodes has
	// that cluster's other nodes on this machine, and may be empty.
	Resume
)

// String returns the choice's name.
func (c Choice) String() string {
	return enum.Name(c, "choice", []string{Bootstrap: "bootstrap", Join: "join", Resume: "resume"})
}

// Decision tells a starting node what to do. The caller must always call Done, also after a
// failure.
type Decision struct {
	Choice Choice
	// Nodes are the running nodes of the cluster on this machine.
	Nodes []local.NodeInfo

	home *Home
	lock *storage.DirLock
	once sync.Once
	err  error
}

// Done releases the bootstrap lock. After a successful bootstrap, pass the node's local.NodeInfo; its
// gossip port must already accept connections. Done writes the node file before it releases the
// lock, so the next node finds it. After a failure, pass nil. A second call does nothing.
func (d *Decision) Done(e *local.NodeInfo) error {
	d.once.Do(func() {
		if e != nil {
			d.err = d.writeNodeFile(*e)
		}
		if d.lock != nil {
			d.err = errors.Join(d.err, d.lock.Close())
		}
	})
	return d.err
}

func (d *Decision) writeNodeFile(e local.NodeInfo) error {
	if d.Choice == Bootstrap && parsedClusterID(e).IsZero() {
		return fmt.Errorf("announce the cluster: the entry has the cluster id %q", e.ClusterID)
	}
	return d.home.Write(e)
}

// Self is the starting node.
type Self struct {
	Node identity.NodeID
	// Cluster is the cluster that the data folder belongs to, or zero.
	Cluster meta.ClusterID
	// DataDir is the absolute path of the node's data folder.
	DataDir string
}

// Finds reports whether this node may contact another one by itself. A member finds the nodes of its cluster. A new node finds those whose
// data folders lie in the same folder as its own, so that the nodes of different projects stay apart.
func (s Self) Finds(other local.NodeInfo) bool {
	switch {
	case other.NodeID == s.Node.String():
		return false
	case !s.Cluster.IsZero():
		return parsedClusterID(other) == s.Cluster
	}
	here, errHere := os.Stat(filepath.Dir(s.DataDir))
	there, errThere := os.Stat(filepath.Dir(other.DataDir))
	return errHere == nil && errThere == nil && os.SameFile(here, there)
}

// pollInterval is the time between two checks while waiting for another node.
const pollInterval = 50 * time.Millisecond

// Decide chooses how a node without --join starts. While another node is creating a cluster of this
// name, Decide blocks, until ctx ends. If that node dies before the cluster exists, one of the
// waiting nodes creates it.
func (h *Home) Decide(ctx context.Context, cluster string, self Self) (*Decision, error) {
	busy := fmt.Errorf("another node of this machine is creating the cluster %q and has not finished", cluster)
	why := busy
	for {
		d, err := h.tryDecide(ctx, cluster, self)
		switch {
		case d != nil:
			return d, nil
		case err == nil:
			why = busy
		case errors.Is(err, errUnresponsive):
			why = err
		case ctx.Err() == nil:
			return nil, fmt.Errorf("decide how to start: %w", err)
		}
		if h.beforeWait != nil {
			h.beforeWait()
		}
		if !cadence.Sleep(ctx, pollInterval) {
			return nil, fmt.Errorf("decide how to start: %w: %w", why, ctx.Err())
		}
	}
}

// tryDecide makes one attempt. It returns nil if another node holds the bootstrap lock.
func (h *Home) tryDecide(ctx context.Context, cluster string, self Self) (*Decision, error) {
	d, err := h.findCluster(ctx, cluster, self)
	if d != nil || err != nil {
		return d, err
	}
	if err := local.EnsurePrivateDir(h.clusterDir(cluster)); err != nil {
		return nil, err
	}
	if h.beforeLock != nil {
		h.beforeLock()
	}
	lock, err := storage.LockDir(nil, h.bootstrapLockDir(cluster))
	if errors.Is(err, storage.ErrLocked) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	// The previous lock holder may have created a cluster since the first check.
	d, err = h.findCluster(ctx, cluster, self)
	if d == nil && err == nil {
		return &Decision{Choice: Bootstrap, home: h, lock: lock}, nil
	}
	return d, errors.Join(err, lock.Close())
}

// findCluster returns a Join decision for a running cluster, or a Resume decision if this node
// belongs to a cluster. Otherwise it returns nil.
func (h *Home) findCluster(ctx context.Context, cluster string, self Self) (*Decision, error) {
	all, silent, err := h.scan(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if err := checkNoCopyRuns(all, self); err != nil {
		return nil, err
	}
	clustered := slices.DeleteFunc(all, func(e local.NodeInfo) bool { return parsedClusterID(e).IsZero() || !self.Finds(e) })
	if !self.Cluster.IsZero() {
		return &Decision{Choice: Resume, Nodes: clustered, home: h}, nil
	}
	if len(clustered) == 0 {
		return nil, checkUnresponsive(silent, self)
	}
	for _, e := range clustered[1:] {
		if e.ClusterID != clustered[0].ClusterID {
			return nil, fmt.Errorf("%w: %q is %s in %s and %s in %s; name the one to join with --join %s, or choose a --cluster-name",
				ErrSeveralClusters, cluster, clustered[0].ClusterID, clustered[0].DataDir, e.ClusterID, e.DataDir, e.Gossip)
		}
	}
	return &Decision{Choice: Join, Nodes: clustered, home: h}, nil
}

// errUnresponsive means that a node of the cluster is running but does not answer. This node can
// neither join it nor create a second cluster.
var errUnresponsive = errors.New("a node of this cluster name does not answer")

func checkUnresponsive(silent []local.NodeInfo, self Self) error {
	for _, e := range silent {
		if self.Finds(e) && !parsedClusterID(e).IsZero() {
			return fmt.Errorf("%w: process %d in %s, gossip at %s; end it, or choose a --cluster-name", errUnresponsive, e.PID, e.DataDir, e.Gossip)
		}
	}
	return nil
}

// checkNoCopyRuns returns ErrCopied if another running process has this node's id. That process
// must use a copy of the data folder, because the folder itself is locked.
func checkNoCopyRuns(all []local.NodeInfo, self Self) error {
	for _, e := range all {
		if e.NodeID == self.Node.String() && e.DataDir != self.DataDir {
			return fmt.Errorf("%w: %s and %s (process %d) both hold node %s; run only the original, and give an additional node a new --data-dir",
				ErrCopied, self.DataDir, e.DataDir, e.PID, e.NodeID)
		}
	}
	return nil
}

// GossipAddresses returns the nodes' gossip addresses.
func (d *Decision) GossipAddresses() []string {
	out := make([]string, len(d.Nodes))
	for i, e := range d.Nodes {
		out[i] = e.Gossip
	}
	return out
}
