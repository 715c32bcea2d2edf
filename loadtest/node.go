package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/program/trial"
)

// runNode runs this program as a node. This is the only file that imports the server. The node
// stops when stdin is closed, which happens when the load test exits, or when it is asked to drain.
func runNode(arg string, stdin io.Reader, stdout, stderr io.Writer) int {
	var spec fleet.Spec
	if err := json.Unmarshal([]byte(arg), &spec); err != nil {
		fmt.Fprintf(stderr, "node: read spec: %v\n", err)
		return exitUsage
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	// The process id makes each restart lose different data.
	disk, err := trial.NewDisk(spec.DataDir, spec.Lossy, spec.Seed<<16+uint64(os.Getpid()))
	if err != nil {
		fmt.Fprintf(stderr, "node: %v\n", err)
		return exitFailed
	}
	disk.LogBytes = spec.LogBytes
	go func() {
		_, _ = io.Copy(io.Discard, stdin)
		cancel()
	}()
	var log slog.Handler = slog.NewTextHandler(stderr, nil)
	if spec.HaltsInSplits {
		log = fleet.HaltInSplits(log, &spec)
	}
	if err := trial.Run(ctx, nodeConfig(&spec), disk, nil, 0, stdout, slog.New(log)); err != nil {
		fmt.Fprintf(stderr, "node: %v\n", err)
		return exitFailed
	}
	return exitOK
}

// nodeConfig converts a spec to a node's configuration.
func nodeConfig(spec *fleet.Spec) config.Config {
	cfg := config.Default()
	cfg.Name, cfg.ClusterName, cfg.DataDir, cfg.Join = spec.Name, spec.Cluster, spec.DataDir, spec.Join
	cfg.Listen, cfg.HTTP = spec.Addresses.GRPC, spec.Addresses.HTTP
	cfg.Gossip, cfg.Peer = spec.Addresses.Gossip, spec.Addresses.Peer
	cfg.Replication, cfg.Zone, cfg.Partitions = spec.Replication, spec.Zone, cmp.Or(spec.Partitions, cfg.Partitions)
	cfg.Compression = cmp.Or(os.Getenv("WAYSTATION_COMPRESSION"), cfg.Compression)
	// Insecure is safe here: a node that is not on loopback is in the load test's private network.
	cfg.GossipKeyFile, cfg.Insecure = spec.GossipKeyFile, !spec.Loopback()
	return cfg
}
