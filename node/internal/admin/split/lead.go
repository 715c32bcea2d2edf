package split

import (
	"context"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

const (
	// stepTimeout limits a proposal. An unfinished step is repeated.
	stepTimeout = 2 * time.Second
	// joinQuiet is how long no node must have joined before the cluster doubles by itself. Nodes often join in quick succession.
	joinQuiet = 30 * time.Second
)

// lead takes the next step of the split, if this node leads the next parent.
func (s *Splitter) lead(ctx context.Context, v *meta.View) error {
	parent := v.Cluster.Layout().NextParent()
	g := meta.RaftGroupOf(parent)
	if _, retiring := v.RetiringParent(); retiring || !s.cfg.Engine.Status(g).Leads {
		return nil
	}
	if !s.isSealed(parent) && (!v.Cluster.WantsSplit() || !s.areReplicasReady(ctx, v, g)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if !s.isSealed(parent) {
		if err := s.cfg.Relay.Partition(parent).Seal(ctx); err != nil {
			return err
		}
	}
	s.logStep(parent, "sealed")
	return s.cfg.Calls.Split(ctx, parent)
}

// areReplicasReady reports whether a seal would pause the parent only briefly. That needs a leader of meta, and prepared children on a
// majority of the voters. A voter that answers must be ready too, because it would otherwise need snapshots.
func (s *Splitter) areReplicasReady(ctx context.Context, v *meta.View, g storage.RaftGroupID) bool {
	p, _ := v.Placement(g)
	if j := s.job.Load(); j == nil || !j.ready.Load() || p.Moving() || !s.cfg.Member.Contact().MetaLeader {
		return false
	}
	var voters []identity.NodeID
	for _, r := range v.DesiredReplicas(g) {
		if r.Role == meta.Voter {
			voters = append(voters, r.Node)
		}
	}
	answers := s.Ask(ctx, s.cfg.Member.Select(voters...))
	for _, x := range answers {
		if x.GetGroup() != uint32(g) || !x.GetReady() {
			return false
		}
	}
	return len(answers) > len(voters)/2
}

// Ask returns the progress of those nodes that answer in time.
func (s *Splitter) Ask(ctx context.Context, nodes peers.Nodes) map[identity.NodeID]*peerv1.DescribeSplitResponse {
	ctx, cancel := s.cfg.Member.WithReportTimeout(ctx)
	defer cancel()
	answers, _ := peers.Ask(ctx, nodes, peerv1.PeerClient.DescribeSplit, s.DescribeSplit, &peerv1.DescribeSplitRequest{})
	return answers
}

// doubleForNewNodes starts a doubling if the operator has allowed that, and there are more nodes than partitions that they could lead.
func (s *Splitter) doubleForNewNodes(ctx context.Context, v *meta.View) error {
	l, now := v.Cluster.Layout(), v.Cluster.Doubling
	if term, _ := s.cfg.Meta.Leading(); term == 0 || v.Cluster.WantsSplit() || l.Doubled().Count() > int(now.AutoMax) {
		return nil
	}
	nodes := v.NodesIn(meta.NodeActive)
	for _, n := range nodes {
		if time.Since(time.UnixMilli(n.JoinedMs)) < joinQuiet {
			return nil
		}
	}
	if len(nodes) <= l.Count() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return s.cfg.Calls.SetDoubling(ctx, now, meta.Doubling{Target: uint16(l.Doubled().Count()), AutoMax: now.AutoMax})
}
