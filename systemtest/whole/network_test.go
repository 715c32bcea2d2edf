package whole

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/cluster/gossip"
)

// network connects network cards in memory.
type network struct {
	mu      sync.Mutex
	streams map[string]*listener
	packets map[string]*gossipSocket
	conns   map[*conn]struct{} // both ends
	dialled int
	traffic *traffic // nil unless the messages are counted
}

// networkCard is one process's access to the network. Killing the process unplugs its card; the
// next process on the host gets a new one.
type networkCard struct {
	net  *network
	host string

	unplugged, frozen, inboundBlocked bool         // guarded by net.mu
	ignored                           *networkCard // guarded by net.mu

	lagsUntil atomic.Int64 // each read is delayed until this time, in Unix nanoseconds
}

func newNetwork() *network {
	return &network{streams: map[string]*listener{}, packets: map[string]*gossipSocket{}, conns: map[*conn]struct{}{}}
}

func (n *network) card(host string) *networkCard { return &networkCard{net: n, host: host} }

func tcp(addr string) *net.TCPAddr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)) }

func (c *networkCard) dial(_ context.Context, _, addr string) (net.Conn, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	to, l := tcp(addr), n.streams[addr]
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: to, Err: syscall.ECONNREFUSED}
	if c.unplugged || l == nil {
		return nil, refused
	}
	n.dialled++
	here, there := newConns(&net.TCPAddr{IP: net.ParseIP(c.host), Port: 10_000 + n.dialled%50_000}, to)
	here.card, here.peer, there.card, there.peer = c, l.card, l.card, c
	if len(l.arrived) == cap(l.arrived) {
		return nil, refused
	}
	for _, end := range []*conn{here, there} {
		end.in.frozen = c.frozen || l.card.frozen || end.card.inboundBlocked || end.card.ignored == end.peer
		n.conns[end] = struct{}{}
		end.closed = func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			delete(n.conns, end)
		}
	}
	if n.traffic != nil && c.host != clientHost {
		n.traffic.watch(here, there, to.Port)
	}
	l.arrived <- there
	return here, nil
}

// eachConn calls f for each of the card's connections, with net.mu held.
func (c *networkCard) eachConn(f func(*conn)) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for end := range c.net.conns {
		if end.card == c {
			f(end)
		}
	}
}

// freeze stops or resumes all traffic of the card, as if its host were suspended.
func (c *networkCard) freeze(yes bool) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.frozen = yes
	for end := range c.net.conns {
		if end.card == c || end.peer == c { // the card may have closed its own end while its last bytes were frozen
			end.in.freeze(yes)
			end.out.freeze(yes)
		}
	}
}

// blockInbound stops or resumes the card's inbound stream traffic. Outbound traffic continues.
func (c *networkCard) blockInbound(yes bool) {
	c.net.mu.Lock()
	c.inboundBlocked = yes
	c.net.mu.Unlock()
	c.eachConn(func(end *conn) { end.in.freeze(yes) })
}

// ignore stops the inbound stream traffic from one other card. With nil, it resumes that traffic.
func (c *networkCard) ignore(peer *networkCard) {
	c.net.mu.Lock()
	c.ignored = peer
	c.net.mu.Unlock()
	c.eachConn(func(end *conn) { end.in.freeze(end.peer == peer) })
}

// unplug resets the card's connections, closes its listeners, and refuses new ones.
func (c *networkCard) unplug() {
	n := c.net
	n.mu.Lock()
	c.unplugged = true
	for addr, l := range n.streams {
		if l.card == c {
			delete(n.streams, addr)
			l.close()
		}
	}
	for addr, p := range n.packets {
		if p.card == c {
			delete(n.packets, addr)
		}
	}
	n.mu.Unlock()
	c.eachConn((*conn).reset)
}

// listener is a net.Listener in memory.
type listener struct {
	card    *networkCard
	addr    *net.TCPAddr
	arrived chan *conn
	once    sync.Once
	closed  chan struct{}
}

func (c *networkCard) listen(addr string) (net.Listener, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.unplugged || n.streams[addr] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: tcp(addr), Err: syscall.EADDRINUSE}
	}
	l := &listener{card: c, addr: tcp(addr), arrived: make(chan *conn, 64), closed: make(chan struct{})}
	n.streams[addr] = l
	return l, nil
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrived:
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
}

func (l *listener) close() {
	l.once.Do(func() {
		close(l.closed)
		for {
			select {
			case c := <-l.arrived:
				c.reset()
			default:
				return
			}
		}
	})
}

// Close implements net.Listener.
func (l *listener) Close() error {
	n := l.card.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.streams[l.addr.String()] == l {
		delete(n.streams, l.addr.String())
	}
	l.close()
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }

// gossipSocket is a gossip.Port in memory.
type gossipSocket struct {
	card    *networkCard
	at      netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
	l       net.Listener
	pump    sync.WaitGroup
}

func (c *networkCard) gossip(at netip.AddrPort) (gossip.Port, error) {
	l, err := c.listen(at.String())
	if err != nil {
		return nil, err
	}
	p := &gossipSocket{card: c, at: at, packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn), l: l}
	c.net.mu.Lock()
	c.net.packets[at.String()] = p
	c.net.mu.Unlock()
	p.pump.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.streams <- c
		}
	})
	return p, nil
}

func (p *gossipSocket) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p *gossipSocket) StreamCh() <-chan net.Conn           { return p.streams }
func (p *gossipSocket) GetAutoBindPort() int                { return int(p.at.Port()) }

// WriteToAddress sends a datagram. It is lost if nobody listens or the receiver's queue is full.
func (p *gossipSocket) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	n := p.card.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.traffic != nil {
		n.traffic.countGossip(p.card.host)
	}
	now := time.Now()
	to := n.packets[a.Addr]
	if p.card.unplugged || p.card.frozen || to == nil || to.card.frozen {
		return now, nil
	}
	select {
	case to.packets <- &memberlist.Packet{Buf: append([]byte(nil), b...), From: net.UDPAddrFromAddrPort(p.at), Timestamp: now}:
	default:
	}
	return now, nil
}

// Shutdown closes the socket.
func (p *gossipSocket) Shutdown() error {
	err := p.l.Close()
	n := p.card.net
	n.mu.Lock()
	if n.packets[p.at.String()] == p {
		delete(n.packets, p.at.String())
	}
	n.mu.Unlock()
	p.pump.Wait()
	return err
}
