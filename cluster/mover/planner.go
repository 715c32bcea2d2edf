package mover

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// groupPlanner computes one step from one Input, by comparing the desired replicas with the actual
// configuration.
type groupPlanner struct {
	m  *Mover
	in *Input
	// The next three fields are copied from meta's view.
	desired   []meta.Replica
	placement meta.Placement
	zones     meta.ZoneSettings
	// voters and learners come from the configuration, ascending. In a joint configuration voters
	// has both halves, and the planner only works on leaving that configuration.
	voters, learners []storage.ReplicaID
	waitReasons      []string
}

func (m *Mover) newPlanner(in *Input) *groupPlanner {
	g := &groupPlanner{m: m, in: in, desired: in.View.DesiredReplicas(in.Group), zones: in.View.Zones()}
	g.placement, _ = in.View.Placement(in.Group)
	g.voters = slices.Concat(in.Conf.Voters, in.Conf.Outgoing)
	slices.Sort(g.voters)
	g.voters = slices.Compact(g.voters)
	g.learners = slices.Clone(in.Conf.Learners)
	return g
}

func (g *groupPlanner) name() string { return g.in.View.Cluster.RaftGroupName(g.in.Group) }

// describeReplica returns a replica's id and node name for messages.
func (g *groupPlanner) describeReplica(id storage.ReplicaID) string {
	node := "an unknown node"
	if n, ok := g.in.View.NodeOf(g.in.Group, id); ok {
		if known, ok := g.in.View.Node(n); ok {
			node = "node " + known.Name
		}
	}
	return fmt.Sprintf("replica %d on %s", id, node)
}

func (g *groupPlanner) addWaitReason(format string, args ...any) {
	text := g.name() + ": " + fmt.Sprintf(format, args...)
	if !slices.Contains(g.waitReasons, text) {
		g.waitReasons = append(g.waitReasons, text)
	}
}

// desiredIDs returns the replicas that the map wants in a role.
func (g *groupPlanner) desiredIDs(role meta.Role) []storage.ReplicaID {
	var out []storage.ReplicaID
	for _, r := range g.desired {
		if r.Role == role {
			out = append(out, r.ID)
		}
	}
	return out
}

func (g *groupPlanner) isDesired(id storage.ReplicaID) bool {
	return slices.ContainsFunc(g.desired, func(r meta.Replica) bool { return r.ID == id })
}

func (g *groupPlanner) progress(id storage.ReplicaID) (replica.Progress, bool) {
	i := slices.IndexFunc(g.in.Progress, func(p replica.Progress) bool { return p.Replica == id })
	if i < 0 {
		return replica.Progress{}, false
	}
	return g.in.Progress[i], true
}

// caughtUp reports whether a replica needs no snapshot and is at most MaxLag entries behind. A far replica may be
// further behind if Progress.KeepsUp is set.
func (g *groupPlanner) caughtUp(id storage.ReplicaID) bool {
	p, ok := g.progress(id)
	return id == g.in.Self || ok && !p.NeedsSnapshot && (p.KeepsUp || p.Match+g.m.cfg.MaxLag >= g.in.Commit)
}

// ready reports whether a replica may become a voter or the leader.
func (g *groupPlanner) ready(id storage.ReplicaID) bool {
	return g.caughtUp(id) && g.m.isStable(g.in, id)
}

// avoided reports whether a replica's node should not lead.
func (g *groupPlanner) avoided(id storage.ReplicaID) bool {
	on, ok := g.in.View.NodeOf(g.in.Group, id)
	if !ok {
		return true
	}
	n, _ := g.in.View.Node(on)
	return n.State != meta.NodeActive || slices.Contains(g.in.Avoid, on)
}

// explainNotReady records why a replica is not ready.
func (g *groupPlanner) explainNotReady(id storage.ReplicaID) {
	p, ok := g.progress(id)
	switch {
	case !ok || !g.m.isAlive(g.in, id):
		g.addWaitReason("%s is not responding", g.describeReplica(id))
	case p.NeedsSnapshot:
		g.addWaitReason("%s %s", g.describeReplica(id), g.describeSnapshot(id))
	case !g.caughtUp(id):
		g.addWaitReason("%s is %d entries behind", g.describeReplica(id), g.in.Commit-p.Match)
	default:
		g.addWaitReason("%s has only just come up", g.describeReplica(id))
	}
}

// describeSnapshot says how far the snapshot for a replica is.
func (g *groupPlanner) describeSnapshot(id storage.ReplicaID) string {
	i := slices.IndexFunc(g.in.Snapshots, func(s replica.SnapshotProgress) bool { return s.To == id })
	if i < 0 {
		return "takes a snapshot"
	}
	switch s := g.in.Snapshots[i]; {
	case !s.Sending && s.LastErr != nil:
		return "takes a snapshot: the last attempt failed: " + strings.ReplaceAll(s.LastErr.Error(), "\n", ", ")
	case !s.Sending:
		return "waits for its turn to take a snapshot"
	case s.Delegate != 0:
		return "takes a snapshot from " + g.describeReplica(s.Delegate)
	case s.TotalBytes == 0 || s.SentBytes > 2*s.TotalBytes: // the estimate is of no use
		return fmt.Sprintf("takes a snapshot: %s sent", formatBytes(s.SentBytes))
	default:
		return fmt.Sprintf("takes a snapshot: %s of about %s sent", formatBytes(s.SentBytes), formatBytes(max(s.TotalBytes, s.SentBytes)))
	}
}

