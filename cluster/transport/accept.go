package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
)

// acceptPause is the delay after a failed Accept, which usually means that file descriptors ran
// out.
const acceptPause = 50 * time.Millisecond

// ALPN protocol names.
const (
	alpnWaystation = "waystation"
	alpnGRPC       = "h2"
)

// errForeign means that a connection speaks neither this protocol nor HTTP/2.
var errForeign = errors.New("foreign protocol")

type inboundKey struct {
	node identity.NodeID
	kind ConnKind
}

// inboundConn is an accepted connection from a peer.
type inboundConn struct {
	key  inboundKey
	conn net.Conn
	done chan struct{} // closed once the connection delivers no more messages
}

func (t *Transport) acceptLoop() {
	for {
		conn, err := t.cfg.Listener.Accept()
		if err != nil {
			if t.ctx.Err() != nil {
				return
			}
			t.logThrottle.loggerFor("accept").Warn("cannot accept a connection", "err", err)
			if !cadence.Sleep(t.ctx, acceptPause) {
				return
			}
			continue
		}
		if !t.addPending(conn) {
			_ = conn.Close()
			return
		}
		t.running.Go(func() { t.serveConn(conn) })
	}
}

// addPending registers a connection that has not identified itself yet. If there are too many, it
// closes the oldest, so that silent connections cannot lock peers out. It returns false after Stop.
func (t *Transport) addPending(c net.Conn) bool {
	if !t.track(c) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(t.pending, c)
	if len(t.pending) > t.cfg.PendingConns {
		_ = t.pending[0].Close()
		t.pending = slices.Delete(t.pending, 0, 1)
	}
	return true
}

// removePending is called once a connection has identified itself or failed to.
func (t *Transport) removePending(c net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.pending, c); i >= 0 {
		t.pending = slices.Delete(t.pending, i, i+1)
	}
}

// serveConn detects an accepted connection's protocol and serves it.
func (t *Transport) serveConn(raw net.Conn) {
	cpulabel.Set()
	defer t.untrack(raw)
	conn, first, err := t.detectProtocol(raw)
	switch {
	case err == nil && first == nil:
		t.servePeer(raw, conn)
	case err == nil:
		t.removePending(raw)
		_ = conn.SetDeadline(time.Time{})
		if t.grpc.conns.push(&replayConn{Conn: conn, first: first}) == nil {
			return
		}
	default:
		t.removePending(raw)
		t.reportForeign(raw, err)
	}
	_ = raw.Close()
}

// reportForeign counts and logs a connection that is not from a peer.
func (t *Transport) reportForeign(c net.Conn, err error) {
	if t.ctx.Err() != nil {
		return
	}
	t.metrics.foreign.Inc()
	t.logThrottle.loggerFor("stranger").Warn("connection to the peer port closed", "from", c.RemoteAddr(), "err", err)
}

// detectProtocol completes the TLS handshake, if any, and reads the first bytes. For HTTP/2 it
// returns those bytes in first. For a peer's magic, first is nil.
func (t *Transport) detectProtocol(raw net.Conn) (conn net.Conn, first []byte, err error) {
	if err := raw.SetDeadline(time.Now().Add(t.cfg.HelloTimeout)); err != nil {
		return nil, nil, err
	}
	if conn, err = t.serverTLS(raw); err != nil {
		return nil, nil, err
	}
	b := make([]byte, len(magic), len(http2Preface))
	if n, err := io.ReadFull(conn, b); err != nil {
		return nil, nil, fmt.Errorf("%w: only %d bytes received: %w", errForeign, n, err)
	}
	if bytes.Equal(b, magic[:]) {
		return conn, nil, nil
	}
	if string(b) == http2Preface[:len(b)] {
		if _, err := io.ReadFull(conn, b[len(b):cap(b)]); err == nil && string(b[:cap(b)]) == http2Preface {
			return conn, b[:cap(b)], nil
		}
	}
	return nil, nil, fmt.Errorf("%w: it begins with %q", errForeign, b)
}

