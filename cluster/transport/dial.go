package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

var errUnknownAddress = errors.New("address unknown")

// dial connects to a node and exchanges hellos. It uses the same relay as the raft connection, if any. The
// transport tracks the connection, so close it with closeConn.
func (t *Transport) dial(ctx context.Context, n identity.NodeID, kind ConnKind) (*dialledConn, string, error) {
	return t.dialVia(ctx, n, kind, t.relayOf(n))
}

// dialVia connects to a node through the given relay node, and exchanges hellos. The zero id means no relay. Close the result with closeConn.
func (t *Transport) dialVia(ctx context.Context, n identity.NodeID, kind ConnKind, via identity.NodeID) (*dialledConn, string, error) {
	if t.cluster.Load().IsZero() {
		return nil, "", fmt.Errorf("dial %s: %w", n, ErrNotMember)
	}
	address, ok := t.cfg.Address(n)
	if !ok {
		return nil, "", fmt.Errorf("dial %s: %w", n, errUnknownAddress)
	}
	ctx, cancel := context.WithTimeout(ctx, t.dialTimeout(n, via))
	defer cancel()
	raw, err := t.open(ctx, n, address, via)
	if err != nil {
		return nil, address, fmt.Errorf("dial %s: %w", n, err)
	}
	if !t.track(raw) {
		_ = raw.Close()
		return nil, address, ErrStopped
	}
	conn, err := t.handshake(ctx, raw, address, n, kind)
	if err != nil {
		t.closeConn(raw)
		return nil, address, fmt.Errorf("connect to %s at %s: %w", n, address, err)
	}
	return conn, address, nil
}

// dialTimeout limits the time until a connection has completed its TLS handshake.
func (t *Transport) dialTimeout(n, via identity.NodeID) time.Duration {
	limit := t.allow(n, t.cfg.DialTimeout)
	if via != direct {
		limit += 2 * t.allow(via, t.cfg.DialTimeout)
	}
	return limit
}

// open connects to the port of node n.
func (t *Transport) open(ctx context.Context, n identity.NodeID, address string, via identity.NodeID) (net.Conn, error) {
	switch {
	case via != direct:
		return t.openTunnel(ctx, n, via)
	case t.cfg.Dial != nil:
		return t.cfg.Dial(ctx, "tcp", address)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// dialledConn is a connection with the hello that its peer replied with.
type dialledConn struct {
	conn  net.Conn
	hello Hello
}

// handshake sends this node's hello and checks the reply.
func (t *Transport) handshake(ctx context.Context, raw net.Conn, address string, n identity.NodeID, kind ConnKind) (*dialledConn, error) {
	// The peer may have to wait for an earlier connection to end.
	if err := raw.SetDeadline(time.Now().Add(t.cfg.HelloTimeout)); err != nil {
		return nil, err
	}
	conn, err := t.clientTLS(ctx, raw, address)
	if err != nil {
		return nil, err
	}
	own := t.ownHello(kind, n, true)
	if err := writeBlock(conn, magic[:], own.append(nil)); err != nil {
		return nil, fmt.Errorf("write hello: %w", err)
	}
	b, err := readBlock(conn)
	if err != nil {
		return nil, fmt.Errorf("read answer: %w", err)
	}
	h, r, err := parseHelloReply(b)
	if err != nil {
		return nil, err
	}
	if r != nil {
		r.ByPeer = true
		t.metrics.refused.Inc()
		return nil, r
	}
	h.Kind, h.Remote, h.TLS = kind, conn.RemoteAddr(), tlsState(conn)
	return &dialledConn{conn, h}, t.acceptHelloReply(h, n)
}

// acceptHelloReply checks and records the hello of the dialled peer.
func (t *Transport) acceptHelloReply(h Hello, n identity.NodeID) error {
	if err := t.checkOutboundHello(h, n); err != nil {
		t.metrics.refused.Inc()
		return asRefusal(err)
	}
	if _, ok := t.incarnations.record(h); !ok {
		return asRefusal(fmt.Errorf("%w: node %s has started again since this hello", ErrCopied, h.Node))
	}
	t.notifyHello(h)
	return nil
}

func (t *Transport) notifyHello(h Hello) {
	if t.cfg.OnHello != nil {
		t.cfg.OnHello(h)
	}
}

// closeConn closes a connection that dial returned.
func (t *Transport) closeConn(c net.Conn) {
	c = withoutTLS(c) // its close notification could block
	t.untrack(c)
	_ = c.Close()
}
