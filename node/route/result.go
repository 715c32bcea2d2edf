package route

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// minResultRetryDelay is how long a wait for a result pauses where its leader is lost.
const minResultRetryDelay = 20 * time.Millisecond

// Result implements api.Reads. A wait goes on at the partition's next leader when the one
// that was asked is lost; a leader is asked for a part of a forwarded call's time only,
// so that one which is gone without a word does not keep it.
func (x routedDelivery) Result(ctx context.Context, q query.ResultQuery) (*query.PacketResult, error) {
	r := x.r
	start, wait := time.Now(), time.Duration(q.WaitMs)*time.Millisecond
	if r.table.Load().allLocal || wait > time.Minute {
		return r.delivery.Result(ctx, q) // which says what is wrong with it
	}
	for {
		left := max(wait-time.Since(start), 0)
		attempt := q
		attempt.WaitMs = uint32((min(left, r.cfg.CallTimeout/2) + time.Millisecond - 1).Milliseconds()) // 0 does not wait: calls would follow at once
		got, err := r.resultAt(ctx, attempt)
		left = wait - time.Since(start)
		switch {
		case err == nil && (got.State != query.ResultPending || left <= 0):
			return got, nil
		case err == nil:
			q.Empty = true // it was seen waiting: when it is done next, that is the answer
			continue
		case !isLeaderLoss(err) || left <= 0:
			return nil, err
		}
		select {
		case <-time.After(min(max(retryAfter(err), minResultRetryDelay), left)):
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-r.stopping:
			return nil, err
		}
	}
}

// isLeaderLoss says whether another node, or the same one soon, may answer what failed.
func isLeaderLoss(err error) bool {
	r, ok := err.(*refuse.Refusal) //nolint:errorlint // what resultAt returns
	return ok && (r.Code == refuse.CodeUnavailable || r.Code == refuse.CodeUnknown)
}

func retryAfter(err error) time.Duration {
	r, ok := err.(*refuse.Refusal) //nolint:errorlint // what resultAt returns
	if !ok {
		return 0
	}
	return r.RetryAfter
}

func (r *Router) resultAt(ctx context.Context, q query.ResultQuery) (*query.PacketResult, error) {
	p := r.partitionOf([]byte(q.Repo))
	leader, err := r.leaderOf(p)
	if err != nil {
		return nil, err
	}
	if leader.addr == "" {
		return r.delivery.Result(ctx, q)
	}
	var resp waystationv1.GetResultResponse
	err = r.invoke(ctx, leader, p, waystationv1.Waystation_GetResult_FullMethodName, &waystationv1.GetResultRequest{
		RepoId: q.Repo, Group: q.Group, Sequence: uint64(q.Seq), PacketId: q.ID, WaitMs: q.WaitMs, Empty: q.Empty, OrSequence: q.OrNumber,
	}, &resp)
	if err != nil {
		return nil, err
	}
	x := resp.GetResult()
	return &query.PacketResult{
		Seq: repository.Seq(x.GetSequence()), State: query.ResultState(x.GetState()), Kept: x != nil && x.Result != nil, Result: x.GetResult(),
		ExpiresMs: unixMs(x.GetExpiresAt()), Reason: x.GetReason(), Attempts: x.GetAttempts(), LastError: x.GetLastError(),
	}, nil
}
