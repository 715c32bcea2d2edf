package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/noreplay"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// ErrClosed means that the pool is closed.
var ErrClosed = errors.New("connections to peers are closed")

// The buffer and flow-control window sizes match the public port, where they gain 8 to 10 %.
const (
	bufferBytes = 128 << 10
	windowBytes = 4 << 20
	// maxMessageBytes limits a response: one packet with its metadata, or a page of packets.
	maxMessageBytes = 64 << 20
)

// Windows has the options that set the flow-control windows on both ends of a connection.
type Windows struct {
	Dial   []grpc.DialOption
	Server []grpc.ServerOption
}

// WideWindows returns windows that carry 100 MB/s over a round trip of 150 ms.
func WideWindows() Windows {
	const bytes = 4 * windowBytes
	return Windows{
		Dial:   []grpc.DialOption{grpc.WithInitialWindowSize(bytes), grpc.WithInitialConnWindowSize(bytes)},
		Server: []grpc.ServerOption{grpc.InitialWindowSize(bytes), grpc.InitialConnWindowSize(bytes)},
	}
}

// connectTimeout limits the total time for a new connection's handshakes. It is long enough to reach a distant node through a third
// node. Calls to an unreachable node fail sooner, because the first handshake has its own timeout, which depends on the round trip.
const connectTimeout = 4 * time.Second

// Pool caches one connection for each pair of node and address. It is safe for concurrent use.
type Pool struct {
	options []grpc.DialOption
	tls     *tls.Config
	dial    Dial
	user    func(node string) func() // see ReportUse; may be nil

	mu     sync.Mutex
	conns  map[connKey]*grpc.ClientConn
	closed bool
}

// connKey is a node id and its peer address. An empty node means any node at that address.
type connKey struct{ node, addr string }

// Dial connects to an address, as net.Dialer's DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// NewPool returns an empty pool. config is nil for connections without TLS. If the dial function is nil, the pool
// uses net.Dialer. The given dial options override the pool's defaults.
func NewPool(config *tls.Config, dial Dial, last ...grpc.DialOption) *Pool {
	creds := insecure.NewCredentials()
	if config != nil {
		creds = currentCredentials{credentials.NewTLS(config), config}
	}
	options := withWireNames()
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	} else {
		options = append(options, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }))
	}
	retry := backoff.DefaultConfig
	retry.BaseDelay, retry.MaxDelay = 50*time.Millisecond, time.Second
	options = append(options,
		grpc.WithNoProxy(), // HTTPS_PROXY leads out of the cluster's network; raft and gossip also connect directly
		grpc.WithTransportCredentials(creds), noreplay.DialOption(),
		grpc.WithReadBufferSize(bufferBytes), grpc.WithWriteBufferSize(bufferBytes),
		grpc.WithInitialWindowSize(windowBytes), grpc.WithInitialConnWindowSize(windowBytes),
		experimental.WithBufferPool(codec.NewPool()), // gRPC's own pool clears each buffer before it receives into it
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes)),
	)
	return &Pool{tls: config, dial: dial, conns: map[connKey]*grpc.ClientConn{}, options: append(options, last...)}
}

// currentCredentials dials with the TLS files as they are at that moment.
type currentCredentials struct {
	credentials.TransportCredentials
	config *tls.Config
}

// ClientHandshake implements credentials.TransportCredentials.
func (c currentCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(transport.CurrentTLS(c.config)).ClientHandshake(ctx, authority, conn)
}

// Clone implements credentials.TransportCredentials.
func (c currentCredentials) Clone() credentials.TransportCredentials { return c }

// Conn returns the connection to a node's peer port at addr. It connects on first use. Calls fail
// with UNAVAILABLE if a different node answers. node may be empty if the id is not known yet. The
// connection is shared, and the caller must not close it.
func (p *Pool) Conn(node, addr string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	to := connKey{node, addr}
	if c := p.conns[to]; c != nil {
		return c, nil
	}
	options := p.options
	if node != "" {
		options = slices.Concat(options, withAddressee(node))
		if p.user != nil {
			options = append(options, withUseReports(p.user(node))...)
		}
	}
	c, err := grpc.NewClient("passthrough:///"+addr, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to peer %s: %w", addr, err)
	}
	p.conns[to] = c
	return c, nil
}

// Peer returns a Peer service client on the connection that Conn returns.
func (p *Pool) Peer(node, addr string) (peerv1.PeerClient, error) {
	c, err := p.Conn(node, addr)
	if err != nil {
		return nil, err
	}
	return peerv1.NewPeerClient(c), nil
}

// Drop closes the connections to a node. Calls in progress fail, and the next call connects again.
func (p *Pool) Drop(node string) {
	p.closeIf(func(to connKey) bool { return to.node == node })
}

func (p *Pool) closeIf(unwanted func(connKey) bool) {
	p.mu.Lock()
	var gone []*grpc.ClientConn
	for to, c := range p.conns {
		if unwanted(to) {
			gone = append(gone, c)
			delete(p.conns, to)
		}
	}
	p.mu.Unlock()
	for _, c := range gone {
		_ = c.Close() // fails only if it is already closed
	}
}

// Close closes all connections and ends their calls. A second call does nothing.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.closeIf(func(connKey) bool { return true })
}
