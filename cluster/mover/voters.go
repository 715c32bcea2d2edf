package mover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// planVoterChange moves the voter set as close to the desired one as is safe now.
func (g *groupPlanner) planVoterChange() (Step, bool) {
	target := g.nextVoters()
	if slices.Equal(target, g.voters) {
		return Step{}, false
	}
	if !slices.Contains(target, g.in.Self) {
		for _, anyNode := range []bool{false, true} {
			if s, ok := g.planTransferToBest(target, anyNode); ok {
				return s, true
			}
		}
		if slices.ContainsFunc(target, func(id storage.ReplicaID) bool { return slices.Contains(g.voters, id) }) {
			return Step{}, false // wait until one of them can take over
		}
		// None of the next voters can lead yet, so this replica stays a voter until one can.
		target = g.withSelf(target)
		if slices.Equal(target, g.voters) {
			return Step{}, false
		}
	}
	if !g.keepsMajority(target) {
		for _, id := range target {
			if !g.m.recentlyActive(g.in, id) || !g.caughtUp(id) {
				g.explainNotReady(id)
			}
		}
		g.addWaitReason("too few of its desired voters are alive")
		return Step{}, false
	}
	return g.voterChangeStep(target), true
}

// withSelf adds this replica to the voters. If the group must survive the loss of a zone, this replica replaces another voter.
// Otherwise three zones could have four voters, and the loss of the zone with two voters would leave no majority.
func (g *groupPlanner) withSelf(voters []storage.ReplicaID) []storage.ReplicaID {
	if spread, ok := g.spreadVoters(slices.Insert(slices.Clone(voters), 0, g.in.Self), len(voters)); ok {
		return spread
	}
	return insertSorted(voters, g.in.Self)
}

func insertSorted(s []storage.ReplicaID, id storage.ReplicaID) []storage.ReplicaID {
	s = append(slices.Clone(s), id)
	slices.Sort(s)
	return s
}

// nextVoters returns the voters that the group can have now, ascending. If all desired voters are
// ready, it returns them. Otherwise it returns as many of them as keep the count odd, filled up
// with current voters. The count is never below both the current and the desired count.
func (g *groupPlanner) nextVoters() []storage.ReplicaID {
	wanted := g.desiredIDs(meta.Voter)
	var able []storage.ReplicaID // current voters first
	for _, id := range wanted {
		if slices.Contains(g.voters, id) {
			able = append(able, id)
		}
	}
	for _, id := range wanted {
		switch {
		case slices.Contains(g.voters, id):
		case g.ready(id):
			able = append(able, id)
		default:
			g.explainNotReady(id)
		}
	}
	if len(able) < len(wanted) {
		n := max(min(len(g.voters), len(wanted)), len(able)-1+len(able)%2)
		able = g.resizeVoters(able, n)
	}
	slices.Sort(able)
	return able
}

// resizeVoters truncates the list to n replicas, or extends it with current voters. It prefers this replica, and
// then live voters. It skips replicas that would give one zone a majority.
func (g *groupPlanner) resizeVoters(able []storage.ReplicaID, n int) []storage.ReplicaID {
	for _, fits := range []func(storage.ReplicaID) bool{
		func(id storage.ReplicaID) bool { return id == g.in.Self },
		func(id storage.ReplicaID) bool { return g.m.isAlive(g.in, id) },
		func(storage.ReplicaID) bool { return true },
	} {
		for _, id := range g.voters {
			if !slices.Contains(able, id) && fits(id) {
				able = append(able, id)
			}
		}
	}
	if spread, ok := g.spreadVoters(able, n); ok {
		return spread
	}
	return able[:n]
}

// keepsMajority reports whether a majority of the current voters is alive to commit the change, and
// a majority of target is active and has caught up.
func (g *groupPlanner) keepsMajority(target []storage.ReplicaID) bool {
	old, next := 0, 0
	for _, id := range g.voters {
		if g.m.isAlive(g.in, id) {
			old++
		}
	}
	for _, id := range target {
		if g.m.recentlyActive(g.in, id) && g.caughtUp(id) {
			next++
		}
	}
	return old > len(g.voters)/2 && next > len(target)/2
}

