package meta

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

// apply sets the desired replicas of the listed groups. If a group's desired replicas stay the same, its version stays the same too.
func (c *SetMap) apply(v *View, at ApplyContext) ApplyEffects {
	if c.Generation != v.Cluster.Generation {
		return refused(v, fmt.Errorf("%w: it is of generation %d, not %d", ErrStale, v.Cluster.Generation, c.Generation))
	}
	ch := newStateChange(v, at)
	ch.next.Cluster.Generation++
	changed := 0
	for _, g := range c.Groups {
		if err := checkPlacement(v, &g); err != nil {
			return refused(v, fmt.Errorf("group %d: %w", g.Group, err))
		}
		if ch.setDesiredReplicas(v, &g) {
			changed++
		}
	}
	if changed == 0 {
		return unchanged(v, Result{})
	}
	ch.putCluster()
	ch.logMap(v, changed, c.Why)
	return ch.finish(Result{})
}

// checkPlacement returns an error if the group cannot have the replicas in g.
func checkPlacement(v *View, g *DesiredRaftGroup) error {
	if g.Group != MetaGroup && (g.Group > MaxPartitions || !v.Cluster.Layout().IsLive(PartitionOf(g.Group))) {
		return fmt.Errorf("%w: there is no such group", ErrMap)
	}
	for _, w := range g.Replicas {
		n, known := v.Node(w.Node)
		if !known {
			return fmt.Errorf("%w: node %s is not known", ErrMap, w.Node)
		}
		if w.Replica != 0 {
			if r, ok := v.Replica(g.Group, w.Replica); !ok || r.Node != w.Node || !r.State.Runs() {
				return fmt.Errorf("%w: replica %d on node %s", ErrNoReplica, w.Replica, n.Name)
			}
			continue
		}
		if n.State == NodeRemoved {
			return fmt.Errorf("%w: node %s is removed", ErrMap, n.Name)
		}
		for _, r := range v.RaftGroupReplicas(g.Group) {
			if r.Node == w.Node {
				return fmt.Errorf("%w: node %s still has replica %d (%s)", ErrMap, n.Name, r.ID, r.State)
			}
		}
	}
	return nil
}

// setDesiredReplicas updates one group's replica records to match g, and reports whether anything
// changed.
func (c *stateChange) setDesiredReplicas(v *View, g *DesiredRaftGroup) bool {
	changed := false
	for _, r := range v.RaftGroupReplicas(g.Group) {
		i := slices.IndexFunc(g.Replicas, func(w DesiredReplica) bool { return w.Replica == r.ID })
		next := r
		switch {
		case i >= 0:
			w := g.Replicas[i]
			next.Role, next.Leader, next.State = w.Role, w.Leader, ReplicaWanted
		case r.State == ReplicaWanted:
			next.Leader, next.State = false, ReplicaLeaving
		}
		if next != r {
			c.putReplica(next)
			changed = true
		}
	}
	for _, w := range g.Replicas {
		if w.Replica == 0 {
			c.newReplica(Replica{Group: g.Group, Node: w.Node, Role: w.Role, Leader: w.Leader})
			changed = true
		}
	}
	if changed {
		c.bumpPlacementVersion(g.Group)
	}
	return changed
}

func (c *ReportRaftGroup) apply(v *View, at ApplyContext) ApplyEffects {
	p, ok := v.Placement(c.Group)
	switch {
	case !ok:
		return refused(v, fmt.Errorf("%w: there is no group %d", ErrMap, c.Group))
	case c.Version != p.Version:
		return refused(v, fmt.Errorf("%w: group %d is at version %d, the report of %d", ErrStale, c.Group, p.Version, c.Version))
	case c.Term < p.Term:
		return refused(v, fmt.Errorf("%w: group %d was led in term %d, the report is of %d", ErrStale, c.Group, p.Term, c.Term))
	}
	next := p
	next.Term, next.ReportedVersion, next.Voters = c.Term, c.Version, slices.Clone(c.Voters)
	next.MatchesMap = !c.Joint && matchesMap(v, c)
	ch := newStateChange(v, at)
	ch.retireReplicas(v, c)
	if len(ch.records) == 0 && p.Term == next.Term && p.ReportedVersion == next.ReportedVersion && p.MatchesMap == next.MatchesMap && slices.Equal(p.Voters, next.Voters) {
		return unchanged(v, Result{})
	}
	ch.putPlacement(next)
	ch.retireParent(v)
	if next.MatchesMap && p.Moving() {
		ch.logPlaced(v, c)
	}
	return ch.finish(Result{})
}

