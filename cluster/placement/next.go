package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// Input is the input of Next.
type Input struct {
	// View is meta's state. Next uses its nodes and its placement map.
	View *meta.View
	// Lost lists the nodes that have been down long enough to be replaced.
	Lost []identity.NodeID
	// UnfitToLead lists the nodes that should not lead because they are down, their clock is skewed or
	// their disk is full. Lost and draining nodes need not be listed.
	UnfitToLead []identity.NodeID
	// SingleLeader requests that one node leads all groups, if there are no more nodes than
	// replicas per partition. Self, the node that computes the map, is preferred. Without
	// SingleLeader the leaderships are spread.
	SingleLeader bool
	Self         identity.NodeID
	// Replication is the desired number of replicas per partition, at least 1.
	Replication int
	// MaxMoves is how many groups may move at a time, at least 1.
	MaxMoves int
}

// DefaultMaxMoves is low enough that moves do not starve the regular traffic.
const DefaultMaxMoves = 4

// Result is the next step.
type Result struct {
	// Groups has the complete desired replicas of each group that changes. It is empty if there is
	// nothing to do now.
	Groups []meta.DesiredRaftGroup
	// Why summarises the step for the operations log.
	Why string
	// Blocked lists the changes that are needed but impossible now.
	Blocked []Reason
	// Moving is the number of moving groups after this step.
	Moving int
}

// Reason explains why a replica cannot leave Node or, if Node is zero, why a replica cannot be
// placed.
type Reason struct {
	Group storage.RaftGroupID
	Node  identity.NodeID
	Text  string
}

// maxReplicas limits the replicas in one step, so that it fits in one command.
const maxReplicas = 3000

// Next returns the next change to the placement map. It neither modifies nor keeps the view.
func Next(in Input) Result {
	if !in.View.Created() {
		return Result{}
	}
	p := newPlanner(in)
	targets := p.targets()
	p.chooseGroupsToMove(targets)
	p.assignLeaders(targets)
	return p.result(targets)
}

// Voters returns the nodes that will host each group's voters once all moves are done. The index is the group's id.
func Voters(in Input) [][]identity.NodeID {
	if !in.View.Created() {
		return nil
	}
	p := newPlanner(in)
	out := make([][]identity.NodeID, meta.RaftGroupOf(in.View.Cluster.Layout().End()))
	for _, g := range in.View.Cluster.LiveGroups() {
		for _, a := range p.place(g, in.View.DesiredReplicas(g)) {
			if a.role == meta.Voter {
				out[g] = append(out[g], a.node.ID)
			}
		}
	}
	return out
}

// groupTarget is the current and the desired replicas of one group.
type groupTarget struct {
	group   storage.RaftGroupID
	current []meta.Replica
	desired []meta.DesiredReplica
	urgency int
	// moving is true if meta still waits for the group to match the map. change is true if this
	// step changes its replicas.
	moving, change bool
}

// The urgency of a change, the most urgent first.
const (
	urgencyLost = iota
	urgencyGrow
	urgencyLeave
	urgencyBalance
)

// targets computes the desired replicas of every group, meta first.
func (p *planner) targets() []groupTarget {
	out := make([]groupTarget, 0, p.view.Cluster.Layout().Count()+1)
	for _, g := range p.view.Cluster.LiveGroups() {
		t := groupTarget{group: g, current: p.view.DesiredReplicas(g)}
		if place, ok := p.view.Placement(g); ok {
			t.moving = place.Moving()
		}
		t.desired = unchangedReplicas(t.current)
		if wish, ok := p.desiredReplicas(g, p.place(g, t.current)); ok {
			t.desired = wish
		}
		t.urgency = p.urgency(&t)
		out = append(out, t)
	}
	return out
}

