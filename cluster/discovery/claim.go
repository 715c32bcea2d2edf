package discovery

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/internal/local"
)

// PortClaim publishes the ports of a starting node that does not know its identity yet, so that
// nodes starting at the same time pick other ports.
type PortClaim struct{ path string }

// ClaimPorts records the addresses (host:port) that this process listens on. The claim lasts until
// Close or until the process exits.
func (h *Home) ClaimPorts(addrs []string) (*PortClaim, error) {
	b, err := json.Marshal(claimRecord{PID: os.Getpid(), Host: h.Host, Addrs: addrs})
	if err != nil {
		return nil, fmt.Errorf("claim ports: %w", err)
	}
	if err := local.EnsurePrivateDir(h.claimsDir()); err != nil {
		return nil, fmt.Errorf("claim ports: %w", err)
	}
	c := &PortClaim{path: filepath.Join(h.claimsDir(), claimPrefix+rand.Text()+local.NodeFileSuffix)}
	if err := atomicfile.Write(c.path, atomicfile.Bytes(b), atomicfile.Options{Mode: 0o600, NoSync: true}); err != nil {
		return nil, fmt.Errorf("claim ports: %w", err)
	}
	return c, nil
}

// Close withdraws the claim. It may be called twice.
func (c *PortClaim) Close() error {
	if err := os.Remove(c.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("withdraw port claim: %w", err)
	}
	return nil
}

// RegisterStarting writes the node file of a starting node. It returns ErrCopied if another process
// runs with the same node id.
func (h *Home) RegisterStarting(ctx context.Context, e local.NodeInfo) error {
	all, err := h.ClusterNodes(ctx, e.Cluster)
	if err != nil {
		return fmt.Errorf("introduce node: %w", err)
	}
	id, err := identity.ParseNodeID(e.NodeID)
	if err != nil {
		return fmt.Errorf("introduce node: %w", err)
	}
	if err := checkNoCopyRuns(all, Self{Node: id, DataDir: e.DataDir}); err != nil {
		return fmt.Errorf("introduce node: %w", err)
	}
	return h.Write(e)
}

const claimPrefix = "ports-"

type claimRecord struct {
	PID   int      `json:"pid"`
	Host  string   `json:"host"`
	Addrs []string `json:"addresses"`
}

func (h *Home) claimsDir() string { return filepath.Join(h.Dir, "starting") }

// isClaimed reports whether a running process has claimed addr. It deletes the claims of processes
// that have exited.
func (h *Home) isClaimed(addr string) bool {
	paths := local.Glob(h.claimsDir(), claimPrefix+"*"+local.NodeFileSuffix)
	found := false
	for _, path := range paths {
		b, err := os.ReadFile(path)
		var r claimRecord
		if err != nil || json.Unmarshal(b, &r) != nil || r.Host != h.Host {
			continue
		}
		if !local.ProcessAlive(r.PID) {
			_ = os.Remove(path) // on failure, the next call tries again
			continue
		}
		found = found || containsAddr(r.Addrs, addr)
	}
	return found
}
