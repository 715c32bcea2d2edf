package api

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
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
