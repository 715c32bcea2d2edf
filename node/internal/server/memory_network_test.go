package server

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/internal/testkit"
)

// memoryListener is a port in memory.
type memoryListener struct {
	*bufconn.Listener
	at netip.AddrPort
}

func listenInMemory(address string) *memoryListener {
	return &memoryListener{bufconn.Listen(64 * kib), netip.MustParseAddrPort(address)}
}

func (l *memoryListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

// memoryNetwork connects the nodes in a bubble.
type memoryNetwork struct{ listeners, gossip sync.Map } // by address

func (n *memoryNetwork) listen(address string) (net.Listener, error) {
	l := listenInMemory(address)
	n.listeners.Store(address, l)
	return l, nil
}

func (n *memoryNetwork) dial(ctx context.Context, _, address string) (net.Conn, error) {
	if l, ok := n.listeners.Load(address); ok {
		return l.(*memoryListener).DialContext(ctx)
	}
	return nil, syscall.ECONNREFUSED
}

func (n *memoryNetwork) listenGossip(at netip.AddrPort) (gossip.Port, error) {
	l, _ := n.listen(at.String())
	p := &memoryGossip{network: n, at: at, listener: l, packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn)}
	n.gossip.Store(at.String(), p)
	p.accepting.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			p.streams <- conn
		}
	})
	return p, nil
}

// memoryGossip implements gossip.Port.
type memoryGossip struct {
	network   *memoryNetwork
	at        netip.AddrPort
	listener  net.Listener
	packets   chan *memberlist.Packet
	streams   chan net.Conn
	accepting sync.WaitGroup
}

func (p *memoryGossip) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p *memoryGossip) StreamCh() <-chan net.Conn           { return p.streams }
func (p *memoryGossip) GetAutoBindPort() int                { return int(p.at.Port()) }

func (p *memoryGossip) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if to, ok := p.network.gossip.Load(a.Addr); ok {
		select {
		case to.(*memoryGossip).packets <- &memberlist.Packet{Buf: slices.Clone(b), From: net.UDPAddrFromAddrPort(p.at), Timestamp: time.Now()}:
		default:
		}
	}
	return time.Now(), nil
}

func (p *memoryGossip) Shutdown() error {
	defer p.accepting.Wait()
	return p.listener.Close()
}

// connect configures a node to use this in-memory network instead of real ports. The node gets the given host address.
func (n *memoryNetwork) connect(in *instance, host string) {
	cfg := &in.cfg
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer, cfg.Limits.Linger = host+":1", host+":2", host+":3", host+":4", 0
	in.hooks.Network = &Network{Gossip: netip.MustParseAddrPort(cfg.Gossip), Peer: cfg.Peer, Dial: n.dial, Listen: n.listen, ListenGossip: n.listenGossip}
}

// useMemoryNetwork gives a single node a network of its own.
func useMemoryNetwork(in *instance) { new(memoryNetwork).connect(in, "127.0.0.1") }

// dialInMemory returns a gRPC client of a port in memory.
func dialInMemory(t *testing.T, port net.Listener, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///node", append(options, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return port.(*memoryListener).DialContext(ctx) }))...)
	testkit.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}
