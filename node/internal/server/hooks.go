package server

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/node/plug"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// Hooks replace parts of a node's environment, for tests and for packages trial and embedded. The
// zero value replaces nothing. The waystation binary sets only Integrations, Reload, LogOutput and OwnsProcess.
type Hooks struct {
	// Integrations serve on the HTTP port, beside the node's own API.
	Integrations plug.Integrations
	// ClockOffset is added to the machine's clock.
	ClockOffset time.Duration
	// FeatureLevel is the level at which a cluster is created, and to which UpgradeCluster
	// raises it; 0: the newest.
	FeatureLevel uint32
	// StorageFormat, if not 0, is reported to other nodes instead of this build's storage format.
	StorageFormat uint32
	// LogHoldBytes is how much of a raft group's log is retained for an absent replica.
	LogHoldBytes int64
	// LogBytes, if not 0, is the limit on the size of all raft logs together. The log's files shrink in proportion.
	LogBytes int64
	// Disk is the stores' file system; nil: the real one.
	Disk storage.FS
	// Network connects the node to the other nodes; nil: the real network.
	Network *Network
	// HeapLimit, if not 0, is the garbage collector's memory limit in bytes. Set it if one process runs several nodes.
	HeapLimit int64
	// DiskFree replaces the measurement of free space, in bytes.
	DiskFree func() int64
	// LogPressure replaces the engine's measure of how close a log that is retained for a snapshot
	// is to its limit.
	LogPressure func() float64
	// ReplaceAfter overrides --replace-after, and may be shorter than the flag allows.
	ReplaceAfter time.Duration
	// When a value arrives on Reload, the node rereads its TLS files and --admin-key-file at once, as it does after SIGHUP.
	Reload <-chan struct{}
	// LogOutput is the logger's writer. The node reports the lines that it has dropped. It may be nil.
	LogOutput *LossyWriter
	// OwnsProcess promises that the process ends when Run returns. Run then gives up on a stop that hangs.
	OwnsProcess bool
	// OnEngineStart is called with the raft engine once it runs.
	OnEngineStart func(*cluster.Engine)
	// OnEmbeddedReady is set for a node inside another program, and is called once the node serves: see package embedded.
	OnEmbeddedReady func()
}

// targetLevel returns the feature level of a new cluster, and after an upgrade.
func (h Hooks) targetLevel() uint32 { return cmp.Or(h.FeatureLevel, meta.Supported().Max) }

func (h Hooks) configureEngine(c *cluster.Config) {
	c.HoldBytes = cmp.Or(h.LogHoldBytes, c.HoldBytes)
	if h.LogBytes > 0 {
		c.TotalLogBytes, c.MaxLogBytes, c.GroupLogBytes = h.LogBytes, h.LogBytes, h.LogBytes/2
		c.SettledLogBytes = min(c.SettledLogBytes, h.LogBytes/4)
	}
}

func (h Hooks) configureLog(c *raftlog.LogConfig) {
	if h.LogBytes > 0 {
		c.SegmentBytes = min(c.SegmentBytes, max(h.LogBytes/4, 64*kib))
	}
}

// freeSpaceFunc returns the function that measures a folder's free space.
func (h Hooks) freeSpaceFunc() func(string) (int64, bool) {
	if h.DiskFree == nil {
		return volume.DiskFree
	}
	return func(string) (int64, bool) { return h.DiskFree(), true }
}

// disk returns the file system of the data folder.
func (h Hooks) disk() storage.FS { return cmp.Or(h.Disk, storage.RealDisk()) }

// wallClock returns the node's clock.
func (h Hooks) wallClock() func() time.Time {
	if h.ClockOffset == 0 {
		return time.Now
	}
	return func() time.Time { return time.Now().Add(h.ClockOffset) }
}

// Network replaces the network between nodes, with proxies or with a network in memory.
type Network struct {
	// Gossip and Peer are the addresses that this node advertises to the other nodes.
	Gossip netip.AddrPort
	Peer   string
	// Dial connects to another node.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Listen opens the gRPC, HTTP and peer ports, and ListenGossip opens the gossip port. If they are nil,
	// the node opens real ports. Connections are limited and counted only on real ports.
	Listen       func(address string) (net.Listener, error)
	ListenGossip gossip.Listen
}

// listenFor returns the function that opens a port with a connection limit and a few extra
// connections for health probes. n may be nil.
func (n *Network) listenFor(limit, more int) func(address string) (net.Listener, error) {
	if n != nil && n.Listen != nil {
		return n.Listen
	}
	return func(address string) (net.Listener, error) {
		l, err := listenTCP(address)
		if err != nil {
			return nil, err
		}
		return newLimitListener(l, limit, more), nil
	}
}
