package transport

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	// maxRelays limits how many nodes are tried in one search for a detour. The nodes are chosen at random. Choosing
	// the nearest nodes would fail in a large cluster: they are all in this node's zone, and share its broken link.
	maxRelays = 4
	// directProbes is how often the direct link is tested within Config.DetourHold.
	directProbes = 10
	// silenceChecks is how often the detour is checked for missing pongs between two tests of the direct link.
	silenceChecks = 20
)

// direct is the zero node id. It is used in place of a relay's id if a connection has no detour.
var direct identity.NodeID

var errDetourEnded = errors.New("the detour has ended, because the direct link works again")

// suggestsBrokenLink reports whether a detour could help after a connection or a dial has failed. A detour cannot
// help if the peer itself has closed or refused the connection.
func suggestsBrokenLink(err error, wasConnected bool) bool {
	if wasConnected {
		return isTimeout(err)
	}
	_, refused := errors.AsType[*Refusal](err)
	return !refused && !errors.Is(err, ErrNotMember) && !errors.Is(err, errUnknownAddress)
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// tryDetour connects through another node, and writes until that connection fails or the direct link works again.
// If no relay is found, the delay before the next search grows, because the peer is probably down.
func (p *peer) tryDetour() {
	if p.t.now() < p.nextSearch {
		return
	}
	for _, via := range p.t.relaysFor(p.node) {
		connected, err := p.connectAndSend(via)
		if p.ctx.Err() != nil {
			return
		}
		if connected {
			if errors.Is(err, net.ErrClosed) {
				err = errDetourEnded
			}
			p.markFailed(err)
			p.retryNow()
			return
		}
		p.t.cfg.Logger.Debug("no detour to peer", "node", p.node, "via", via, "err", err)
	}
	p.nextSearch = p.t.now() + cadence.Backoff{Min: p.t.cfg.BackoffMax, Max: p.t.cfg.DetourHold}.Doubled(p.failedSearches)
	p.failedSearches++
}

// relaysFor returns some nodes that may have a link to n, the nearest first.
func (t *Transport) relaysFor(n identity.NodeID) []identity.NodeID {
	var able []*peer
	for _, p := range *t.peers.Load() {
		if p.node != n && p.hasSteadyLink() {
			able = append(able, p)
		}
	}
	rand.Shuffle(len(able), func(i, j int) { able[i], able[j] = able[j], able[i] })
	able = able[:min(len(able), maxRelays)]
	slices.SortFunc(able, func(a, b *peer) int { return cmp.Compare(a.clock.roundTrip(), b.clock.roundTrip()) })
	nodes := make([]identity.NodeID, len(able))
	for i, p := range able {
		nodes[i] = p.node
	}
	return nodes
}

// hasSteadyLink reports whether the link to the peer may be part of a detour. A new connection does not qualify.
// Otherwise, after the peer has restarted, nodes that have not yet reconnected to it would take a needless detour.
func (p *peer) hasSteadyLink() bool {
	t, now := p.t, p.t.now()
	silence := p.silence(now)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connected && p.via == direct && now-p.connectedAt >= t.cfg.DetourHold/4 && silence >= 0 && silence < t.cfg.Timeout/2
}

// closeOnceLinkWorks waits in the background until the direct link works again, and then closes the detour's connection. Call stop to cancel the wait.
func (p *peer) closeOnceLinkWorks(conn net.Conn) (stop func()) {
	ctx, stop := context.WithCancel(p.ctx)
	p.t.running.Go(func() {
		if p.awaitDirectLink(ctx) {
			p.t.closeConn(conn)
		}
	})
	return stop
}

// awaitDirectLink returns true once the direct link has passed every test during the time Config.DetourHold. If the
// detour falls silent, passing the latest test is enough. It returns false when ctx ends.
func (p *peer) awaitDirectLink(ctx context.Context) bool {
	t := p.t
	for passed := 0; passed < directProbes; {
		for range silenceChecks {
			if !cadence.Sleep(ctx, t.cfg.DetourHold/directProbes/silenceChecks) {
				return false
			}
			// Only pongs prove that the detour works, because the peer's other frames may already use the direct link.
			if passed > 0 && t.now()-p.clock.lastPong() > t.cfg.Keepalive*3/2 {
				return true
			}
		}
		if passed++; !p.testDirectLink(ctx) {
			passed = 0
		}
	}
	return true
}

// testDirectLink reports whether the peer answers a hello in time, without a relay.
func (p *peer) testDirectLink(ctx context.Context) bool {
	t, began := p.t, p.t.now()
	dialled, _, err := t.dialVia(ctx, p.node, ConnRelay, direct)
	if err == nil {
		t.closeConn(dialled.conn)
	}
	_, refused := errors.AsType[*Refusal](err) // a refusal also proves that the link works
	return (err == nil || refused) && t.now()-began <= t.dialTimeout(p.node, direct)
}

// relayOf returns the relay of the current connection to a node.
func (t *Transport) relayOf(n identity.NodeID) identity.NodeID {
	if p := (*t.peers.Load())[n]; p != nil {
		via, _ := p.path()
		return via
	}
	return direct
}

// path returns the relay of the current connection, and the peer's last address. It returns no relay while the
// peer is disconnected, because another node may have taken the address.
func (p *peer) path() (via identity.NodeID, address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.connected {
		return direct, p.address
	}
	return p.via, p.address
}

// DialPort opens a connection for gRPC to a node's peer port. It uses the same path, direct or relayed, as the raft
// connection to that address. The caller must do the TLS handshake and close the connection.
func (t *Transport) DialPort(ctx context.Context, _, address string) (net.Conn, error) {
	n, via := t.nodeAt(address)
	ctx, cancel := context.WithTimeout(ctx, t.dialTimeout(n, via))
	defer cancel()
	return t.open(ctx, n, address, via)
}

// nodeAt returns the node that was last reached at an address, and its relay. Both are zero if no node was reached there.
func (t *Transport) nodeAt(address string) (n, via identity.NodeID) {
	for _, p := range *t.peers.Load() {
		if relay, at := p.path(); at == address && via == direct {
			n, via = p.node, relay
		}
	}
	return n, via
}
