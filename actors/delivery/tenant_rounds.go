package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// surveyTimeout limits a round's calls to the other leaders. The workers' credit for the round's grants is blocked meanwhile.
const surveyTimeout = time.Second

// runRounds carries out the group's fair.Rounds, for as long as any tenant has a claim.
func (g *consumerGroup) runRounds() {
	d := g.service
	var byNode [][]uint32
	for {
		g.lock()
		r, wait := g.scheduler.BeginRound(d.now())
		g.unlock()
		if r == nil {
			if wait == 0 || !cadence.SleepOrWake(d.ctx, wait, g.rounds.wakeup) {
				return
			}
			continue
		}
		r.Read()
		byNode = g.survey(r, byNode)
		g.lock()
		fit, refused := g.scheduler.EndRound(r, d.now())
		g.unlock()
		for _, x := range fit {
			op := grantOpOf(x)
			op.at = time.Now()
			op.w.leader.partition.Grant(&op.cmd, op.onDone)
		}
		for _, x := range refused {
			op := grantOpOf(x)
			op.res.Code = repository.Limited
			op.s.post(op)
		}
	}
}

func grantOpOf(x *fair.Grant) *grantOp {
	op, _ := x.Owner.(*grantOp)
	return op
}

// survey gets a round's answers from the leaders of all partitions. It returns the partitions for which each other node has answered.
// The next round passes that list, and asks these nodes at the same time.
func (g *consumerGroup) survey(r *fair.Round, before [][]uint32) (byNode [][]uint32) {
	d, layout := g.service, g.service.layout()
	g.lock()
	q := g.scheduler.Ask(r, layout, d.now())
	g.unlock()
	r.Add(d.answerRound(g, q, d.serving(r.Open), true))
	before = slices.DeleteFunc(before, func(list []uint32) bool {
		return slices.ContainsFunc(list, func(p uint32) bool { return !slices.Contains(r.Open, p) })
	})
	add := func(x *peerv1.TenantUseResponse) {
		if r.Add(x) {
			byNode = append(byNode, x.GetPartitions())
		}
	}
	ctx, cancel := context.WithTimeout(d.ctx, surveyTimeout)
	defer cancel()
	for _, x := range parallel.Each(before, func(list []uint32) *peerv1.TenantUseResponse { return d.askLeader(ctx, list[0], list, q) }) {
		add(x)
	}
	for _, p := range slices.Clone(r.Open) {
		if slices.Contains(r.Open, p) {
			add(d.askLeader(ctx, p, r.Open, q))
		}
	}
	if r.RecordSilence(d.now()) {
		r.Add(d.answerRound(g, q, d.localReplicas(layout, r.Open), true))
	}
	return byNode
}

// localReplicas returns the replicas on this node that stand in for partitions without a leader. Until the children of
// a split are complete here, the parent stands in for the lower child, which inherits the charges of all ended leases.
func (d *Service) localReplicas(layout partition.Layout, missing []uint32) (list []uint32) {
	for _, p := range missing {
		id := repository.PartitionID(p)
		if parent, ok := layout.Parent(id); ok && layout.Children(parent)[0] == id && repository.Read(d.leaders.Get(id).partition, (*repository.View).Applied) == 0 {
			id = parent
		}
		list = append(list, uint32(id))
	}
	return list
}

// askLeader asks the leader of partition p about those of the listed partitions that it leads. It returns nil if there is no answer.
func (d *Service) askLeader(ctx context.Context, p uint32, partitions []uint32, q *peerv1.TenantUseRequest) *peerv1.TenantUseResponse {
	if d.cfg.CallLeader == nil {
		return nil
	}
	q = &peerv1.TenantUseRequest{Group: q.GetGroup(), Partitions: partitions, Tenants: q.GetTenants(), HeldUntilMs: q.GetHeldUntilMs(), Changed: q.GetChanged(), Notice: q.GetNotice()}
	out := &peerv1.TenantUseResponse{}
	if _, err := d.cfg.CallLeader(ctx, repository.PartitionID(p), peerv1.Peer_TenantUse_FullMethodName, q, out); err != nil {
		return nil
	}
	return out
}

// TenantUse implements peerv1.PeerServer.
func (d *Service) TenantUse(_ context.Context, q *peerv1.TenantUseRequest) (*peerv1.TenantUseResponse, error) {
	return d.answerRound(d.knownGroup(repository.GroupID(q.GetGroup())), q, d.serving(q.GetPartitions()), false), nil
}

// serving returns those of the partitions that this node leads. It has then applied all grants of their earlier leaders.
func (d *Service) serving(partitions []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(partitions), func(p uint32) bool { return !d.isLive(p) || !d.leaders.Get(repository.PartitionID(p)).isServing() })
}

// answerRound answers for some of this node's replicas. g is nil if the group has no state on this node.
func (d *Service) answerRound(g *consumerGroup, q *peerv1.TenantUseRequest, partitions []uint32, own bool) *peerv1.TenantUseResponse {
	var s *fair.Scheduler
	if g != nil {
		s = g.scheduler
		defer g.flush()
	}
	mu := d.schedulerLock(repository.GroupID(q.GetGroup()))
	mu.Lock()
	a := s.BeginAnswer(q, partitions, own, d.now())
	mu.Unlock()
	a.Read(func(p repository.PartitionID) repository.Viewer { return d.leaders.Get(p) }, d.cfg.NowMs())
	mu.Lock()
	defer mu.Unlock()
	return a.End()
}
