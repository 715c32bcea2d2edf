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

func newLimitListener(l net.Listener, most, more int) *limitListener {
	return &limitListener{Listener: l, limit: int64(most), probeAllowance: int64(more)}
}

// Accept implements net.Listener.
func (c *limitListener) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := conn.(*net.TCPConn)
		if !ok {
			return nil, errors.Join(errors.New("accept: not a TCP connection"), conn.Close())
		}
		number := c.open.Add(1)
		if number > c.limit {
			c.refused.Add(1)
		}
		if number <= c.limit+c.probeAllowance {
			// An error here would end the server.
			if g, err := newCountedConn(tcp, c); err == nil {
				g.budget = c.budget
				if number > c.limit {
					err = g.limitToProbe()
				}
				if err == nil {
					return g, nil
				}
			}
		}
		c.open.Add(-1)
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
func (g *countedConn) limitToProbe() error {
	g.expiry = time.Now().Add(probeLifetime)
	return g.SetDeadline(g.expiry)
}

func (g *countedConn) capDeadline(t time.Time) time.Time {
	if !g.expiry.IsZero() && (t.IsZero() || t.After(g.expiry)) {
		return g.expiry
	}
	return t
}

// SetDeadline implements net.Conn.
func (g *countedConn) SetDeadline(t time.Time) error { return g.TCPConn.SetDeadline(g.capDeadline(t)) }

// SetReadDeadline implements net.Conn.
func (g *countedConn) SetReadDeadline(t time.Time) error {
	return g.TCPConn.SetReadDeadline(g.capDeadline(t))
}

// SetWriteDeadline implements net.Conn.
func (g *countedConn) SetWriteDeadline(t time.Time) error {
	return g.TCPConn.SetWriteDeadline(g.capDeadline(t))
}

// markProbeConn tells HTTP's handlers who is here for a moment only.
func markProbeConn(ctx context.Context, conn net.Conn) context.Context {
	if g, ok := conn.(*countedConn); ok && !g.expiry.IsZero() {
		return api.WithCrowd(ctx)
	}
	return ctx
}

// throttleRead returns when the connection may be read from.
func (g *countedConn) throttleRead() {
	if g.mustWait() {
		g.awaitReadable() // else it would keep others waiting, and bring nothing
		g.awaitTurn()
	}
}

// Read implements net.Conn.
func (g *countedConn) Read(b []byte) (int, error) {
	g.throttleRead()
	n, err := g.TCPConn.Read(b)
	if !g.countRead(n) {
		err = errReceiveBudget
	}
	return n, err
}

// RemoteAddr implements net.Conn.
func (g *countedConn) RemoteAddr() net.Addr {
	if g.budget == nil {
		return g.TCPConn.RemoteAddr()
	}
	return budgetAddr{g.TCPConn.RemoteAddr(), &g.connBudget}
}

// Close implements net.Conn.
func (g *countedConn) Close() error {
	g.closeOnce.Do(func() {
		g.listener.open.Add(-1)
		g.reset(true)
	})
	return g.TCPConn.Close()
}
