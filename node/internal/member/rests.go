package member

import (
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

const (
	// In a cluster of up to smallCluster members, no connection rests. Rests would save little there.
	smallCluster = 32
	// restingPings is how many pings a second a node sends on all its resting connections together.
	restingPings = 32
)

// allowRests lets the connections rest on which this node does not depend (ADR 0055). The more they are, the longer each one rests.
func (m *Member) allowRests(v *meta.View) {
	members, needed := v.Members(), neededNodes(v, m.cfg.Identity.Node)
	var rest time.Duration
	if len(members) > smallCluster {
		rest = time.Duration(max(len(members)-len(needed), 0)) * time.Second / restingPings
	}
	for _, n := range v.Nodes {
		if needed[n.ID] || n.State == meta.NodeRemoved {
			m.transport.AllowRest(n.ID, 0)
		} else {
			m.transport.AllowRest(n.ID, rest)
		}
	}
}

// neededNodes returns a node itself, and the nodes whose state it must know at all times. Those are the other replicas of its
// partitions, because any of them may need its vote or become leader, and the voters of meta, with whose clocks it compares its own.
// The leader of meta needs all nodes, but its heartbeats keep its connections in use.
func neededNodes(v *meta.View, self identity.NodeID) map[identity.NodeID]bool {
	needed := map[identity.NodeID]bool{self: true}
	for _, r := range v.DesiredReplicas(meta.MetaGroup) {
		if r.Role == meta.Voter {
			needed[r.Node] = true
		}
	}
	for _, own := range v.ReplicasOn(self) {
		if own.Group == meta.MetaGroup || !own.State.Runs() {
			continue
		}
		for _, r := range v.RaftGroupReplicas(own.Group) {
			if r.State.Runs() {
				needed[r.Node] = true
			}
		}
	}
	return needed
}

// linkUser returns the function that the pool calls while calls to a node depend on its link.
func (m *Member) linkUser(node string) func() {
	id, _ := identity.ParseNodeID(node) // the transport ignores an id that it does not know
	return func() { m.transport.MarkUsed(id) }
}
