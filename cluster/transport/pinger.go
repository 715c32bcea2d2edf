package transport

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

// maxRest is the longest rest. It is part of the protocol, because the peer waits that much longer after a frameRestPing. It is half
// the age at which a peer's clock and headroom are ignored by default.
const maxRest = 10 * time.Second

// AllowRest lets the connection to a node pause its pings for the given time, at most 10 s, while nothing uses the link.
// The default is 0, which allows no rest. AllowRest does not block.
func (t *Transport) AllowRest(n identity.NodeID, d time.Duration) {
	if p := (*t.peers.Load())[n]; p != nil {
		if before := p.allowedRest.Swap(int64(min(d, maxRest))); d == 0 && before != 0 {
			p.markUsed()
		}
	}
}

// MarkUsed ends the rest of the connection to a node, so that a broken link is noticed in the usual time. It does not block.
func (t *Transport) MarkUsed(n identity.NodeID) {
	if p := (*t.peers.Load())[n]; p != nil {
		p.markUsed()
	}
}

func (p *peer) markUsed() {
	if g := p.pinger.Load(); g != nil {
		g.markUsed()
	}
}

// silence returns the time since the last frame from the peer, without the connection's rests. It is negative if there was no frame.
func (p *peer) silence(now time.Duration) time.Duration {
	heard := p.lastHeard.Load()
	if heard == 0 {
		return -1
	}
	return max(0, now-time.Duration(max(heard, p.excusedUntil.Load())))
}

// pinger schedules the pings of one raft connection, and sets the deadline for their pongs. A ping may announce a rest. The rest
// begins with that ping's pong, so an unanswered ping is always followed by others at the usual rate.
type pinger struct {
	p       *peer
	conn    net.Conn
	timer   *time.Timer // fires when a ping must be sent alone
	mayRest bool        // set before the first ping
	used    atomic.Bool // true if the link was used since the last ping

	mu         sync.Mutex
	sent       int
	sentAt     time.Duration // monotonic time of the last ping; the connection's writer reads it without the lock
	unanswered bool
	announced  time.Duration // the rest that the last ping has announced, or 0
	resting    bool
}

func newPinger(p *peer, conn net.Conn) *pinger {
	return &pinger{p: p, conn: conn, timer: time.NewTimer(p.t.cfg.Keepalive)}
}

// next returns a ping frame to send now, and schedules the following ping. That ping joins the
// first frame after Keepalive, or is sent alone a quarter of Keepalive later.
func (g *pinger) next() []byte {
	t := g.p.t
	kind, missed := g.recordPing()
	if missed { // a cut seldom affects only one link, and a detour needs to know which links still work
		for _, p := range *t.peers.Load() {
			p.markUsed()
		}
	}
	return appendPing(nil, kind, t.ownPing(g.sentAt))
}

// recordPing returns the kind of the new ping, and whether the previous ping has had no pong.
func (g *pinger) recordPing() (kind frameKind, missed bool) {
	t := g.p.t
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endRest()
	missed = g.unanswered
	g.sent, g.sentAt, g.unanswered, g.announced = g.sent+1, t.now(), true, 0
	usual := t.cfg.Keepalive + t.cfg.Keepalive/4
	g.timer.Reset(usual)
	// A new connection first measures the clock and the distance, for which one sample is too little.
	if used, rest := g.used.Swap(false), time.Duration(g.p.allowedRest.Load()); !used && g.mayRest && rest > usual && g.sent >= clockSamples {
		g.announced = rest
		return frameRestPing, missed
	}
	return framePing, missed
}

// recordPong records the answer to the ping of the given time, and begins the rest that the ping has announced.
func (g *pinger) recordPong(sentAt time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if sentAt != g.sentAt {
		return
	}
	if g.unanswered = false; g.announced != 0 && !g.used.Load() {
		g.resting = true
		g.p.excusedUntil.Store(math.MaxInt64)
		g.timer.Reset(sentAt + g.announced - g.p.t.now())
	}
}

// awaitPong sets the deadline for the next pong.
func (g *pinger) awaitPong() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resting {
		return g.conn.SetReadDeadline(time.Time{})
	}
	return g.conn.SetReadDeadline(time.Now().Add(g.timeout()))
}

func (g *pinger) timeout() time.Duration { return g.p.t.allow(g.p.node, g.p.t.cfg.Timeout) }

func (g *pinger) markUsed() {
	if g.used.Load() || g.used.Swap(true) { // the load keeps a busy link's path free of writes
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endRest()
}

// endRest continues as if the pings had never paused: the last pong is at most Keepalive old, and the next ping is due after that
// time. All limits on silence therefore keep their meaning. The caller holds g.mu.
func (g *pinger) endRest() {
	if !g.resting {
		return
	}
	g.resting = false
	now, keepalive := g.p.t.now(), g.p.t.cfg.Keepalive
	age := min(now-g.sentAt, keepalive)
	g.p.excusedUntil.Store(int64(now - age))
	g.timer.Reset(keepalive - age)
	_ = g.conn.SetReadDeadline(time.Now().Add(g.timeout() - age)) // if this fails, the read fails too
}

// stop must be called after the last pong was recorded.
func (g *pinger) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endRest()
	g.timer.Stop()
}
