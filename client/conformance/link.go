package conformance

import (
	"net"
	"sync/atomic"
	"time"
)

// farDelay delays the responses of a node that the script has declared distant.
const farDelay = 250 * time.Millisecond

// link is the network between the client and one node.
type link struct{ far, cut atomic.Bool }

// step executes a script step that changes the link, such as the "is far" in `node 1 is far`. It returns false for an unknown step.
func (l *link) step(text string) bool {
	switch text {
	case "is far":
		l.far.Store(true)
	case "is cut off", "is back":
		l.cut.Store(text == "is cut off")
	default:
		return false
	}
	return true
}

type linkListener struct {
	net.Listener
	link *link
}

func (l linkListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &linkConn{Conn: conn, link: l.link}, nil
}

// linkConn is the node's end of a connection. Once it has dropped any bytes because the link was cut, it drops all later bytes too.
type linkConn struct {
	net.Conn
	link *link
	dead atomic.Bool
}

func (c *linkConn) swallows() bool {
	if c.link.cut.Load() {
		c.dead.Store(true)
	}
	return c.dead.Load()
}

func (c *linkConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.swallows() {
			return n, err
		}
	}
}

func (c *linkConn) Write(b []byte) (int, error) {
	if c.link.far.Load() {
		time.Sleep(farDelay)
	}
	if c.swallows() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
