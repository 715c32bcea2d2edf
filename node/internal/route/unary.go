package route

import (
	"context"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// Settle implements api.Delivery. Settlements that a leader does not answer are refused as
// UNAVAILABLE. The worker can resend them, because settlements are idempotent.
func (r *Router) Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	if r.table.Load().allLocal || len(list) == 0 {
		return r.delivery.Settle(ctx, group, list)
	}
	out := make([]delivery.SettleReply, len(list))
	for i := range list {
		out[i] = delivery.SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedNoAnswer}
	}
	batches := splitByLeader(ctx, r, list, func(s *delivery.Settlement) string { return s.Repo }, func(i int, why *refuse.Refusal) { out[i].Refusal = why })
	err := forEachBatch(batches, func(p *leaderBatch[delivery.Settlement]) error {
		outcomes, err := r.settleAt(ctx, group, p)
		for i, at := range p.indexes[:min(len(outcomes), len(p.indexes))] {
			out[at].Refusal, out[at].Dead = outcomes[i].Refusal, outcomes[i].Dead
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, ctx.Err()
}

func (r *Router) settleAt(ctx context.Context, group string, p *leaderBatch[delivery.Settlement]) ([]delivery.SettleReply, error) {
	if p.leader.addr == "" {
		return r.delivery.Settle(ctx, group, p.list)
	}
	req := &waystationv1.SettleRequest{Group: group}
	for i := range p.list {
		s := &waystationv1.Settlement{}
		fillSettlement(s, &p.list[i])
		req.Settlements = append(req.Settlements, s)
	}
	var resp waystationv1.SettleResponse
	if err := r.invoke(ctx, p.leader, waystationv1.Waystation_Settle_FullMethodName, req, &resp); err != nil {
		return nil, err
	}
	out := make([]delivery.SettleReply, len(resp.GetResults()))
	for i, s := range resp.GetResults() {
		out[i].Refusal, out[i].Dead = api.ErrorFromProto(s.GetError()), s.GetDead()
	}
	return out, nil
}

func fillSettlement(p *waystationv1.Settlement, s *delivery.Settlement) {
	p.RepoId, p.Sequence, p.LeaseToken = s.Repo, uint64(s.Seq), uint64(s.Token)
	p.Outcome, p.Error, p.Result, p.RetryAfterMs = waystationv1.Outcome(s.Outcome), s.Error, s.Result, s.RetryAfterMs
	p.Uncharged, p.HoldGroup, p.HoldTenant, p.Cost, p.Next = s.Uncharged, s.HoldGroup, s.HoldTenant, s.Cost, s.Next
	p.State, p.CancelTimers, p.WithFollowing, p.Paid = s.State, s.CancelTimers, s.WithFollowing, s.Paid
	if p.Started = nil; s.Unstarted || s.Outcome == delivery.OutcomeRelease {
		p.Started = new(!s.Unstarted)
	}
}

// Renew implements api.Delivery.
func (r *Router) Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	if r.table.Load().allLocal || len(list) == 0 {
		return r.delivery.Renew(ctx, group, list)
	}
	out := make([]delivery.RenewReply, len(list))
	for i := range list {
		out[i] = delivery.RenewReply{Index: i, Repo: list[i].Repo, Token: list[i].Token, Refusal: refusedNoAnswer}
	}
	batches := splitByLeader(ctx, r, list, func(l *delivery.LeaseRef) string { return l.Repo }, func(i int, why *refuse.Refusal) { out[i].Refusal = why })
	err := forEachBatch(batches, func(p *leaderBatch[delivery.LeaseRef]) error {
		outcomes, err := r.renewAt(ctx, group, p)
		for i, at := range p.indexes[:min(len(outcomes), len(p.indexes))] {
			out[at].Refusal, out[at].ExpiresMs = outcomes[i].Refusal, outcomes[i].ExpiresMs
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, ctx.Err()
}

func (r *Router) renewAt(ctx context.Context, group string, p *leaderBatch[delivery.LeaseRef]) ([]delivery.RenewReply, error) {
	if p.leader.addr == "" {
		return r.delivery.Renew(ctx, group, p.list)
	}
	req := &waystationv1.RenewRequest{Group: group}
	for i := range p.list {
		req.Leases = append(req.Leases, leaseProto(&p.list[i]))
	}
	if p.list[0].Received { // the renewals of one call have the same sender
		ctx = api.ForwardingReceived(ctx)
	}
	var resp waystationv1.RenewResponse
	if err := r.invoke(ctx, p.leader, waystationv1.Waystation_Renew_FullMethodName, req, &resp); err != nil {
		return nil, err
	}
	out := make([]delivery.RenewReply, len(resp.GetResults()))
	for i, l := range resp.GetResults() {
		out[i].Refusal, out[i].ExpiresMs = api.ErrorFromProto(l.GetError()), wire.UnixMs(l.GetLeaseExpiresAt())
	}
	return out, nil
}

func leaseProto(x *delivery.LeaseRef) *waystationv1.LeaseRef {
	return &waystationv1.LeaseRef{RepoId: x.Repo, LeaseToken: uint64(x.Token), LeaseMs: x.LeaseMs, Sequence: uint64(x.Seq)}
}