// desiredReplicas maps node assignments to existing or new replicas. It returns false if one of the
// nodes must first delete an older replica of the group.
func (p *planner) desiredReplicas(g storage.RaftGroupID, nodes []assignment) ([]meta.DesiredReplica, bool) {
	out := make([]meta.DesiredReplica, 0, len(nodes))
	for _, c := range nodes {
		w := meta.DesiredReplica{Node: c.node.ID, Role: c.role}
		for _, r := range p.view.RaftGroupReplicas(g) {
			switch {
			case r.Node != c.node.ID:
			case r.State.Runs():
				w.Replica, w.Leader = r.ID, r.Leader && c.role == meta.Voter
			case w.Replica == 0:
				// A successor has a higher id, so a later iteration overwrites this.
				w.Replica = blockedReplica
			}
		}
		if w.Replica == blockedReplica {
			p.addBlocked(g, c.node, "must delete its older replica first")
			return nil, false
		}
		out = append(out, w)
	}
	return out, true
}

// blockedReplica is a marker that no real replica has as its id.
const blockedReplica = ^storage.ReplicaID(0)

func unchangedReplicas(current []meta.Replica) []meta.DesiredReplica {
	out := make([]meta.DesiredReplica, len(current))
	for i, r := range current {
		out[i] = meta.DesiredReplica{Replica: r.ID, Node: r.Node, Role: r.Role, Leader: r.Leader}
	}
	return out
}

// changesReplicas reports whether the target changes more than the preferred leader.
func (t *groupTarget) changesReplicas() bool {
	if len(t.current) != len(t.desired) {
		return true
	}
	for _, r := range t.current {
		if !slices.ContainsFunc(t.desired, func(w meta.DesiredReplica) bool { return w.Replica == r.ID && w.Role == r.Role }) {
			return true
		}
	}
	return false
}

// needsNoNewReplica reports whether all desired replicas exist. For a moving group, such a target
// reverts the move.
func (t *groupTarget) needsNoNewReplica() bool {
	return !slices.ContainsFunc(t.desired, func(w meta.DesiredReplica) bool { return w.Replica == 0 })
}

func (p *planner) urgency(t *groupTarget) int {
	stays := func(r meta.Replica) bool {
		return slices.ContainsFunc(t.desired, func(w meta.DesiredReplica) bool { return w.Replica == r.ID && w.Role >= r.Role })
	}
	leaves := false
	for _, r := range t.current {
		if stays(r) {
			continue
		}
		switch n := p.node(r.Node); {
		case n.lost || n.State == meta.NodeRemoved:
			return urgencyLost
		case n.State == meta.NodeDraining:
			leaves = true
		}
	}
	switch survival, _ := p.survivalChange(t); {
	case survival > 0 || len(t.desired) > len(t.current) || desiredVoters(t.desired) > currentVoters(t.current):
		return urgencyGrow
	case leaves:
		return urgencyLeave
	}
	return urgencyBalance
}

// chooseGroupsToMove selects the groups that change in this step, the most urgent first.
func (p *planner) chooseGroupsToMove(targets []groupTarget) {
	order := make([]*groupTarget, len(targets))
	for i := range targets {
		order[i] = &targets[i]
		if targets[i].moving {
			p.moving++
		}
	}
	slices.SortStableFunc(order, func(a, b *groupTarget) int { return cmp.Compare(a.urgency, b.urgency) })
	for _, t := range order {
		switch {
		case !t.changesReplicas():
		case t.moving && (t.urgency == urgencyLost || t.needsNoNewReplica()):
			t.change = true
		case t.moving || p.moving >= p.maxMoves:
		case t.urgency == urgencyBalance && p.view.Cluster.AwaitsSplit(t.group):
		default:
			t.change = true
			p.moving++
		}
		if !t.change {
			t.desired = unchangedReplicas(t.current)
		}
	}
}

func (p *planner) result(targets []groupTarget) Result {
	r := Result{Blocked: p.blocked, Moving: p.moving}
	total, leaders := 0, 0
	var why []string
	for i := range targets {
		t := &targets[i]
		if !t.change && slices.Equal(t.desired, unchangedReplicas(t.current)) {
			continue
		}
		if total += len(t.desired); total > maxReplicas && len(r.Groups) > 0 {
			break
		}
		r.Groups = append(r.Groups, meta.DesiredRaftGroup{Group: t.group, Replicas: t.desired})
		if t.change {
			why = append(why, p.describe(t))
		} else {
			leaders++
		}
	}
	if leaders > 0 {
		why = append(why, fmt.Sprintf("leaders to be changed: %d%s", leaders, p.describeSettings()))
	}
	r.Why = joinReasons(why)
	return r
}
