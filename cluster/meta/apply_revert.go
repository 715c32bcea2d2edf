package meta

import "slices"

// revertPromotion handles a damaged replica r that cannot be replaced because the map wants it as a
// voter, although it was not a voter in the group's last report. It may have become a voter since.
// Or it may never become one, and the group would wait for it forever.
//
// The map therefore returns to the reported voters, with r as a learner. The group's leader must
// report its voters under the new version before it changes anything, and that report shows whether
// r is needed. The result is false if this case does not apply.
func revertPromotion(v *View, r Replica, at ApplyContext) (ApplyEffects, bool) {
	p, _ := v.Placement(r.Group)
	voters := p.Voters[:max(0, len(p.Voters)-1+len(p.Voters)%2)]
	if r.State != ReplicaWanted || r.Role != Voter || len(voters) == 0 || slices.Contains(p.Voters, r.ID) {
		return ApplyEffects{}, false
	}
	for _, id := range voters {
		if x, ok := v.Replica(r.Group, id); !ok || !x.State.Runs() {
			return ApplyEffects{}, false
		}
	}
	ch := newStateChange(v, at)
	for _, x := range v.RaftGroupReplicas(r.Group) {
		next := x
		switch {
		case slices.Contains(voters, x.ID):
			next.Role, next.State = Voter, ReplicaWanted
		case x.State == ReplicaWanted:
			next.Role = Learner
		}
		next.Leader = next.ID == voters[0]
		if next != x {
			ch.putReplica(next)
		}
	}
	ch.next.Cluster.Generation++
	ch.bumpPlacementVersion(r.Group)
	ch.putCluster()
	ch.logReverted(v, r, voters)
	return ch.finish(Result{}), true
}