// servePeer reads a peer's hello, replies, and serves the connection.
func (t *Transport) servePeer(raw, conn net.Conn) {
	h, err := t.readHello(conn)
	t.removePending(raw)
	if err != nil {
		t.reportForeign(raw, err)
		return
	}
	if h.Kind == ConnRelay {
		t.admitRelay(raw, conn, h)
		return
	}
	in, err := t.admit(h, raw)
	_ = conn.SetDeadline(time.Now().Add(t.cfg.HelloTimeout)) // on failure the next write fails too
	if err != nil {
		t.refuse(conn, h, err)
		return
	}
	defer t.removeInbound(in)
	t.notifyHello(h)
	if err := writeBlock(conn, nil, appendHelloReply(nil, nil, t.ownHello(h.Kind, h.Node, false))); err != nil {
		return
	}
	if h.Kind.carriesSnapshots() {
		t.serveSnapshots(conn, h)
		return
	}
	if h.Kind == ConnAppends || h.Kind.isReceiver() {
		t.serveAppends(conn, h)
		return
	}
	if p := t.peer(h.Node); p != nil {
		p.retryNow() // the peer is reachable again
		p.markUsed() // its last connection has ended, so a resting one in the other direction may be broken too
	}
	t.serveRaft(conn, h)
}

func (t *Transport) readHello(conn net.Conn) (Hello, error) {
	b, err := readBlock(conn)
	if err != nil {
		return Hello{}, fmt.Errorf("read hello: %w", err)
	}
	h, err := parseHello(b)
	h.Remote, h.TLS = conn.RemoteAddr(), tlsState(conn)
	return h, err
}

func (t *Transport) refuse(conn net.Conn, h Hello, err error) {
	r := asRefusal(err)
	t.metrics.refused.Inc()
	level := slog.LevelWarn
	if errors.Is(err, ErrNotMember) {
		level = slog.LevelDebug // normal while a node is joining
	}
	t.logThrottle.loggerFor("refused "+h.Node.String()).Log(t.ctx, level, "peer refused", "node", h.Node, "name", h.Name, "from", h.Remote, "err", r)
	_ = writeBlock(conn, nil, appendHelloReply(nil, r, t.ownHello(h.Kind, h.Node, false))) // best effort
}

// admit checks a hello and registers its connection as the only one of that node and kind. It
// closes an earlier connection and waits for it to end, so that messages stay in order.
func (t *Transport) admit(h Hello, conn net.Conn) (*inboundConn, error) {
	if err := t.checkInboundHello(h); err != nil {
		return nil, err
	}
	fresh, ok := t.incarnations.record(h)
	if !ok {
		return nil, fmt.Errorf("%w: node %s has started again since this hello", ErrCopied, h.Node)
	}
	if fresh {
		t.closeInbound(h.Node)
	}
	in := &inboundConn{key: inboundKey{h.Node, h.Kind}, conn: conn, done: make(chan struct{})}
	deadline := time.NewTimer(t.cfg.HelloTimeout / 2) // reply before the dialler's HelloTimeout expires
	defer deadline.Stop()
	for {
		old := t.addInbound(in)
		if old == nil {
			return in, nil
		}
		_ = old.conn.Close()
		select {
		case <-old.done:
		case <-deadline.C:
			return nil, fmt.Errorf("%w: %s connection of node %s", ErrBusy, h.Kind, h.Node)
		case <-t.ctx.Done():
			return nil, ErrStopped
		}
	}
}

// addInbound registers in, or returns the existing connection of the same node and kind.
func (t *Transport) addInbound(in *inboundConn) *inboundConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.inbound[in.key]; old != nil {
		return old
	}
	t.inbound[in.key] = in
	return nil
}

func (t *Transport) removeInbound(in *inboundConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inbound[in.key] == in {
		delete(t.inbound, in.key)
	}
	close(in.done)
}

// closeInbound closes all connections from a node that has restarted or is forgotten.
func (t *Transport) closeInbound(n identity.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, in := range t.inbound {
		if key.node == n {
			_ = in.conn.Close()
		}
	}
}