func formatBytes(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
	default:
		return fmt.Sprintf("%.0f KiB", float64(n)/(1<<10))
	}
}

// matchesMap reports whether the configuration has exactly the desired voters and learners.
func (g *groupPlanner) matchesMap() bool {
	return slices.Equal(g.voters, g.desiredIDs(meta.Voter)) && slices.Equal(g.learners, g.desiredIDs(meta.Learner))
}

// hasUnretiredReplica reports whether a replica has left both the map and the configuration, but
// meta has not retired it yet.
func (g *groupPlanner) hasUnretiredReplica() bool {
	return slices.ContainsFunc(g.in.View.RaftGroupReplicas(g.in.Group), func(r meta.Replica) bool {
		left := r.State == meta.ReplicaLeaving || r.State == meta.ReplicaBroken || r.State == meta.ReplicaErased
		return left && !slices.Contains(g.voters, r.ID) && !slices.Contains(g.learners, r.ID)
	})
}

// planReport returns true if meta needs a report before any other step. The step is empty while the
// same report, sent recently, has not shown in the view.
func (g *groupPlanner) planReport() (Step, bool) {
	settled := g.matchesMap()
	changed := g.placement.ReportedVersion != g.placement.Version || g.placement.MatchesMap != settled || g.hasUnretiredReplica()
	if !changed && (settled || g.placement.Term == g.in.Term) {
		return Step{}, false
	}
	r := &meta.ReportRaftGroup{
		Group: g.in.Group, Version: g.placement.Version, Term: g.in.Term, Voters: g.voters, Learners: g.learners,
	}
	if last := g.m.reported; last != nil && reflect.DeepEqual(last, r) && g.in.Now-g.m.reportedAt < g.m.cfg.StableAfter {
		g.addWaitReason("waiting for meta to confirm the report")
		return Step{}, true
	}
	return Step{Kind: Report, Report: r, Text: g.name() + ": report to meta"}, true
}

// planLeaveJoint waits for raft to leave a joint configuration automatically. If that has not
// happened after Config.TransferInterval, it proposes the change itself, or transfers the
// leadership if this replica is an outgoing voter.
func (g *groupPlanner) planLeaveJoint() Step {
	if g.in.Now-g.m.jointSince < g.m.cfg.TransferInterval {
		g.addWaitReason("its voters are changing")
		return Step{}
	}
	if !slices.Contains(g.in.Conf.Voters, g.in.Self) {
		for _, anyNode := range []bool{false, true} {
			if s, ok := g.planTransferToBest(g.in.Conf.Voters, anyNode); ok {
				return s
			}
		}
		g.addWaitReason("%s leads and must first hand over, because it loses its vote", g.describeReplica(g.in.Self))
		return Step{}
	}
	g.m.jointSince = g.in.Now
	return Step{Kind: Change, Change: &pb.ConfChangeV2{}, Text: g.name() + ": leave the joint configuration"}
}

func (g *groupPlanner) nextStep() Step {
	if g.in.Conf.Joint() {
		return g.planLeaveJoint()
	}
	if !slices.Contains(g.voters, g.in.Self) {
		g.addWaitReason("%s leads and is no voter", g.describeReplica(g.in.Self))
		return Step{}
	}
	if s, ok := g.planReport(); ok {
		return s
	}
	for _, f := range []func() (Step, bool){g.planAddLearner, g.planVoterChange, g.planRemoveLearner, g.planLeader} {
		if s, ok := f(); ok {
			return s
		}
	}
	return Step{}
}

// planAddLearner adds the first desired replica that is not in the configuration.
func (g *groupPlanner) planAddLearner() (Step, bool) {
	for _, r := range g.desired {
		if !slices.Contains(g.voters, r.ID) && !slices.Contains(g.learners, r.ID) {
			return g.changeStep(fmt.Sprintf("add %s as a learner", g.describeReplica(r.ID)), singleChange(pb.ConfChangeAddLearnerNode, r.ID)), true
		}
	}
	return Step{}, false
}

// planRemoveLearner removes the first learner that is not desired.
func (g *groupPlanner) planRemoveLearner() (Step, bool) {
	for _, id := range g.learners {
		if !g.isDesired(id) {
			return g.changeStep("remove "+g.describeReplica(id), singleChange(pb.ConfChangeRemoveNode, id)), true
		}
	}
	return Step{}, false
}

func singleChange(t pb.ConfChangeType, id storage.ReplicaID) *pb.ConfChangeSingle {
	n := uint64(id)
	return &pb.ConfChangeSingle{Type: t.Enum(), NodeId: &n}
}

// changeStep builds a Change step. Raft applies several changes through a joint configuration,
// which it leaves automatically.
func (g *groupPlanner) changeStep(text string, changes ...*pb.ConfChangeSingle) Step {
	return Step{
		Kind: Change, Text: g.name() + ": " + text,
		Change: &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionAuto.Enum(), Changes: changes},
	}
}
