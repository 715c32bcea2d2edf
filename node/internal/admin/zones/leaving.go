package zones

import (
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/placement"
	"github.com/waystation/waystation/internal/shell"
)

// LeavingWarnings returns a warning for each node that the cluster needs in order to survive a zone's loss. It assumes that replicas can be moved.
func (s *Survey) LeavingWarnings() map[identity.NodeID]string {
	// Nodes with the same zone and state get the same warning, so the costly evaluation runs once for each such combination.
	type kind struct {
		zone  string
		state meta.NodeState
		down  bool
	}
	tried, warnings := map[kind][]string{}, map[identity.NodeID]string{}
	for _, n := range s.members {
		k := kind{n.Zone, n.State, s.Reports[n.ID] == nil}
		if _, ok := tried[k]; !ok {
			tried[k] = s.fatalWithout(&n)
		}
		if fatal := tried[k]; len(fatal) > 0 {
			warnings[n.ID] = "without " + shell.Quote(n.Name) + ", the cluster " + wouldNotSurvive(fatal) + ": it needs another running node in zone " + shell.Quote(n.Zone)
		}
	}
	return warnings
}

// fatalWithout returns the zones whose loss would stop the cluster after n has left. It returns nil if the cluster is at risk even with n.
// It checks two cases: the nodes that are down now all come back, or they all stay down.
func (s *Survey) fatalWithout(n *meta.Node) []string {
	var down []identity.NodeID
	running := map[string]int{}
	for _, other := range s.members {
		switch {
		case other.ID == n.ID || other.State != meta.NodeActive:
		case s.Reports[other.ID] == nil:
			down = append(down, other.ID)
		default:
			running[other.Zone]++
		}
	}
	if running[n.Zone] >= meta.MaxVoters/2 || len(running) >= meta.MaxVoters { // enough nodes remain, so skip the costly planning
		return nil
	}
	for _, lost := range slices.CompactFunc([][]identity.NodeID{nil, down}, slices.Equal) {
		if fatal := s.fatalAtRest(s.viewWith(n.ID, meta.NodeDraining), lost); len(fatal) > 0 && len(s.fatalAtRest(s.viewWith(n.ID, meta.NodeActive), lost)) == 0 {
			return fatal
		}
	}
	return nil
}

// viewWith returns a copy of the view in which the given node has the given state.
func (s *Survey) viewWith(id identity.NodeID, state meta.NodeState) *meta.View {
	v := *s.View
	v.Nodes = slices.Clone(v.Nodes)
	v.Nodes[slices.IndexFunc(v.Nodes, func(n meta.Node) bool { return n.ID == id })].State = state
	return &v
}

// fatalAtRest returns the zones whose loss would stop the cluster. It assumes that all planned moves of replicas have
// finished, and that all voters are up to date.
func (s *Survey) fatalAtRest(v *meta.View, lost []identity.NodeID) []string {
	var groups []raftGroup
	for _, nodes := range placement.Voters(placement.Input{View: v, Replication: s.replication, Lost: lost}) {
		var voters []voter
		for _, id := range nodes {
			n, _ := v.Node(id)
			voters = append(voters, voter{id, n.Zone, true})
		}
		groups = append(groups, raftGroup{quorums: [][]voter{voters}})
	}
	return s.fatalZones(groups, noNode)
}

// RemovalWarning returns a warning if, without this node, the loss of one zone would stop the cluster. The risk may be permanent, or last
// only until the node's replicas are rebuilt elsewhere. It returns "" if the removal adds no such risk.
func (s *Survey) RemovalWarning(id identity.NodeID) string {
	if warning := s.LeavingWarnings()[id]; warning != "" {
		return warning
	}
	if fatal := s.fatalZones(s.groups, id); len(fatal) > 0 && len(s.fatalZones(s.groups, noNode)) == 0 {
		return "until the node's replicas are rebuilt, the cluster " + wouldNotSurvive(fatal) + ": see `status`"
	}
	return ""
}
