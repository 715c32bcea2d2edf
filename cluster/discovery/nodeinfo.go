package discovery

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/storage"
)

const dialTimeout = 2 * time.Second

// Write creates or replaces a node file, and fills in PID and Host. The file stays until Remove, or
// until another node finds it stale.
func (h *Home) Write(e local.NodeInfo) error {
	_, err := identity.ParseNodeID(e.NodeID)
	if err == nil {
		err = h.WriteNodeFile(h.nodesDir(e.Cluster), e)
	}
	if err != nil {
		return fmt.Errorf("write node entry: %w", err)
	}
	return nil
}

// Remove deletes a node file if this process wrote it. It may be called twice.
func (h *Home) Remove(cluster string, node identity.NodeID) error {
	return h.RemoveOwnFile("remove node entry", h.nodesDir(cluster), node.String())
}

// ClusterNodes returns the running nodes of a cluster name, sorted by node id. It deletes stale
// node files, and skips unreadable files and nodes that do not answer on their gossip port.
func (h *Home) ClusterNodes(ctx context.Context, cluster string) ([]local.NodeInfo, error) {
	all, _, err := h.scan(ctx, cluster)
	return all, err
}

// scan returns the nodes that answer, and separately the nodes that hold their data folder but do
// not answer. Those may be starting, stopping or stuck.
func (h *Home) scan(ctx context.Context, cluster string) (answering, silent []local.NodeInfo, err error) {
	paths := local.Glob(h.nodesDir(cluster), "*"+local.NodeFileSuffix)
	for _, path := range paths {
		e, err := local.ReadNodeFile(path)
		if err != nil || e.Host != h.Host || e.Cluster != cluster {
			continue
		}
		switch {
		case local.ProcessAlive(e.PID) && acceptsConnections(ctx, e.Gossip):
			answering = append(answering, e)
		case ctx.Err() != nil:
			return nil, nil, ctx.Err()
		case local.ProcessAlive(e.PID) && isDataDirLocked(e.DataDir):
			silent = append(silent, e)
		default:
			// The node may have restarted and rewritten the file since it was read.
			if again, err := local.ReadNodeFile(path); err == nil && again == e {
				_ = os.Remove(path)
			}
		}
	}
	slices.SortFunc(answering, func(a, b local.NodeInfo) int { return strings.Compare(a.NodeID, b.NodeID) })
	return answering, silent, ctx.Err()
}

// isDataDirLocked reports whether any process holds the lock of a data folder. This is more
// reliable than a process id, which another program may reuse.
func isDataDirLocked(dir string) bool {
	if !Exists(filepath.Join(dir, "LOCK")) {
		return false
	}
	l, err := storage.LockDir(nil, dir)
	if err != nil {
		return true
	}
	_ = l.Close()
	return false
}

// AddressInUse reports whether a running node of any cluster on this machine uses or has claimed
// addr. All spellings of the loopback address are equal.
func (h *Home) AddressInUse(addr string) bool {
	if h.isClaimed(addr) {
		return true
	}
	paths := local.Glob(h.Dir, "cluster-*/nodes/*"+local.NodeFileSuffix)
	for _, path := range paths {
		e, err := local.ReadNodeFile(path)
		if err != nil || e.Host != h.Host || !local.ProcessAlive(e.PID) {
			continue
		}
		if containsAddr([]string{e.GRPC, e.HTTP, e.Gossip, e.Peer}, addr) {
			return true
		}
	}
	return false
}

func containsAddr(list []string, addr string) bool {
	return slices.ContainsFunc(list, func(a string) bool { return sameAddr(a, addr) })
}

func sameAddr(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	return errA == nil && errB == nil && portA == portB && canonicalHost(hostA) == canonicalHost(hostB)
}

func canonicalHost(host string) string {
	ip := net.ParseIP(host)
	if host == "localhost" || host == "" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified()) {
		return "loopback"
	}
	return host
}

func acceptsConnections(ctx context.Context, addr string) bool {
	d := net.Dialer{Timeout: dialTimeout}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// parsedClusterID returns the node's cluster id, or zero if it has none.
func parsedClusterID(e local.NodeInfo) meta.ClusterID {
	id, _ := ParseClusterID(e.ClusterID)
	return id
}

// ParseClusterID parses the output of meta.ClusterID.String. It refuses the zero id.
func ParseClusterID(s string) (meta.ClusterID, error) { return identity.ParseID("cluster", s) }
