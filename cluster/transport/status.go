package transport

import (
	"bytes"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/distance"
)

// staleAfterTimeouts is the age, in multiples of Config.Timeout, at which a peer's clock and
// headroom are ignored. Clocks drift little in that time, but the readings of an absent node must
// expire.
const staleAfterTimeouts = 10

// PeerStatus describes the connection to another node.
type PeerStatus struct {
	Node identity.NodeID
	// Connected is set if this node has an outbound connection to the peer.
	Connected bool
	// Via is the node that relays the connection while the direct link is broken. It is zero if there is no detour.
	Via identity.NodeID
	// Err is why there is no connection. It wraps a Refusal if a hello was rejected.
	Err error
	// Offset is how far the peer's clock is ahead of this node's. RoundTrip is the shortest of the recent
	// round trips to the peer. Both are valid only if Measured is set.
	Measured  bool
	Offset    time.Duration
	RoundTrip time.Duration
	// SinceHeard is the time since the last frame from the peer, on either raft connection. It is
	// negative if there was none. A rest does not count, so it is 0 while the connection rests.
	SinceHeard time.Duration
}

// Peers returns the status of all known peers, sorted by node id.
func (t *Transport) Peers() []PeerStatus {
	peers := *t.peers.Load()
	out := make([]PeerStatus, 0, len(peers))
	for _, p := range peers {
		out = append(out, p.status())
	}
	slices.SortFunc(out, func(a, b PeerStatus) int { return bytes.Compare(a.Node[:], b.Node[:]) })
	return out
}

// Peer returns the status of one peer. ok is false if it is not known.
func (t *Transport) Peer(n identity.NodeID) (s PeerStatus, ok bool) {
	p := (*t.peers.Load())[n]
	if p == nil {
		return s, false
	}
	return p.status(), true
}

// RoundTrip returns the last known round trip to a node, or 0. Unlike PeerStatus.RoundTrip, the value does not
// expire, so timeouts stay the same while the node is unreachable.
func (t *Transport) RoundTrip(n identity.NodeID) time.Duration {
	if p := (*t.peers.Load())[n]; p != nil {
		return p.clock.roundTrip()
	}
	return 0
}

// FarthestRoundTrip returns the longest RoundTrip of all peers.
func (t *Transport) FarthestRoundTrip() (longest time.Duration) {
	for _, p := range *t.peers.Load() {
		longest = max(longest, p.clock.roundTrip())
	}
	return longest
}

// allow takes a timeout that suits a local network, and extends it according to the round trip to node n.
func (t *Transport) allow(n identity.NodeID, local time.Duration) time.Duration {
	return distance.Allow(local, t.RoundTrip(n))
}

// SinceHeard returns PeerStatus.SinceHeard. ok is false if there was no frame.
func (t *Transport) SinceHeard(n identity.NodeID) (silence time.Duration, ok bool) {
	s, ok := t.Peer(n)
	return s.SinceHeard, ok && s.SinceHeard >= 0
}

// Clock estimates a node's current wall clock, in Unix nanoseconds. The estimate is based on this
// process's monotonic clock, not on its wall clock. ok is false for this node, and for a node
// without a recent sample.
func (t *Transport) Clock(n identity.NodeID) (wall int64, ok bool) {
	p := (*t.peers.Load())[n]
	if p == nil {
		return 0, false
	}
	now := t.now()
	wall, _, ok = p.clock.read(now, staleAfterTimeouts*t.cfg.Timeout, t.wallOffset(now))
	return wall, ok
}

// Headroom returns a node's last reported Config.Headroom. ok is false for this node, and for a
// node without a recent report.
func (t *Transport) Headroom(n identity.NodeID) (bytes int64, ok bool) {
	p := (*t.peers.Load())[n]
	if p == nil {
		return 0, false
	}
	at := time.Duration(p.lastPing.Load())
	return p.headroom.Load(), at != 0 && t.now()-at <= staleAfterTimeouts*t.cfg.Timeout
}

func (p *peer) status() PeerStatus {
	p.mu.Lock()
	s := PeerStatus{Node: p.node, Connected: p.connected, Err: p.err}
	if p.connected {
		s.Via = p.via
	}
	p.mu.Unlock()
	now := p.t.now()
	s.SinceHeard = p.silence(now)
	var wall int64
	if wall, _, s.Measured = p.clock.read(now, staleAfterTimeouts*p.t.cfg.Timeout, p.t.wallOffset(now)); s.Measured {
		s.Offset, s.RoundTrip = time.Duration(wall-p.t.cfg.Wall()), p.clock.roundTrip()
	}
	return s
}

// markHeard records that a frame arrived from a node.
func (t *Transport) markHeard(n identity.NodeID) {
	if p := (*t.peers.Load())[n]; p != nil {
		p.lastHeard.Store(int64(t.now()))
	}
}

// connectedPeers and queuedBytes compute gauges.
func (t *Transport) connectedPeers() (n float64) {
	for _, s := range t.Peers() {
		if s.Connected {
			n++
		}
	}
	return n
}

func (t *Transport) queuedBytes() float64 {
	n := 0
	for _, p := range *t.peers.Load() {
		_, bytes := p.outbox.queued()
		n += bytes
	}
	return float64(n)
}
