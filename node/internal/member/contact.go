package member

import (
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// Contact describes which parts of its cluster this node can reach. A leader counts only if this
// node hears from it, because a learner never forgets its last leader.
type Contact struct {
	// Others is the number of other members. Heard holds those that are connected and have sent a message recently.
	Others int
	Heard  map[identity.NodeID]bool
	// MetaLeader is set if meta has a leader.
	MetaLeader bool
	// Partitions is the number of partitions. Leaderless lists the numbers of those without a leader, in order.
	Partitions int
	Leaderless []uint16
}

// CutOff reports whether this node is separated from its cluster: it reaches no leader of meta, and
// either no other node or no leader of any partition.
func (c *Contact) CutOff() bool {
	return !c.MetaLeader && (c.Others > 0 && len(c.Heard) == 0 || len(c.Leaderless) == c.Partitions)
}

// Contact returns what this node can reach now. It does not block.
func (m *Member) Contact() Contact {
	p, self := m.components.Load(), m.cfg.Identity.Node
	v := p.Meta.View()
	c := Contact{Heard: map[identity.NodeID]bool{}, Partitions: v.Cluster.Layout().Count()}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.ID != self && n.State != meta.NodeRemoved {
			c.Others++
		}
	}
	for _, peer := range m.transport.Peers() {
		if peer.Connected && heardRecently(&peer) {
			c.Heard[peer.Node] = true
		}
	}
	leader, _ := m.leaderOf(p, v, meta.MetaGroup)
	c.MetaLeader = leader.node == self || c.Heard[leader.node]
	for id := range v.Cluster.Layout().Live() {
		if n, _ := m.Leader(uint16(id)); n != self && !c.Heard[n] {
			c.Leaderless = append(c.Leaderless, uint16(v.Cluster.Layout().Number(id)))
		}
	}
	return c
}
