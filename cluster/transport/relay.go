package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

// On a ConnRelay connection, both sides first exchange hellos. The dialler then sends the id of the node that it wants
// to reach. The relay connects to that node and answers with the byte relayReady, or else closes the connection. It
// then copies bytes in both directions. The two ends exchange their own hellos, inside their own TLS.
const relayReady = 1

var errNoRelay = errors.New("the relay has no link to the node")

// tunnel is a connection through a relay node. The wrapper hides the TLS connection to the relay, so that no caller unwraps it.
type tunnel struct{ net.Conn }

// Close closes the connection without a TLS close notification, because sending the notification could block.
func (c *tunnel) Close() error { return withoutTLS(c.Conn).Close() }

// openTunnel connects to the port of node n through the given relay. The connection is not tracked.
func (t *Transport) openTunnel(ctx context.Context, n, via identity.NodeID) (net.Conn, error) {
	dialled, _, err := t.dialVia(ctx, via, ConnRelay, direct)
	if err != nil {
		return nil, err
	}
	conn := &tunnel{dialled.conn}
	defer t.untrack(withoutTLS(dialled.conn))
	if err := requestRelay(conn, n); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("ask %s to relay: %w", via, err)
	}
	return conn, nil
}

// requestRelay asks the relay to connect to node n. It uses the deadline that was set for the hellos, and then clears that deadline.
func requestRelay(conn net.Conn, n identity.NodeID) error {
	if _, err := conn.Write(n[:]); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil || answer[0] != relayReady {
		return errors.Join(errNoRelay, err)
	}
	return conn.SetDeadline(time.Time{})
}

// admitRelay replies to the hello of a ConnRelay connection, and then serves it. A peer may have several such connections at once.
func (t *Transport) admitRelay(raw, conn net.Conn, h Hello) {
	if err := t.checkInboundHello(h); err != nil {
		t.refuse(conn, h, err)
	} else if writeBlock(conn, nil, appendHelloReply(nil, nil, t.ownHello(h.Kind, h.Node, false))) == nil {
		t.serveRelay(raw, conn)
	}
}

// serveRelay copies data between two peers until either closes its connection. It dials only the known address of
// a directly connected node, so a detour never has a second relay.
func (t *Transport) serveRelay(raw, conn net.Conn) {
	var n identity.NodeID
	if _, err := io.ReadFull(conn, n[:]); err != nil {
		return // the peer has only tested the link
	}
	p := (*t.peers.Load())[n]
	if p == nil || !p.hasSteadyLink() {
		return
	}
	_, address := p.path()
	ctx, cancel := context.WithTimeout(t.ctx, t.dialTimeout(n, direct))
	defer cancel()
	onward, err := t.open(ctx, n, address, direct)
	if err != nil {
		return
	}
	defer t.closeConn(onward)
	if _, err := conn.Write([]byte{relayReady}); err != nil || !t.track(onward) || conn.SetDeadline(time.Time{}) != nil {
		return
	}
	pump := func(to, from net.Conn) {
		_, _ = io.Copy(&discardOnceBroken{to: to}, from) // ignore the error, because the two peers detect and report it
		_, _ = raw.Close(), onward.Close()
	}
	var back sync.WaitGroup
	back.Go(func() { pump(conn, onward) })
	pump(onward, conn)
	back.Wait()
}

// discardOnceBroken drops what cannot be written. A peer that has closed its connection may have sent an answer first. Only the
// copy in that direction may end the relay, once it has passed the answer on.
type discardOnceBroken struct {
	to     io.Writer
	broken bool
}

func (w *discardOnceBroken) Write(p []byte) (int, error) {
	if !w.broken {
		_, err := w.to.Write(p)
		w.broken = err != nil
	}
	return len(p), nil
}
