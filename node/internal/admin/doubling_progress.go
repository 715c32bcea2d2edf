package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

type (
	splitAnswers  = map[identity.NodeID]*peerv1.DescribeSplitResponse
	reportsByNode = map[identity.NodeID]*peerv1.ReportResponse
)

// askSplitters returns the nodes' progress. It asks nobody unless a doubling runs.
func (a *Admin) askSplitters(ctx context.Context, v *meta.View) splitAnswers {
	if _, running := runningTarget(v); !running {
		return nil
	}
	return a.SplitProgress(ctx, a.Member.All())
}

// describeDoubling returns nil if there is nothing to report.
func (a *Admin) describeDoubling(v *meta.View, answers splitAnswers, reports reportsByNode) *waystationv1.Doubling {
	l := v.Cluster.Layout()
	d := &waystationv1.Doubling{State: "idle", Partitions: uint32(l.Count()), AutoMax: uint32(v.Cluster.Doubling.AutoMax)}
	target, running := runningTarget(v)
	switch {
	case running:
		g, retiring := v.RetiringParent()
		if !retiring {
			g = meta.RaftGroupOf(l.NextParent())
		}
		d.State, d.Target, d.Splitting = "running", uint32(target), new(uint32(l.Number(meta.PartitionOf(g))))
		d.Nodes = describeSplitters(v, g, !retiring, answers)
		if d.WaitingFor = "the leaders of its two halves"; !retiring {
			d.WaitingFor = a.Names.Text(a.splitWaitsFor(v, g, d.GetNodes(), reports))
		}
	case !l.IsEven():
		d.State, d.Target = "stopped", uint32(l.Doubled().Count())
	case d.GetAutoMax() == 0:
		return nil
	}
	return d
}

// describeSplitters lists the nodes that copy a raft group or have a problem. With withIdle, it adds the group's other replicas.
func describeSplitters(v *meta.View, g storage.RaftGroupID, withIdle bool, answers splitAnswers) (list []*waystationv1.SplitProgress) {
	for _, n := range v.Members() {
		x := answers[n.ID]
		p := &waystationv1.SplitProgress{Node: n.Name, State: "waiting", Problem: strings.ToValidUTF8(x.GetProblem(), "?")}
		copies := x.GetGroup() == uint32(g)
		if copies {
			p.State, p.CopiedBytes, p.TotalBytes = "copying", x.GetCopiedBytes(), x.GetTotalBytes()
		}
		switch {
		case x == nil:
			p.State = "down"
		case p.GetProblem() != "":
			p.State = "blocked"
		case copies && x.GetReady():
			p.State = "ready"
		}
		if _, holds := v.ReplicaOn(g, n.ID); holds && withIdle || copies || p.GetProblem() != "" {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b *waystationv1.SplitProgress) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	return list
}

// splitWaitsFor names the first unmet condition for the seal of a raft group.
func (a *Admin) splitWaitsFor(v *meta.View, g storage.RaftGroupID, nodes []*waystationv1.SplitProgress, reports reportsByNode) string {
	inState := func(states ...string) string {
		var names []string
		for _, n := range nodes {
			if slices.Contains(states, n.GetState()) {
				names = append(names, n.GetNode())
			}
		}
		return strings.Join(names, ", ")
	}
	leads, blocked, copying := member.LeaderReport(reports, g), inState("blocked"), inState("waiting", "copying")
	switch p, _ := v.Placement(g); {
	case leads == nil:
		return "a leader of the partition"
	case !a.Member.Contact().MetaLeader:
		return "a leader of meta"
	case blocked != "":
		return "the end of the problem on " + blocked
	case p.Moving():
		return strings.TrimSuffix("the partition's replicas to finish moving: "+leads.GetMoves(), ": ")
	case copying != "":
		return "the copy on " + copying
	}
	return "the switch to its two halves"
}
