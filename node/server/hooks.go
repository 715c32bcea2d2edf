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
	"github.com/waystation/waystation/storage"
)

// Hooks replace parts of a node's environment, for tests and for packages trial and embedded. The
// zero value replaces nothing, and the waystation binary sets none.
type Hooks struct {
	// ClockOffset is by how much the node's clock is ahead of the machine's.
	ClockOffset time.Duration
	// FeatureLevel is the feature level at which a cluster is founded, and to which it is raised without being asked; 0: the
	// newest.
	FeatureLevel uint32
	// StorageFormat is another storage format than this build's.
	StorageFormat uint32
	// HoldBytes is how much of a group's log is kept for a replica that is away.
	HoldBytes int64
	// Disk is what the stores lie on; nil: the machine's own.
	Disk storage.FS
	// Network is what the other nodes are reached through; nil: the machine's own.
	Network *Network
	// DiskFree is what is free where the data folder is, in bytes; nil: the truth.
	DiskFree func() int64
	// LogPressure is how near a log that is kept for a snapshot is to its limit; nil: the
	// truth.
	LogPressure func() float64
	// ReplaceAfter is a time that no flag may set.
	ReplaceAfter time.Duration
	// OnEngineStart is told of the node's engine, once it runs.
	OnEngineStart func(*cluster.Engine)
	// Embedded is set for a node inside another program, and is called once the node serves: see package embedded.
	Embedded func()
}

// targetLevel is the feature targetLevel that the node brings a cluster to.
func (h Hooks) targetLevel() uint32 { return cmp.Or(h.FeatureLevel, meta.Feature7) }

// freeSpaceFunc is how free space is found out.
func (h Hooks) freeSpaceFunc() func(string) (int64, bool) {
	if h.DiskFree == nil {
		return diskFree
	}
	return func(string) (int64, bool) { return h.DiskFree(), true }
}

// wallClock is the node's clock.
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
	// Listen opens the gRPC, HTTP and peer ports, and Packets opens the gossip port. If they are nil,
	// the node opens real ports. Connections are limited and counted only on real ports.
	Listen  func(address string) (net.Listener, error)
	Packets gossip.Listen
	// Inspect, if set, receives the root of the node's objects before the node starts. A test may read
	// them by reflection while all of the node's goroutines are blocked.
	Inspect func(root any)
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
