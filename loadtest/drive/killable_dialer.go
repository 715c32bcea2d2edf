package drive

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
)

// killableDialer tracks a client's connections so that the client can be killed like a process:
// unsent data is dropped, the peer sees only a reset, and the client cannot reconnect.
type killableDialer struct {
	mu     sync.Mutex
	conns  []net.Conn // all connections; closed connections are not removed, because there are few
	killed bool
}

// errWorkerKilled is returned to the client of a killed worker.
var errWorkerKilled = errors.New("this worker was killed")

// dial is the function for client.WithDialer.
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
	l.conns = append(l.conns, c)
	return c, nil
}

// kill resets all connections and refuses new ones. Nothing is sent after it returns.
func (l *killableDialer) kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killed = true
	for _, c := range l.conns {
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // reset the connection and drop unsent data
		}
		_ = c.Close()
	}
}
