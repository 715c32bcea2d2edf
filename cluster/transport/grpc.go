package transport

import (
	"crypto/tls"
	"net"
)

// grpcListener passes the HTTP/2 connections that the transport accepted to a gRPC server.
type grpcListener struct {
	addr  net.Addr
	conns *handoff[net.Conn]
}

func newGRPCListener(addr net.Addr, backlog int) *grpcListener {
	return &grpcListener{addr: addr, conns: newHandoff[net.Conn](backlog)}
}

// Accept waits for a connection, until Close or the transport's Stop.
func (l *grpcListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns.items:
		return c, nil
	case <-l.conns.closed:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes the connections that were not accepted. The port stays open,
// because the transport owns it.
func (l *grpcListener) Close() error {
	l.conns.close(net.ErrClosed, func(c net.Conn) { _ = c.Close() })
	return nil
}

// Addr returns the transport's address.
func (l *grpcListener) Addr() net.Addr { return l.addr }

// replayConn replays the bytes that protocol detection has consumed.
type replayConn struct {
	net.Conn
	first []byte
}

// Read returns the consumed bytes first. It is not safe for concurrent use.
func (c *replayConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

// ConnectionState returns the TLS state, or the zero value without TLS.
func (c *replayConn) ConnectionState() tls.ConnectionState {
	if s := tlsState(c.Conn); s != nil {
		return *s
	}
	return tls.ConnectionState{}
}

func tlsState(c net.Conn) *tls.ConnectionState {
	s, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil
	}
	return new(s.ConnectionState())
}
