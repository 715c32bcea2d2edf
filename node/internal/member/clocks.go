package member

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
)

// Clocks returns the known wall clocks of meta's other voters.
func (m *Member) Clocks() logclock.Voters {
	return otherVoterClocks(m.cfg.Identity.Node, m.attachedView(), m.transport.Clock)
}

// ClockOffsets returns how far each node's clock is ahead of the median of all known clocks. It sends no requests, because
// the heartbeats include each node's time.
func (m *Member) ClockOffsets() map[identity.NodeID]time.Duration {
	own := m.cfg.WallClock()
	offsets := map[identity.NodeID]time.Duration{m.cfg.Identity.Node: 0}
	for _, n := range m.attachedView().Members() {
		if wall, ok := m.transport.Clock(n.ID); ok {
			offsets[n.ID] = time.Duration(wall - own)
		}
	}
	sorted := slices.Sorted(maps.Values(offsets))
	median := (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
	for n := range offsets {
		offsets[n] -= median
	}
	return offsets
}

// otherVoterClocks returns the clocks to compare node n's clock with: those of meta's other voters,
// as far as wall knows them.
func otherVoterClocks(n identity.NodeID, v *meta.View, wall func(identity.NodeID) (int64, bool)) (c logclock.Voters) {
	for _, r := range v.RaftGroupReplicas(meta.MetaGroup) { // not DesiredReplicas, which allocates: each grant reads the clock
		if r.State != meta.ReplicaWanted || r.Role != meta.Voter {
			continue
		}
		c.Count++
		if r.Node == n {
			continue
		}
		if at, ok := wall(r.Node); ok {
			c.Others = append(c.Others, at)
		}
	}
	return c
}

// isClockSkewed reports whether a node's clock is known and further from the voters' median than is
// allowed for a leader.
func isClockSkewed(n identity.NodeID, v *meta.View, wall func(identity.NodeID) (int64, bool)) bool {
	own, ok := wall(n)
	return ok && otherVoterClocks(n, v, wall).Skew(own).Abs() > logclock.MaxSkew
}
