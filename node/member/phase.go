package member

import (
	"net"
	"sync"
)

// sharedListener give the peers' connections to one gRPC server after the other: a server
// takes no more services once it serves, and closes its listener when it ends.
type sharedListener struct {
	listener net.Listener
	conns    chan net.Conn
	closed   chan struct{} // closed when from is
}

func newSharedListener(from net.Listener) *sharedListener {
	return &sharedListener{listener: from, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// acceptLoop hands connections on until the listener is closed. done ends the wait of
// one that nobody takes.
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
			_ = c.Close() // nobody has heard of it
		}
	}
}

// newServerListener is the listener of the newServerListener server.
func (p *sharedListener) newServerListener() net.Listener {
	return &serverListener{shared: p, quit: make(chan struct{})}
}

type serverListener struct {
	shared *sharedListener
	once   sync.Once
	quit   chan struct{}
}

// Accept waits for a connection, until this phase or all of them end.
func (p *serverListener) Accept() (net.Conn, error) {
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

// Close ends this phase; the port stays open for the next one.
func (p *serverListener) Close() error {
	p.once.Do(func() { close(p.quit) })
	return nil
}

// Addr is the peer port's.
func (p *serverListener) Addr() net.Addr { return p.shared.listener.Addr() }