// voterChangeStep builds the single step that makes target the voter set.
func (g *groupPlanner) voterChangeStep(target []storage.ReplicaID) Step {
	var changes []*pb.ConfChangeSingle
	var text []string
	for _, id := range target {
		if !slices.Contains(g.voters, id) {
			changes = append(changes, singleChange(pb.ConfChangeAddNode, id))
			text = append(text, g.describeReplica(id)+" votes")
		}
	}
	for _, id := range g.voters {
		switch {
		case slices.Contains(target, id):
		case g.isDesired(id):
			changes = append(changes, singleChange(pb.ConfChangeAddLearnerNode, id))
			text = append(text, g.describeReplica(id)+" votes no more")
		default:
			changes = append(changes, singleChange(pb.ConfChangeRemoveNode, id))
			text = append(text, g.describeReplica(id)+" leaves")
		}
	}
	return g.changeStep(strings.Join(text, ", "), changes...)
}

// planLeader transfers the leadership to the preferred leader. If that is not possible, it transfers to
// a voter in a better zone or, if this node should not lead, to any suitable voter.
func (g *groupPlanner) planLeader() (Step, bool) {
	s, ok := g.planPreferredLeader()
	switch {
	case ok:
	case g.avoided(g.in.Self):
		s, ok = g.planTransferToBest(g.voters, false)
	default:
		s, ok = g.planBetterZone()
	}
	return s, ok
}

// planPreferredLeader transfers the leadership to the preferred leader. If this node is sending a snapshot and may keep
// leading, the transfer waits, because the next leader would have to restart the snapshot.
func (g *groupPlanner) planPreferredLeader() (Step, bool) {
	i := slices.IndexFunc(g.desired, func(r meta.Replica) bool { return r.Leader })
	if i < 0 {
		return Step{}, false
	}
	id := g.desired[i].ID
	switch p, _ := g.progress(id); {
	case id == g.in.Self || !slices.Contains(g.voters, id) || g.avoided(id):
	case !g.avoided(g.in.Self) && g.waitsForSnapshot():
	case g.unsteady(id):
		g.addWaitReason("%s is to lead once it has been reachable for %v", g.describeReplica(id), SteadyAfter)
	case p.CatchingUp && g.ready(id):
		g.addWaitReason("%s is still catching up", g.describeReplica(id))
	default:
		return g.planTransfer(id)
	}
	return Step{}, false
}

// waitsForSnapshot reports whether this replica is sending a snapshot, and records that as a reason to wait.
func (g *groupPlanner) waitsForSnapshot() bool {
	i := slices.IndexFunc(g.in.Snapshots, func(s replica.SnapshotProgress) bool { return s.Sending })
	if i >= 0 {
		to := g.in.Snapshots[i].To
		g.addWaitReason("%s %s", g.describeReplica(to), g.describeSnapshot(to))
	}
	return i >= 0
}

// planTransferToBest transfers the leadership to the best ready voter in the given list. Within the best zone it picks
// the preferred leader, or else the voter that has the longest log. A voter that is still catching up is the last
// choice. Voters on avoided nodes are considered only if anyNode is true.
func (g *groupPlanner) planTransferToBest(to []storage.ReplicaID, anyNode bool) (Step, bool) {
	var able []storage.ReplicaID
	for _, id := range to {
		switch {
		case id == g.in.Self || !slices.Contains(g.voters, id) || !anyNode && g.avoided(id):
		case g.ready(id):
			able = append(able, id)
		default:
			g.explainNotReady(id)
		}
	}
	if len(able) == 0 {
		return Step{}, false
	}
	return g.planTransfer(slices.MaxFunc(able, func(a, b storage.ReplicaID) int {
		x, _ := g.progress(a)
		y, _ := g.progress(b)
		return cmp.Or(
			enum.CompareBool(y.CatchingUp, x.CatchingUp), g.byZone(b, a), enum.CompareBool(g.shouldLead(a), g.shouldLead(b)), cmp.Compare(x.Match, y.Match),
		)
	}))
}

func (g *groupPlanner) shouldLead(id storage.ReplicaID) bool {
	return slices.ContainsFunc(g.desired, func(r meta.Replica) bool { return r.ID == id && r.Leader })
}

func (g *groupPlanner) planTransfer(to storage.ReplicaID) (Step, bool) {
	switch {
	case !g.ready(to):
		g.explainNotReady(to)
		return Step{}, false
	case g.m.transferTried && g.in.Now-g.m.lastTransferAt < g.m.cfg.TransferInterval:
		g.addWaitReason("%s is to lead and has not taken over", g.describeReplica(to))
		return Step{}, false
	}
	return Step{Kind: Transfer, To: to, Text: fmt.Sprintf("%s: %s is to lead", g.name(), g.describeReplica(to))}, true
}
