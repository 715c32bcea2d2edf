// Package trial runs nodes under test conditions: on a disk that is slow or loses unsynced writes,
// and with a data folder full of made-up packet ids. The load test and systemtest/whole use it; the
// waystation binary does not link it. It reaches the node only through server.Hooks.
//
// Start with Run in disk.go.
package trial

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/faultfs"
)

// Network replaces the network between nodes.
type Network = server.Network

// Run runs a node until ctx ends, with its data folder on the simulated disk d. If n is nil, the node uses the real network. A process that
// runs several nodes sets heapLimit, in bytes. If heapLimit is 0, the node's own limit applies.
func Run(ctx context.Context, cfg config.Config, d *Disk, n *Network, heapLimit int64, stdout io.Writer, logger *slog.Logger) error {
	return server.Run(ctx, cfg, stdout, logger, server.Hooks{
		Integrations: integrations.Served(), Disk: d.slow, DiskFree: d.Free, LogBytes: d.LogBytes, FeatureLevel: d.FeatureLevel, Network: n, HeapLimit: heapLimit,
	})
}

// Disk is a file system whose syncs can be delayed.
type Disk struct {
	// LogBytes, if not 0, limits the raft logs on this disk, so that a small backlog exceeds them. Set it before Run.
	LogBytes int64
	// FeatureLevel, if not 0, is the level of a cluster that is created on this disk, and the limit of an upgrade. Set it before Run.
	FeatureLevel uint32
	// Free, if not nil, replaces the measurement of free space, in bytes. Set it before Run.
	Free func() int64
	slow *faultfs.SlowFS
}

// survivingPercent is the share of unsynced writes that reach a lossy disk anyway.
const survivingPercent = 30

// NewDisk returns the disk for a data folder. If lossy is set, killing the process loses unsynced
// writes, as a power failure does, and seed decides which ones.
func NewDisk(dataDir string, lossy bool, seed uint64) (*Disk, error) {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", dataDir, err)
	}
	var below storage.FS
	if lossy {
		if below, err = faultfs.NewLossyFS(faultfs.LossyConfig{Dir: dir, Seed: seed, WriteThroughPercent: survivingPercent}); err != nil {
			return nil, err
		}
	}
	return NewDiskOnFS(below), nil
}

// NewDiskOnFS returns a disk on top of another file system, such as one in memory.
func NewDiskOnFS(fs storage.FS) *Disk { return &Disk{slow: faultfs.NewSlowFS(fs)} }

// SetSyncDelay adds delay to every later sync. It may be called at any time.
func (d *Disk) SetSyncDelay(delay time.Duration) { d.slow.SetSyncDelay(delay) }
