package route

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/errorgroup"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// deadStepTime limits how long one request counts dead letters or filters them by error. The response then has a cursor for continuing.
const deadStepTime = 500 * time.Millisecond

// CountDead implements api.Queries. It asks one partition after another, and skips those that cannot answer now.
func (r *Router) CountDead(ctx context.Context, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error) {
	if q.Repo != "" {
		q.Cursor = cmp.Or(q.Cursor, strconv.Itoa(int(r.PartitionOf(ctx, q.Repo)))+".")
	}
	q.Cursor = cmp.Or(q.Cursor, "0.")
	out, tally := &waystationv1.CountDeadLettersResponse{}, errorgroup.Tally{}
	for begun := time.Now(); q.Cursor != "" && time.Since(begun) < deadStepTime; {
		at, ok := r.cursorPartition(q.Cursor)
		if !ok {
			return nil, refuse.Invalid("cursor", "is not one that this count returned")
		}
		step, err := r.countDeadAt(ctx, repository.PartitionID(at), q)
		if refusal, ok := errors.AsType[*refuse.Refusal](err); ok && refusal.Retriable() && q.Repo == "" {
			out.Unanswered, step = append(out.Unanswered, uint32(at)), &waystationv1.CountDeadLettersResponse{}
			if at+1 < r.cfg.Partitions {
				step.Cursor = strconv.Itoa(at+1) + "."
			}
		} else if err != nil {
			return nil, err
		}
		for _, g := range step.GetErrorGroups() {
			tally.Add(g)
		}
		out.Count += step.GetCount()
		out.Examined += step.GetExamined()
		q.Cursor, _ = api.SplitEndTime(step.GetCursor(), 0)
	}
	out.ErrorGroups, out.Cursor = tally.Largest(), q.Cursor
	return out, nil
}

func (r *Router) countDeadAt(ctx context.Context, p repository.PartitionID, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error) {
	resp := &waystationv1.CountDeadLettersResponse{}
	local, err := r.CallLeader(ctx, p, waystationv1.Waystation_CountDeadLetters_FullMethodName, &waystationv1.CountDeadLettersRequest{
		Group: q.Group, RepoId: q.Repo, Reason: q.Reason, ErrorGroup: q.Errors.ErrorGroup, ErrorText: q.Errors.Text,
		Since: wire.TimestampOf(q.SinceMs), Cursor: api.WithEndTime(q.Cursor, q.UntilMs),
	}, resp)
	if local {
		return r.delivery.CountDead(ctx, q)
	}
	return resp, err
}
