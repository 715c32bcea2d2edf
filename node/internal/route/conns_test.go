package route

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// breakableConns are a node's connections to others, which a test may break.
type breakableConns struct {
	mu    sync.Mutex
	open  []net.Conn
	dials map[string]int // by address
	delay atomic.Pointer[writeDelay]
}

// writeDelay stops a connection at the first write that contains the text, until ended is closed.
type writeDelay struct {
	text  []byte
	ended chan struct{}
}

type delayedConn struct {
	net.Conn
	delay *atomic.Pointer[writeDelay]
}

func (c delayedConn) Write(b []byte) (int, error) {
	if d := c.delay.Load(); d != nil && bytes.Contains(b, d.text) {
		<-d.ended
	}
	return c.Conn.Write(b)
}

// delayWritesWith delays all messages that contain the text, and those behind them, until the returned function is called.
func (x *breakableConns) delayWritesWith(text string) (end func()) {
	d := &writeDelay{[]byte(text), make(chan struct{})}
	x.delay.Store(d)
	return sync.OnceFunc(func() { close(d.ended) })
}

func (x *breakableConns) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		c = delayedConn{c, &x.delay}
		x.mu.Lock()
		x.open = append(x.open, c)
		x.dials[addr]++
		x.mu.Unlock()
	}
	return c, err
}

// cut breaks all connections. The next call connects again.
func (x *breakableConns) cut() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range x.open {
		_ = c.Close()
	}
	x.open = nil
}

// dialed returns the number of connections made to a node.
func (x *breakableConns) dialed(n *testNode) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.dials[n.addr]
}

func (n *testNode) links() (list []*forwardLink) {
	n.router.mu.Lock()
	defer n.router.mu.Unlock()
	for _, l := range n.router.links {
		list = append(list, l)
	}
	return list
}

// empty fails the test unless a closed link has released all of its credit.
func (l *forwardLink) empty(t testing.TB) {
	t.Helper()
	<-l.stopped
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, left := range l.loads {
		if left != (partitionLoad{}) {
			t.Errorf("link to %s: %d packets and %d bytes of partition %d are counted after the end", l.node.ID, left.packets, left.bytes, p)
		}
	}
}
