package member

import (
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
)

// silentAfter is for how long a node may be silent and still be given a
// leadership. Heartbeats come every 100 ms.
const silentAfter = 400 * time.Millisecond

// nodesToAvoid are the nodes that should be given no leadership now, as far as is known
// here: this one if it is to lead nothing, and those that could not take over.
func (m *Member) nodesToAvoid(p *Parts) []identity.NodeID {
	out := append(unavailableNodes(m.gossip.Members(), m.transport.Peers()), m.unhealthyNodes(p.Meta.View())...)
	if p.Resign() {
		out = append(out, m.cfg.Identity.Node)
	}
	return out
}

// unhealthyNodes are the other nodes that would give back each leadership at once, as their
// clock is off or their disk is full.
func (m *Member) unhealthyNodes(v *meta.View) (out []identity.NodeID) {
	wall := func(n identity.NodeID) (int64, bool) {
		if n == m.cfg.Identity.Node {
			return m.cfg.Wall(), true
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

// isClockSkewed says that a node's clock is known, and further off the median of the voters' than
// a leader's may be.
func isClockSkewed(n identity.NodeID, v *meta.View, wall func(identity.NodeID) (int64, bool)) bool {
	own, ok := wall(n)
	return ok && otherVoterClocks(n, v, wall).Skew(own).Abs() > logclock.Limit
}

// unavailableNodes are the nodes that start or drain, and those that are not there at this
// moment: a leadership that is handed to one of these stops its group for an
// election timeout. Who gossip does not know may be well all the same.
func unavailableNodes(members []gossip.Member, peers []transport.PeerStatus) (out []identity.NodeID) {
	states := map[identity.NodeID]gossip.State{}
	for i := range members {
		states[members[i].Node] = members[i].State
	}
	for i := range peers {
		p := &peers[i]
		state, known := states[p.Node]
		there := p.Connected && p.Heard >= 0 && p.Heard <= silentAfter
		if !there || known && state != gossip.Serving {
			out = append(out, p.Node)
		}
	}
	return out
}
