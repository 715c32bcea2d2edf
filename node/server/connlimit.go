package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/node/api"
)

// limitListener is a port that has so many connections at most. One more is ended at once:
// who is refused goes on at another node, or comes back; who is left to wait, as
// netutil.LimitListener does, believes that it is connected.
//
// Some more may be let in for a moment, for those who only ask how the node is: who
// restarts a node that does not answer them would do so because of its clients.
type limitListener struct {
	net.Listener
	limit          int64
	probeAllowance int64
	open           atomic.Int64
	refused        atomic.Int64
	budget         *receiveBudget // nil: nobody counts
}

// How many are let in for a probeLifetime, and how long that is.
const (
	probeConnections = 16
	probeLifetime    = 5 * time.Second
)

func newLimitListener(l net.Listener, limit, more int) *limitListener {
	return &limitListener{Listener: l, limit: int64(limit), probeAllowance: int64(more)}
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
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
			// An error here would end the server.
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
		_ = tcp.SetLinger(0) // nothing was said that could be lost, and nothing of it stays
		_ = tcp.Close()
	}
}

// countedConn is a connection that counts. It is a *net.TCPConn to whoever asks for more
// than a net.Conn.
type countedConn struct {
	*net.TCPConn
	lazyReader // see crowd_linux.go
	connBudget
	listener  *limitListener
	closeOnce sync.Once
	expiry    time.Time // it may stay; zero: for as long as it likes
}

// limitToProbe has the connection end after a moment, whatever deadlines are set.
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

// markProbeConn tells HTTP's handlers who is here for a moment only.
func markProbeConn(ctx context.Context, conn net.Conn) context.Context {
	if g, ok := conn.(*countedConn); ok && !g.expiry.IsZero() {
		return api.WithCrowd(ctx)
	}
	return ctx
}

// throttleRead returns when the connection may be read from.
func (c *countedConn) throttleRead() {
	if c.mustWait() {
		c.awaitReadable() // else it would keep others waiting, and bring nothing
		c.awaitTurn()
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
		c.reset(true)
	})
	return c.TCPConn.Close()
}
