package member

import (
	"net"
	"sync"

	"github.com/waystation/waystation/internal/cpulabel"
)

// sharedListener passes the peer port's connections to one gRPC server after another. It is needed
// because a gRPC server accepts no new services once it serves, and closes its listener when it
// stops.
type sharedListener struct {
	listener net.Listener
	conns    chan net.Conn
	closed   chan struct{} // closed when listener is closed
}

func newSharedListener(from net.Listener) *sharedListener {
	return &sharedListener{listener: from, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// acceptLoop passes on connections until the listener is closed. Once done is closed, it closes
// connections that no server accepts.
func (p *sharedListener) acceptLoop(done <-chan struct{}) {
	defer close(p.closed)
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		select {
		case p.conns <- c:
		case <-done:
			_ = c.Close() // no server has seen it
		}
	}
}

// newServerListener returns the listener for the next server.
func (p *sharedListener) newServerListener() net.Listener {
	return &serverListener{shared: p, quit: make(chan struct{})}
}

type serverListener struct {
	shared *sharedListener
	once   sync.Once
	quit   chan struct{}
}

// Accept waits for a connection, until this listener or the shared one is closed.
func (p *serverListener) Accept() (net.Conn, error) {
	cpulabel.Set() // for the next connection's goroutines
	select {
	case <-p.quit:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-p.shared.conns:
		return c, nil
	case <-p.quit:
	case <-p.shared.closed:
	}
	return nil, net.ErrClosed
}

// Close closes this listener. The port stays open for the next server.
func (p *serverListener) Close() error {
	p.once.Do(func() { close(p.quit) })
	return nil
}

// Addr returns the address of the peer port.
func (p *serverListener) Addr() net.Addr { return p.shared.listener.Addr() }
