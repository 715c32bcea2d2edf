package server

import (
	"context"
	"net"
	"net/netip"

	"github.com/waystation/waystation/cluster/gossip"
)

// TrialNetwork is what stands between the nodes of a load test, or of a test that keeps them in memory.
type TrialNetwork struct {
	// Gossip and Peer are where the others are told to reach this node.
	Gossip netip.AddrPort
	Peer   string
	// Dial connects to another node.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Listen opens the ports for gRPC, HTTP and peers, and Packets what gossip listens on. Both are nil
	// where these are the machine's own; connections are limited and counted only there.
	Listen  func(address string) (net.Listener, error)
	Packets gossip.Listen
	// Inspect, if set, gets the root of the node's objects before the node starts. A test may read them by reflection
	// while all of the node's goroutines are blocked.
	Inspect func(root any)
}

// listenFor returns what opens a port with so many connections, and some more for a moment.
func (n *TrialNetwork) listenFor(most, more int) func(address string) (net.Listener, error) {
	if n != nil && n.Listen != nil {
		return n.Listen
	}
	return func(address string) (net.Listener, error) {
		l, err := listenTCP(address)
		if err != nil {
			return nil, err
		}
		return newCrowd(l, most, more), nil
	}
}
