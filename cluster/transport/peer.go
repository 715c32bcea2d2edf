package transport

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
)

// stableConnTime is how long a connection must last to reset the back-off to its minimum.
const stableConnTime = time.Second

// peer is another node: its outgoing queues, and the goroutine that keeps a connection to it and
// writes them.
type peer struct {
	t         *Transport
	node      identity.NodeID
	outbox    *outbox
	snapshots *handoff[snapshotJob] // the queued snapshots, which are sent one at a time
	clock     peerClock
	link      linkMeter
	farness   farness
	wake      chan struct{} // interrupts the back-off
	forgotten bool          // re-created by a message after Forget
	ctx       context.Context
	cancel    context.CancelFunc

	appendLinks [maxReceivers]linkMeter // of a far peer's append connection, and then of the extra receivers

	lastHeard atomic.Int64 // monotonic time of the last frame from the peer; 0 if none
	// headroom is the value in the peer's last ping or pong. lastPing is the monotonic time of its
	// arrival, or 0.
	headroom, lastPing atomic.Int64

	pinger       atomic.Pointer[pinger] // of the current connection; nil without one
	allowedRest  atomic.Int64           // see Transport.AllowRest
	excusedUntil atomic.Int64           // the monotonic time until which the peer's silence is due to a rest

	// Only peer.loop uses these fields. nextSearch is the earliest monotonic time of the next search for a detour.
	// reachable becomes true when a connection opens, and false when a dial times out.
	nextSearch     time.Duration
	failedSearches int
	reachable      bool

	mu        sync.Mutex
	connected bool
	// The next three fields describe the last successful connection. Starting or ending a detour does not change connectedAt.
	address     string
	via         identity.NodeID
	connectedAt time.Duration
	// connBroke is set from a broken connection until a later attempt connects or is refused, which
	// shows whether the peer's process still runs.
	connBroke bool
	err       error // why the last attempt failed or the last connection broke
}

func newPeer(t *Transport, n identity.NodeID) *peer {
	p := &peer{t: t, node: n, outbox: newOutbox(&t.cfg), wake: make(chan struct{}, 1)}
	p.snapshots = newHandoff[snapshotJob](t.cfg.QueuedSnapshots)
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	return p
}

// retryNow interrupts the back-off between attempts to connect.
func (p *peer) retryNow() { cadence.Wake(p.wake) }

// recordPing records a ping or pong from the peer, on either connection.
func (p *peer) recordPing(ping pingBody, now time.Duration) {
	p.headroom.Store(ping.headroom)
	p.lastPing.Store(int64(now))
	p.lastHeard.Store(int64(now))
}

func (p *peer) dropAll(items []queuedMessage, reason string) {
	for _, it := range items {
		p.t.drop(it, reason)
	}
}

// loop keeps a connection open until the peer is forgotten or the transport stops.
func (p *peer) loop() {
	cpulabel.Set()
	var snapshots sync.WaitGroup
	snapshots.Go(p.snapshotLoop)
	defer snapshots.Wait()
	defer p.cancel()
	backoff := cadence.Backoff{Min: p.t.cfg.BackoffMin, Max: p.t.cfg.BackoffMax}
	for p.ctx.Err() == nil {
		began := p.t.now()
		connected, err := p.connectAndSend(direct)
		if p.ctx.Err() != nil {
			return
		}
		if p.t.now()-began > stableConnTime {
			backoff.Reset()
		}
		p.markFailed(err)
		if !connected && p.reachable && isTimeout(err) {
			p.reachable = false
			p.notifyPathChange()
		}
		if suggestsBrokenLink(err, connected) {
			p.tryDetour()
		}
		if pause := backoff.Next(); !cadence.SleepOrWake(p.ctx, pause/2+rand.N(pause), p.wake) {
			return
		}
	}
}

// connectAndSend connects directly or through the given relay, and writes until the connection fails.
func (p *peer) connectAndSend(via identity.NodeID) (connected bool, err error) {
	dialled, address, err := p.t.dialVia(p.ctx, p.node, ConnRaft, via)
	if err != nil {
		return false, err
	}
	conn := dialled.conn
	defer p.t.closeConn(conn)
	p.t.metrics.connects.Inc()
	p.link.begin(func() (tcpInfo, bool) { return readTCPInfo(conn) })
	p.farness.supported.Store(p.t.cfg.Entries != nil)
	p.routeAppends()
	p.markConnected(address, via)
	if via != direct {
		defer p.closeOnceLinkWorks(conn)()
	}
	stopAppends := p.startAppends(int(dialled.hello.Receivers))
	w := newConnWriter(p, conn)
	w.pings.mayRest = via == direct // awaitDirectLink needs a detour's pongs
	err = w.run()
	stopAppends()
	p.observeBreak(err)
	p.t.metrics.disconnects.Inc()
	return true, err
}

func (p *peer) markConnected(address string, via identity.NodeID) {
	p.outbox.setDown(false)
	p.reachable, p.nextSearch, p.failedSearches = true, 0, 0
	p.mu.Lock()
	moved := via != p.via
	if p.via = via; !moved {
		p.connectedAt = p.t.now()
	}
	p.connected, p.address, p.connBroke, p.err = true, address, false, nil
	p.mu.Unlock()
	if moved {
		p.notifyPathChange()
	}
	if via == direct {
		p.t.cfg.Logger.Info("connected to peer", "node", p.node, "address", address)
		return
	}
	p.t.metrics.detours.Inc()
	p.t.cfg.Logger.Warn("the link to a peer is broken: connected through another node", "node", p.node, "address", address, "via", via)
}

func (p *peer) notifyPathChange() {
	if p.t.cfg.OnPathChange != nil {
		p.t.cfg.OnPathChange(p.node)
	}
}

// markFailed records why there is no connection, and logs the reason if it is new.
func (p *peer) markFailed(err error) {
	p.dropAll(p.outbox.setDown(true), dropDown)
	p.mu.Lock()
	wasUp, address, before := p.connected, p.address, p.err
	p.connected, p.err = false, err
	gone := p.connBroke && errors.Is(err, syscall.ECONNREFUSED)
	p.connBroke = (p.connBroke || wasUp) && !gone
	p.mu.Unlock()
	if gone && p.t.cfg.OnExit != nil {
		p.t.cfg.OnExit(p.node)
	}
	if wasUp || before == nil || before.Error() != err.Error() {
		level := slog.LevelWarn
		if p.forgotten || isExpectedFailure(err, wasUp || before == nil) {
			level = slog.LevelDebug
		}
		p.t.cfg.Logger.Log(p.ctx, level, "no connection to peer", "node", p.node, "address", address, "err", err)
	}
}

// isExpectedFailure reports whether a failure to connect needs no warning. A failure is expected if the node is still joining,
// if its address is unknown, or if a detour has ended. Repeated failures are expected too, unless they are refusals.
func isExpectedFailure(err error, first bool) bool {
	var r *Refusal
	switch {
	case errors.Is(err, ErrNotMember), errors.Is(err, errUnknownAddress), errors.Is(err, errDetourEnded):
		return true
	case errors.As(err, &r):
		return false
	}
	return !first
}

// shutdown stops the peer's loop, drops its queued messages and fails its queued snapshots.
func (p *peer) shutdown(err error) {
	p.cancel()
	p.dropAll(p.outbox.close(), dropDown)
	p.snapshots.close(err, func(j snapshotJob) { j.done(err) })
}
