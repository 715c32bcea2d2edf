package member

import (
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/distance"
)

// silentAfter is how long a node may be silent and still receive a leadership. Heartbeats are sent
// every 100 ms.
const silentAfter = 400 * time.Millisecond

// nodesToAvoid returns the nodes that should not receive a leadership now: unavailable and
// unhealthy nodes, and this node if it is resigning.
func (m *Member) nodesToAvoid(p *Components) []identity.NodeID {
	out := append(unavailableNodes(m.gossip.Members(), m.transport.Peers()), m.unhealthyNodes(p.Meta.View())...)
	if p.ShouldResign() {
		out = append(out, m.cfg.Identity.Node)
	}
	return out
}

// unsteadyNodes returns the nodes that were unreachable recently. It tracks nodes only while the operator has preferred or drained a zone.
// Only moverLoop calls it.
func (m *Member) unsteadyNodes(v *meta.View) []identity.NodeID {
	var contacts []mover.Contact
	if !v.Zones().IsZero() {
		for _, p := range m.transport.Peers() {
			contacts = append(contacts, mover.Contact{Node: p.Node, SinceHeard: p.SinceHeard, RoundTrip: p.RoundTrip})
		}
	}
	return m.movers.lapses.Observe(contacts, time.Since(m.startedAt))
}

// unhealthyNodes returns the other nodes whose clock is skewed or whose disk is full. They would
// hand any leadership back at once.
func (m *Member) unhealthyNodes(v *meta.View) (out []identity.NodeID) {
	wall := func(n identity.NodeID) (int64, bool) {
		if n == m.cfg.Identity.Node {
			return m.cfg.WallClock(), true
		}
		return m.transport.Clock(n)
	}
	for _, n := range v.Nodes {
		left, heard := m.transport.Headroom(n.ID)
		if n.ID != m.cfg.Identity.Node && (heard && left == DiskFull || isClockSkewed(n.ID, v, wall)) {
			out = append(out, n.ID)
		}
	}
	return out
}

// unavailableNodes returns the nodes that are not serving, disconnected or silent. A leadership
// transfer to such a node stalls the group for an election timeout. A node that is only missing
// from gossip counts as available.
func unavailableNodes(members []gossip.Member, peers []transport.PeerStatus) (out []identity.NodeID) {
	states := map[identity.NodeID]gossip.State{}
	for i := range members {
		states[members[i].Node] = members[i].State
	}
	for i := range peers {
		p := &peers[i]
		state, known := states[p.Node]
		there := p.Connected && p.SinceHeard >= 0 && p.SinceHeard <= distance.Allow(silentAfter, p.RoundTrip)
		if !there || known && state != gossip.Serving {
			out = append(out, p.Node)
		}
	}
	return out
}
