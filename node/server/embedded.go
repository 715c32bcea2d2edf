package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage/memfs"
)

// RunEmbedded runs a cluster of one node inside another program, until ctx ends. It calls ready once it serves gRPC
// on l, whose address must be a TCP address. The node keeps its data in memory, opens no port or connection, and leaves
// the settings of the Go runtime alone. It ends without a drain.
func RunEmbedded(ctx context.Context, l net.Listener, seed config.Seed, logger *slog.Logger, ready func()) error {
	dir, err := os.MkdirTemp("", "waystation-embedded-") // empty, so that the node finds no other node's files
	if err != nil {
		return fmt.Errorf("make a temporary folder: %w", err)
	}
	cfg := config.Default()
	cfg.Name, cfg.ClusterName, cfg.Join, cfg.DataDir, cfg.Seed = "embedded", "embedded", "none", dir, seed
	cfg.Listen = l.Addr().String()
	cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3" // never opened
	cfg.MemoryLimit, cfg.Partitions = 512*config.MiB, 2
	cfg.Limits.DiskReserve, cfg.Limits.Linger = 0, 0
	network := &TrialNetwork{
		Gossip: netip.MustParseAddrPort(cfg.Gossip), Peer: cfg.Peer, Packets: gossip.Isolated,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("an embedded node connects to no other node")
		},
		Listen: func(address string) (net.Listener, error) {
			if address == cfg.Listen {
				return l, nil
			}
			return NewMemoryListener(netip.MustParseAddrPort(address)), nil
		},
	}
	if err = cfg.Validate(); err == nil {
		err = runWith(ctx, cfg, io.Discard, logger, hooks{
			Disk: memfs.New(), DiskFree: func() int64 { return 1 << 40 }, Network: network, Embedded: ready,
		})
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// waitEmbedded takes the place of announce and wait in an embedded node.
func (r *run) waitEmbedded(ctx context.Context) (err error) {
	r.hooks.Embedded()
	select {
	case <-ctx.Done():
	case err = <-r.fatal:
	case err = <-r.front.failed:
	}
	r.health.Drain()
	r.front.cut()
	return errors.Join(err, r.stopNode(time.Minute))
}

// MemoryListener is a listener that only its own DialContext can reach.
type MemoryListener struct {
	*bufconn.Listener
	at netip.AddrPort
}

// NewMemoryListener returns a listener that reports at as its address.
func NewMemoryListener(at netip.AddrPort) *MemoryListener {
	return &MemoryListener{bufconn.Listen(256 * kib), at}
}

// Addr implements net.Listener.
func (l *MemoryListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }
