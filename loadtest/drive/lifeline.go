package drive

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
)

// killableDialer has a client's connections, so that it can die as a process does: what
// was not sent yet never is, the other side is told nothing but that the
// connection is gone, and there is no way back.
type killableDialer struct {
	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	killed bool
}

// errWorkerKilled is what a dead worker's client gets.
var errWorkerKilled = errors.New("this worker is dead")

func newKillableDialer() *killableDialer { return &killableDialer{conns: make(map[net.Conn]struct{})} }

// dial is for client.WithDialer.
func (l *killableDialer) dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", address, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.killed {
		_ = c.Close()
		return nil, errWorkerKilled
	}
	l.conns[c] = struct{}{}
	return &killableConn{Conn: c, dialer: l}, nil
}

// kill ends all connections without a word, and allows no new ones. When it
// returns nothing more is sent.
func (l *killableDialer) kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killed = true
	for c := range l.conns {
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // a reset, and not the rest of what was to be sent
		}
		_ = c.Close()
	}
	clear(l.conns)
}

type killableConn struct {
	net.Conn

	dialer *killableDialer
}

// Close forgets the connection.
func (c *killableConn) Close() error {
	c.dialer.mu.Lock()
	delete(c.dialer.conns, c.Conn)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}
