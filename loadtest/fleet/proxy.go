package fleet

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/freeport"
)

// proxy forwards the other nodes' traffic to one node.
type proxy struct {
	network *proxyNetwork
	node    int
	// nodeGossip and nodePeer are the node's own addresses.
	nodeGossip netip.AddrPort
	nodePeer   string

	gossip, peer net.Listener
	udp          *net.UDPConn

	mu sync.Mutex
	// senderSockets holds, for each other node, the socket from which its datagrams are forwarded.
	// Replies to that socket go back to that node.
	senderSockets map[int]*net.UDPConn
}

const (
	preambleTimeout    = 5 * time.Second
	dialTimeout        = 5 * time.Second
	hangupPollInterval = 50 * time.Millisecond
	bufferSize         = 64 << 10
)

// newProxy chooses a node's ports and starts a proxy for them.
func (n *proxyNetwork) newProxy(node int) (*proxy, error) {
	gossipAt, err1 := freeport.Addr()
	peerAt, err2 := freeport.Addr()
	err := cmp.Or(err1, err2)
	if err != nil {
		return nil, err
	}
	p := &proxy{network: n, node: node, nodeGossip: netip.MustParseAddrPort(gossipAt), nodePeer: peerAt, senderSockets: map[int]*net.UDPConn{}}
	if p.gossip, p.udp, err = listenTCPAndUDP(); err != nil {
		return nil, err
	}
	if p.peer, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, errors.Join(err, p.gossip.Close(), p.udp.Close())
	}
	n.mu.Lock()
	n.byNode[node], n.nodeByGossipAddr[p.nodeGossip] = p, node
	n.mu.Unlock()
	for l, to := range map[net.Listener]string{p.gossip: gossipAt, p.peer: peerAt} {
		if n.track(l) {
			n.wg.Go(func() { p.acceptLoop(l, to) })
		}
	}
	if n.track(p.udp) {
		n.wg.Go(func() { eachDatagram(p.udp, p.forwardDatagram) })
	}
	return p, nil
}

// acceptLoop accepts the connections for one of the node's ports.
func (p *proxy) acceptLoop(l net.Listener, to string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		if p.network.track(c) {
			p.network.wg.Go(func() {
				p.serveConn(c, to)
				p.network.closeTracked(c)
			})
		}
	}
}

// serveConn forwards one connection to the node.
func (p *proxy) serveConn(c net.Conn, to string) {
	_ = c.SetReadDeadline(time.Now().Add(preambleTimeout)) // the read reports any error
	in := bufio.NewReaderSize(c, bufferSize)
	from, err := readPreamble(in)
	if err != nil || !p.waitReachable(c, in, from) {
		return
	}
	d, err := net.DialTimeout("tcp", to, dialTimeout)
	if err != nil || !p.network.track(d) {
		return
	}
	defer p.network.closeTracked(d)
	var both sync.WaitGroup
	both.Go(func() { p.copyStream(direction{from, p.node}, d, in, c) })
	both.Go(func() { p.copyStream(direction{p.node, from}, c, d, d) })
	both.Wait()
}

// waitReachable waits until both directions are open, as a TCP handshake would need. It returns
// false if the dialing node hangs up or the network closes first.
func (p *proxy) waitReachable(c net.Conn, in *bufio.Reader, from int) bool {
	for {
		open, changed := p.network.gate.isOpen(direction{from, p.node}, direction{p.node, from})
		if open {
			return c.SetReadDeadline(time.Time{}) == nil
		}
		_ = c.SetReadDeadline(time.Now().Add(hangupPollInterval)) // the read reports any error
		if n := in.Buffered(); n < in.Size() {
			if _, err := in.Peek(n + 1); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return false
			}
		}
		if !cadence.SleepOrWake(p.network.ctx, hangupPollInterval, changed) {
			return false
		}
	}
}

// copyStream copies from in to out, and stalls while the direction is blocked. back is the
// connection that in reads from.
func (p *proxy) copyStream(w direction, out net.Conn, in io.Reader, back net.Conn) {
	if line := p.network.geography.line(w); line != nil {
		far, err := line.Carry(p.network.ctx, in)
		if err != nil {
			_ = back.Close() // the node will reconnect
			return
		}
		defer far.Close()
		in = far
	}
	b := make([]byte, bufferSize)
	for {
		n, err := in.Read(b)
		if !p.network.gate.waitOpen(p.network.ctx, w) {
			return
		}
		if n > 0 {
			if _, err := out.Write(b[:n]); err != nil {
				_ = back.Close() // the receiver is gone
				return
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			if half, ok := out.(*net.TCPConn); ok {
				_ = half.CloseWrite() // fails only if it is closed already
			}
			return
		case err != nil:
			_ = out.Close() // the sender's connection broke
			return
		}
	}
}

// eachDatagram passes each datagram and its sender to the callback, until u is closed.
func eachDatagram(u *net.UDPConn, do func(data []byte, at netip.AddrPort)) {
	b := make([]byte, bufferSize)
	for {
		n, at, err := u.ReadFromUDPAddrPort(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil { // ignore other errors, which may only mean that an earlier datagram had no listener
			do(b[:n], at)
		}
	}
}

// forwardDatagram forwards a UDP datagram from another node to the node behind this proxy.
func (p *proxy) forwardDatagram(data []byte, at netip.AddrPort) {
	from, known := p.network.nodeAt(at)
	if !known {
		return
	}
	if u := p.senderSocket(from, at); u != nil {
		p.network.sendDatagram(direction{from, p.node}, u, data, p.nodeGossip)
	}
}

// sendDatagram sends a datagram, or drops it if its direction is blocked. The caller may reuse the buffer.
func (n *proxyNetwork) sendDatagram(w direction, u *net.UDPConn, data []byte, to netip.AddrPort) {
	if open, _ := n.gate.isOpen(w); !open {
		return
	}
	data = bytes.Clone(data)
	deliver := func() { _, _ = u.WriteToUDPAddrPort(data, to) } // UDP may lose datagrams
	if line := n.geography.line(w); line != nil {
		line.Send(len(data), deliver)
	} else {
		deliver()
	}
}

func (n *proxyNetwork) nodeAt(at netip.AddrPort) (node int, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	node, known = n.nodeByGossipAddr[netip.AddrPortFrom(at.Addr().Unmap(), at.Port())]
	return node, known
}

// senderSocket returns the socket that forwards a node's datagrams. It returns nil if the socket
// cannot be opened or the network is closed.
func (p *proxy) senderSocket(from int, back netip.AddrPort) *net.UDPConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if u := p.senderSockets[from]; u != nil {
		return u
	}
	u, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil || !p.network.track(u) {
		return nil
	}
	p.senderSockets[from] = u
	p.network.wg.Go(func() { p.forwardReplies(u, from, back) })
	return u
}

// forwardReplies forwards the node's UDP replies to another node.
func (p *proxy) forwardReplies(u *net.UDPConn, to int, at netip.AddrPort) {
	eachDatagram(u, func(data []byte, _ netip.AddrPort) { p.network.sendDatagram(direction{p.node, to}, p.udp, data, at) })
}
