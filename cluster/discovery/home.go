package discovery

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"

	"github.com/waystation/waystation/internal/local"
)

// Home adds the clusters' folders and the claims of ports to a local.Home.
type Home struct {
	local.Home
	// Test hooks: beforeLock runs between the first check and taking the bootstrap lock, and
	// beforeWait runs before each wait in Decide.
	beforeLock, beforeWait func()
}

// OpenHome is like local.OpenHome.
func OpenHome(dir string) (*Home, error) {
	h, err := local.OpenHome(dir)
	if err != nil {
		return nil, err
	}
	return &Home{Home: *h}, nil
}

// clusterDir returns the subfolder of a cluster name. The name is hashed because it may contain
// characters that are invalid in a path.
func (h *Home) clusterDir(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return filepath.Join(h.Dir, "cluster-"+hex.EncodeToString(sum[:8]))
}

func (h *Home) nodesDir(cluster string) string { return filepath.Join(h.clusterDir(cluster), "nodes") }

func (h *Home) bootstrapLockDir(cluster string) string {
	return filepath.Join(h.clusterDir(cluster), "first")
}
