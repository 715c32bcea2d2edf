package transport

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/storage"
)

const (
	// A peer is treated as far away if its link is narrow (has little bandwidth). The link is narrow if one of these
	// operations takes at least the time narrowDelay: a write of narrowBytes bytes, the wait for a pong after that many
	// bytes were written, or sending the queued appends.
	narrowDelay = 250 * time.Millisecond
	narrowBytes = 128 << 10
	// farMemory is how long a peer is still treated as far away after the last sign of low bandwidth.
	farMemory = 30 * time.Second
)

const (
	// A link's window is windowRate (bytes per second) times the round trip, clamped to [minWindow, maxWindow].
	windowRate           = 256 << 20
	minWindow, maxWindow = 1 << 20, 64 << 20
)

// farness tracks whether a peer has a long round trip or little bandwidth, and so needs a separate connection for appends.
type farness struct {
	// supported is set if there is a raft connection, and this node can use the extra connection kinds for far peers.
	supported  atomic.Bool
	undialable atomic.Bool  // true while attempts to open an append connection fail
	farUntil   atomic.Int64 // the monotonic time until which the peer counts as far
	sincePong  atomic.Int64 // the bytes written to the raft connection since the last pong
}

func (p *peer) markFar() {
	p.farness.farUntil.Store(int64(p.t.now() + farMemory))
	p.routeAppends()
}

func (p *peer) isFar() bool {
	f := &p.farness
	return f.supported.Load() && !f.undialable.Load() && (distance.Far(p.clock.roundTrip()) || int64(p.t.now()) < f.farUntil.Load())
}

// routeAppends chooses the connection for the next appends.
func (p *peer) routeAppends() { p.outbox.setFar(p.isFar()) }

// observeWrite marks the peer as far after a large, slow write. Pings alone would miss a narrow link if the socket buffer is small.
func (p *peer) observeWrite(bytes int, took time.Duration) {
	if bytes >= narrowBytes && took >= narrowDelay {
		p.markFar()
	}
}

// observePong marks the peer as far if a pong was slow after large writes.
func (p *peer) observePong(took time.Duration) {
	p.observeWrite(int(p.farness.sincePong.Swap(0)), took)
	p.routeAppends()
}

// observeBreak treats the peer as far away if the raft connection timed out after large writes. The pings may have
// waited behind appends, and a far peer gets a separate connection for its appends.
func (p *peer) observeBreak(err error) {
	if p.farness.sincePong.Swap(0) >= narrowBytes && errors.Is(err, os.ErrDeadlineExceeded) {
		p.markFar()
	}
}

func (p *peer) roundTrip() (time.Duration, bool) {
	s := p.status()
	return s.RoundTrip, s.Measured
}

// RoundTripTo returns PeerStatus.RoundTrip for the node of a replica. ok is false if it is unknown.
func (t *Transport) RoundTripTo(g storage.RaftGroupID, r storage.ReplicaID) (d time.Duration, ok bool) {
	if p := t.peerOf(g, r); p != nil {
		return p.roundTrip()
	}
	return 0, false
}

// Window returns the extra bytes that may be unacknowledged, beyond the limit for a local network. They keep the link
// to a replica's node busy. The result is 0 unless that node is far. No estimate of the bandwidth is needed, because
// TCP adapts to the link, and because the window shrinks when the far queue grows. Window does not block.
func (t *Transport) Window(g storage.RaftGroupID, r storage.ReplicaID) int64 {
	p := t.peerOf(g, r)
	switch {
	case p == nil || !p.isFar():
		return 0
	case p.outbox.farQueueIsLong():
		return minWindow
	}
	rtt, _ := p.roundTrip()
	return min(max(int64(rtt.Seconds()*windowRate), minWindow), maxWindow)
}