// matchesMap reports whether the reported voters and learners are the desired ones.
func matchesMap(v *View, c *ReportRaftGroup) bool {
	var voters, learners []storage.ReplicaID
	for _, r := range v.DesiredReplicas(c.Group) {
		if r.Role == Voter {
			voters = append(voters, r.ID)
		} else {
			learners = append(learners, r.ID)
		}
	}
	return slices.Equal(voters, c.Voters) && slices.Equal(learners, c.Learners)
}

// retireReplicas retires the replicas that are neither in the map nor in the reported
// configuration. It drops the record at once if no confirmation of the deletion is pending.
func (c *stateChange) retireReplicas(v *View, report *ReportRaftGroup) {
	for _, r := range v.RaftGroupReplicas(report.Group) {
		if slices.Contains(report.Voters, r.ID) || slices.Contains(report.Learners, r.ID) {
			continue
		}
		n, _ := v.Node(r.Node)
		switch {
		case r.State == ReplicaErased, n.State == NodeRemoved && (r.State == ReplicaLeaving || r.State == ReplicaBroken):
			c.dropReplica(r)
		case r.State == ReplicaLeaving, r.State == ReplicaBroken:
			r.State = ReplicaRetired
			c.putReplica(r)
		}
	}
}

func (c *ReplicaGone) apply(v *View, at ApplyContext) ApplyEffects {
	r, ok := v.Replica(c.Group, c.Replica)
	ch := newStateChange(v, at)
	switch {
	case !ok || r.State == ReplicaErased:
		return unchanged(v, Result{})
	case r.State == ReplicaRetired:
		ch.dropReplica(r)
	case r.State == ReplicaBroken:
		r.State = ReplicaErased
		ch.putReplica(r)
	default:
		return refused(v, fmt.Errorf("%w: replica %d of group %d is %s: it may not be gone", ErrState, r.ID, r.Group, r.State))
	}
	return ch.finish(Result{})
}

func (c *ReplaceReplica) apply(v *View, at ApplyContext) ApplyEffects {
	r, ok := v.Replica(c.Group, c.Replica)
	switch {
	case !ok:
		return refused(v, fmt.Errorf("%w: %d of group %d", ErrNoReplica, c.Replica, c.Group))
	case !r.State.Runs():
		successor, _ := v.ReplicaOn(r.Group, r.Node)
		return unchanged(v, Result{Replica: successor})
	}
	if err := checkReplaceable(v, r); err != nil {
		if out, ok := revertPromotion(v, r, at); ok {
			return out
		}
		return refused(v, err)
	}
	ch := newStateChange(v, at)
	broken := r
	broken.State, broken.Leader = ReplicaBroken, false
	ch.putReplica(broken)
	ch.next.Cluster.Generation++
	var successor storage.ReplicaID
	if r.State == ReplicaWanted {
		successor = ch.newReplica(Replica{Group: r.Group, Node: r.Node, Role: r.Role, Leader: r.Leader})
	}
	ch.bumpPlacementVersion(r.Group)
	ch.putCluster()
	ch.logReplaced(v, r, successor, c.Why)
	return ch.finish(Result{Replica: successor})
}

// checkReplaceable returns an error if replica r must be kept because a majority may depend on its
// data. It checks both the desired voters and the last reported voters. Among the desired voters, a
// successor and its predecessors on the same node count as one.
func checkReplaceable(v *View, r Replica) error {
	p, _ := v.Placement(r.Group)
	wanted, lostReported, awaitingDeletion := 0, 0, 0
	var lostNodes []identity.NodeID
	for _, o := range v.RaftGroupReplicas(r.Group) {
		lost := o.ID == r.ID || o.State == ReplicaBroken || o.State == ReplicaErased
		if o.Node == r.Node && !o.State.Runs() {
			awaitingDeletion++
		}
		if o.Role == Voter && o.State == ReplicaWanted {
			wanted++
		}
		if lost && o.Role == Voter && !slices.Contains(lostNodes, o.Node) {
			lostNodes = append(lostNodes, o.Node)
		}
		if lost && slices.Contains(p.Voters, o.ID) {
			lostReported++
		}
	}
	switch {
	case awaitingDeletion >= maxBroken:
		return fmt.Errorf("%w replicas of group %d to be deleted on node %s: %d", ErrTooMany, r.Group, r.Node, awaitingDeletion)
	case r.Role == Voter && len(lostNodes) > (wanted-1)/2,
		slices.Contains(p.Voters, r.ID) && lostReported > (len(p.Voters)-1)/2:
		return fmt.Errorf("%w: replica %d of group %d is needed", ErrNeededForMajority, r.ID, r.Group)
	}
	return nil
}

// maxBroken limits the replicas of one group that may await deletion on one node.
const maxBroken = 4
