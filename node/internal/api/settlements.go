package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// SettlementOf converts a settlement from protobuf. It does not copy the result's bytes or the follow-up packets.
func SettlementOf(s *waystationv1.Settlement) delivery.Settlement {
	x := delivery.Settlement{
		Repo: s.GetRepoId(), Seq: repository.Seq(s.GetSequence()), Token: repository.Token(s.GetLeaseToken()),
		Outcome: outcomeCode(s.GetOutcome()), Error: s.GetError(), Result: s.GetResult(), RetryAfterMs: s.GetRetryAfterMs(),
		Uncharged: s.GetUncharged(), HoldGroup: s.GetHoldGroup(), HoldTenant: s.GetHoldTenant(), Paid: s.GetPaid(), Next: s.GetNext(),
		State: s.GetState(), CancelTimers: s.GetCancelTimers(), WithFollowing: s.GetWithFollowing(),
	}
	if s != nil {
		x.Cost = s.Cost
		x.Unstarted = !s.GetStarted() && (s.Started != nil || x.Outcome == delivery.OutcomeRelease)
	}
	if x.HoldGroup && x.Outcome == delivery.OutcomeRetry {
		x.Uncharged = true // an older leader ignores HoldGroup, and would otherwise count a failed attempt
	}
	return x
}

// outcomeCode converts an outcome. A value out of range becomes 0, so that truncation cannot make
// it valid.
func outcomeCode(o waystationv1.Outcome) delivery.Outcome {
	if o < 0 || o > waystationv1.Outcome_RELEASE {
		return 0
	}
	return delivery.Outcome(o)
}

// LeaseRefsOf converts a list of returned leases.
func LeaseRefsOf(list []*waystationv1.LeaseRef) []delivery.LeaseRef {
	out := make([]delivery.LeaseRef, len(list))
	for i, l := range list {
		out[i] = delivery.LeaseRef{Repo: l.GetRepoId(), Token: repository.Token(l.GetLeaseToken())}
	}
	return out
}

// RenewalOf converts a renewal from protobuf.
func RenewalOf(l *waystationv1.LeaseRef) delivery.LeaseRef {
	x := delivery.LeaseRef{Repo: l.GetRepoId(), Token: repository.Token(l.GetLeaseToken()), Seq: repository.Seq(l.GetSequence())}
	if l != nil {
		x.LeaseMs = l.LeaseMs
	}
	return x
}

func renewalsOf(list []*waystationv1.LeaseRef) []delivery.LeaseRef {
	out := make([]delivery.LeaseRef, len(list))
	for i, l := range list {
		out[i] = RenewalOf(l)
	}
	return out
}

func hasLength(x delivery.LeaseRef) bool { return x.LeaseMs != nil }

// enableLengths raises the feature level if a renewal has a length. A leader with an older version would ignore the length.
func (c *Calls) enableLengths(ctx context.Context, list []delivery.LeaseRef) error {
	if c.forPeers || !slices.ContainsFunc(list, hasLength) {
		return nil
	}
	return c.enableLevel(ctx, feature.Queues, "a renewal with a length")
}

// admitRenewals refuses the renewals with a length if the cluster cannot support them, and returns the others.
func (w *workStream) admitRenewals(list []delivery.LeaseRef) []delivery.LeaseRef {
	err := w.calls.enableLengths(w.stream.Context(), list)
	if err == nil {
		return list
	}
	for _, x := range list {
		if hasLength(x) {
			w.onRenewed([]delivery.RenewReply{{Repo: x.Repo, Token: x.Token, Refusal: ErrorOf(err)}})
		}
	}
	return slices.DeleteFunc(list, hasLength)
}

func fillSettlement(r *waystationv1.SettlementResult, o *delivery.SettleReply) {
	r.RepoId, r.Sequence, r.Dead, r.Error = o.Repo, uint64(o.Seq), o.Dead, ErrorProto(o.Refusal)
}

func renewResult(o *delivery.RenewReply) *waystationv1.RenewResult {
	r := &waystationv1.RenewResult{RepoId: o.Repo, LeaseToken: uint64(o.Token), Error: ErrorProto(o.Refusal)}
	if o.Refusal == nil {
		r.LeaseExpiresAt = timestamppb.New(time.UnixMilli(o.ExpiresMs))
	}
	return r
}
