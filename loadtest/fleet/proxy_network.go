package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
)

// proxyNetwork is a loopback network for systems without network namespaces. Each node advertises a
// proxy in place of its gossip and peer ports. A cut behaves like a dead link: TCP streams stall
// and resume later, and UDP datagrams are lost. The kernel still accepts a new connection to a
// proxy, but no data passes.
type proxyNetwork struct {
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	gate   *trafficGate
	wg     sync.WaitGroup
	// geography determines the delays between nodes. The senders' traffic is not delayed, because it reaches each node directly.
	geography Geography

	mu               sync.Mutex
	byNode           map[int]*proxy
	nodeByGossipAddr map[netip.AddrPort]int // keyed by the node's own gossip port
	open             map[io.Closer]bool
}

func newProxyNetwork() *proxyNetwork {
	ctx, cancel := context.WithCancel(context.Background())
	return &proxyNetwork{
		ctx: ctx, cancel: cancel, gate: newTrafficGate(), byNode: map[int]*proxy{}, nodeByGossipAddr: map[netip.AddrPort]int{}, open: map[io.Closer]bool{},
	}
}

// Allocate implements Network. An index that is allocated again keeps its proxy.
func (n *proxyNetwork) Allocate(node int) (Site, error) {
	n.mu.Lock()
	p := n.byNode[node]
	n.mu.Unlock()
	if p == nil {
		var err error
		if p, err = n.newProxy(node); err != nil {
			return Site{}, fmt.Errorf("proxy of node %d: %w", node+1, err)
		}
	}
	at := AnyPort()
	at.Gossip, at.Peer = p.nodeGossip.String(), p.nodePeer
	return Site{Addresses: at, ProxyRoute: &ProxyRoute{Node: node, Gossip: p.gossip.Addr().String(), Peer: p.peer.Addr().String()}}, nil
}

// directionsOf returns the directions that a cut of the node blocks.
func directionsOf(node int, others []int, cut CutDirection) (ways []direction) {
	for _, other := range others {
		if cut != Outbound {
			ways = append(ways, direction{other, node})
		}
		if cut != Inbound {
			ways = append(ways, direction{node, other})
		}
	}
	return ways
}

// Cut implements Network.
func (n *proxyNetwork) Cut(node int, others []int, cut CutDirection) error {
	n.gate.setBlocked(true, directionsOf(node, others, cut)...)
	return nil
}

// Heal implements Network.
func (n *proxyNetwork) Heal(node int, others []int) error {
	n.gate.setBlocked(false, directionsOf(node, others, BothWays)...)
	return nil
}

// Close implements Network.
func (n *proxyNetwork) Close() error {
	n.cancel()
	n.mu.Lock()
	for c := range n.open {
		_ = c.Close() // may be closed already
	}
	n.mu.Unlock()
	n.wg.Wait()
	return nil
}

// track registers c to be closed by Close. If the network is closed already, it closes c and
// returns false.
func (n *proxyNetwork) track(c io.Closer) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() != nil {
		_ = c.Close()
		return false
	}
	n.open[c] = true
	return true
}

func (n *proxyNetwork) closeTracked(c io.Closer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.open, c)
	_ = c.Close() // may be closed already
}

// portTries limits the search for a port that is free for both TCP and UDP.
const portTries = 20

// listenTCPAndUDP listens on one free loopback port with both protocols. A port from freeport may be busy for a moment,
// because freeport tests the port with a socket, and a child process that is just starting can hold a copy of that socket.
func listenTCPAndUDP() (net.Listener, *net.UDPConn, error) {
	for try := 1; ; try++ {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, nil, err
		}
		u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(l.Addr().String())))
		if err == nil {
			return l, u, nil
		}
		if err = errors.Join(err, l.Close()); try == portTries {
			return nil, nil, err
		}
	}
}
