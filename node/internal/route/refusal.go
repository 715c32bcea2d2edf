package route

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// The router's own refusals. All of them are retriable.
var (
	refusedLeaderless = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 20 * time.Millisecond,
		Message: "the partition has no leader at the moment; send again",
	}
	refusedLost = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 5 * time.Second,
		Message: "the only copy of the repository's partition is damaged; `waystation nodes` names it, and `waystation recover` says what can be done",
	}
	refusedMoving = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 20 * time.Millisecond,
		Message: "the partition has a new leader, and the former leader still has unanswered packets; send again",
	}
	refusedCredit = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: 50 * time.Millisecond,
		Message: "too many packets are in flight to the partition's leader; send again later",
	}
	refusedUnsent = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond,
		Message: "the partition's leader cannot be reached; send again",
	}
	refusedUnknown = &refuse.Refusal{
		Code: refuse.CodeUnknown, RetryAfter: 100 * time.Millisecond,
		Message: "the partition's leader did not answer: the outcome is unknown; send again under the same id or position",
	}
	refusedNoAnswer = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond,
		Message: "the partition's leader did not answer; send again",
	}
	refusedChangeInDoubt = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond,
		Message: "the partition's leader did not answer, but the change may still take effect; send again",
	}
	refusedStreamNode = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond,
		Message: "the stream's node did not answer; open a new stream with the same worker, and resend the unanswered settlements",
	}
	refusedNotUTF8     = &refuse.Refusal{Code: refuse.CodeInvalidArgument, Message: "a name or cursor is not UTF-8: check the percent-encoding of the URL"}
	refusedOlderLeader = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 100 * time.Millisecond,
		Message: "the partition's leader runs a version that lacks this call; send again once it is updated",
	}
)

// noLeaderRefusal returns the refusal for a partition without a leader.
func (r *Router) noLeaderRefusal(p repository.PartitionID) *refuse.Refusal {
	if r.cluster.OnlyCopyDamaged(p) {
		return refusedLost
	}
	return cmp.Or(r.diskRefusal(p), refusedLeaderless)
}

func (r *Router) diskRefusal(p repository.PartitionID) *refuse.Refusal {
	if r.cfg.DiskRefusal == nil {
		return nil
	}
	return r.cfg.DiskRefusal(p)
}

// withLeader returns a copy of r with the leader's public address.
func withLeader(r *refuse.Refusal, leader string) *refuse.Refusal {
	c := *r
	c.Leader = leader
	return &c
}

// callError converts the error of a forwarded call to the other node's refusal, to the cause of ctx
// if ctx has ended, or else to refusedNoAnswer.
func callError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r, ok := errors.AsType[*refuse.Refusal](err); ok {
		return r
	}
	st := status.Convert(err)
	for _, d := range st.Details() {
		if e, ok := d.(*waystationv1.Error); ok {
			return api.ErrorFromProto(e)
		}
	}
	switch st.Code() {
	case codes.InvalidArgument:
		return &refuse.Refusal{Code: refuse.CodeInvalidArgument, Message: st.Message()}
	case codes.Unimplemented:
		return refusedOlderLeader
	default:
		return refusedNoAnswer
	}
}
