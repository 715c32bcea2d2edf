package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/node/internal/httpapi"
)

// limitListener limits the open connections of a port. It closes a connection beyond the limit at
// once, so that the client tries another node or retries later. netutil.LimitListener would leave
// the client waiting in the belief that it is connected.
//
// A few extra connections may be admitted briefly for health probes. Otherwise a supervisor would
// restart the node only because it has many clients.
type limitListener struct {
	net.Listener
	limit          int64
	probeAllowance int64
	open           atomic.Int64
	refused        atomic.Int64
	budget         *receiveBudget // nil: received bytes are not counted

	waitMu  sync.Mutex
	waiting int64 // the connections that may have waiting calls: see connlimit_wait.go
}

// The number of extra connections for health probes, and how long each may stay open.
const (
	probeConnections = 16
	probeLifetime    = 5 * time.Second
)

func newLimitListener(l net.Listener, limit, more int) *limitListener {
	return &limitListener{Listener: l, limit: int64(limit), probeAllowance: int64(more)}
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	cpulabel.Set() // for the next connection's goroutines
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := conn.(*net.TCPConn)
		if !ok {
			return nil, errors.Join(errors.New("accept: not a TCP connection"), conn.Close())
		}
		number := l.open.Add(1)
		if number > l.limit {
			l.refused.Add(1)
		}
		if number <= l.limit+l.probeAllowance {
			// Do not return this error: it would stop the server.
			if g, err := newCountedConn(tcp, l); err == nil {
				g.budget = l.budget
				if number > l.limit {
					err = g.limitToProbe()
				}
				if err == nil {
					return g, nil
				}
			}
		}
		l.open.Add(-1)
		_ = tcp.SetLinger(0) // reset: no data can be lost, and no socket stays behind
		_ = tcp.Close()
	}
}

// countedConn is a connection that counts against its listener's limit. It embeds *net.TCPConn for
// callers that need more than a net.Conn.
type countedConn struct {
	*net.TCPConn
	lazyReader // see connlimit_linux.go
	connBudget
	listener  *limitListener
	closeOnce sync.Once
	expiry    time.Time // latest deadline of a probe connection; zero for others
	mayWait   bool      // guarded by listener.waitMu
}

// limitToProbe makes the connection expire after probeLifetime, whatever deadlines are set later.
func (c *countedConn) limitToProbe() error {
	c.expiry = time.Now().Add(probeLifetime)
	return c.SetDeadline(c.expiry)
}

func (c *countedConn) capDeadline(t time.Time) time.Time {
	if !c.expiry.IsZero() && (t.IsZero() || t.After(c.expiry)) {
		return c.expiry
	}
	return t
}

// SetDeadline implements net.Conn.
func (c *countedConn) SetDeadline(t time.Time) error { return c.TCPConn.SetDeadline(c.capDeadline(t)) }

// SetReadDeadline implements net.Conn.
func (c *countedConn) SetReadDeadline(t time.Time) error {
	return c.TCPConn.SetReadDeadline(c.capDeadline(t))
}

// SetWriteDeadline implements net.Conn.
func (c *countedConn) SetWriteDeadline(t time.Time) error {
	return c.TCPConn.SetWriteDeadline(c.capDeadline(t))
}

// markConn tells the HTTP handlers a connection's listener, and whether the connection was admitted for health probes only.
func markConn(ctx context.Context, conn net.Conn) context.Context {
	if wrapped, ok := conn.(interface{ Unwrap() net.Conn }); ok {
		conn = wrapped.Unwrap()
	}
	g, ok := conn.(*countedConn)
	if !ok {
		return ctx
	}
	if !g.expiry.IsZero() {
		ctx = httpapi.WithOverLimit(ctx)
	}
	return context.WithValue(ctx, listenerKey{}, g.listener)
}

// throttleRead blocks until the receive budget allows a read.
func (c *countedConn) throttleRead() {
	if c.mustWait() {
		c.awaitReadable() // an idle connection must not hold a read permit
		c.awaitPermit()
	}
}

// Read implements net.Conn.
func (c *countedConn) Read(b []byte) (int, error) {
	c.throttleRead()
	n, err := c.TCPConn.Read(b)
	if !c.countRead(n) {
		err = errReceiveBudget
	}
	return n, err
}

// RemoteAddr implements net.Conn.
func (c *countedConn) RemoteAddr() net.Addr {
	if c.budget == nil {
		return c.TCPConn.RemoteAddr()
	}
	return budgetAddr{c.TCPConn.RemoteAddr(), &c.connBudget}
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.closeOnce.Do(func() {
		c.listener.open.Add(-1)
		c.releaseWait()
		c.reset(true)
	})
	return c.TCPConn.Close()
}
