package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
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
		readCommands(stdin, disk.SetSyncDelay)
		cancel()
	}()
	network, err := nodeNetwork(&spec)
	if err != nil {
		fmt.Fprintf(stderr, "node: %v\n", err)
		return exitUsage
	}
	var log slog.Handler = slog.NewTextHandler(stderr, nil)
	if spec.Zone != "" {
		log = fleet.LogElections(log)
	}
	if spec.HaltsInSplits {
		log = fleet.HaltInSplits(log, &spec)
	}
	if err := trial.Run(ctx, nodeConfig(&spec), disk, network, 0, stdout, slog.New(log)); err != nil {
		fmt.Fprintf(stderr, "node: %v\n", err)
		return exitFailed
	}
	return exitOK
}

// prefill writes packet ids into the single node's data folder before the load.
func prefill(ctx context.Context, nodes *fleet.Fleet, o *options.Options, stderr io.Writer) error {
	begin := time.Now()
	start, err := nodes.WhileStopped(ctx, func(dataDir string) error {
		cfg := config.Default()
		cfg.DataDir = dataDir
		written, err := trial.FillIDs(cfg, o.PrefillIDs, o.Repos)
		fmt.Fprintf(stderr, "%d ids written in %v\n", written, time.Since(begin).Round(time.Second))
		return err
	})
	if err == nil {
		fmt.Fprintf(stderr, "the node restarted in %v\n", start.Round(time.Millisecond))
	}
	return err
}

// nodeNetwork returns the node's route through the proxies, or nil for direct connections.
func nodeNetwork(spec *fleet.Spec) (*trial.Network, error) {
	d := spec.ProxyRoute
	if d == nil {
		return nil, nil
	}
	gossip, err := netip.ParseAddrPort(d.Gossip)
	if err != nil {
		return nil, fmt.Errorf("read spec: %w", err)
	}
	return &trial.Network{Gossip: gossip, Peer: d.Peer, Dial: d.Dial}, nil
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
	s := spec.Security
	cfg.Security.RequireKeys, cfg.Security.AdminKeyFile = s.AdminKeyFile != "", s.AdminKeyFile
	cfg.Security.TLSCert, cfg.Security.TLSKey = s.TLSCert, s.TLSKey
	return cfg
}

// readCommands executes one command per line until the input ends.
func readCommands(orders io.Reader, slow func(time.Duration)) {
	lines := bufio.NewScanner(orders)
	for lines.Scan() {
		if text, ok := strings.CutPrefix(lines.Text(), fleet.SlowDiskCommand); ok {
			if d, err := time.ParseDuration(text); err == nil {
				slow(d)
			}
		}
	}
}

// certificateHost is the name in the certificate that all local nodes share.
const certificateHost = "localhost"

// createCertificate writes a CA and the nodes' certificate into dir, and returns the files.
func createCertificate(dir string) (ca, cert, key string, err error) {
	return trial.CreateCertificate(dir, certificateHost)
}
