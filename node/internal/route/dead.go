package route

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/errorgroup"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// The limits of a page of dead letters, as in actors/query.
const (
	defaultDeadPageLen = 100
	maxDeadPageLen     = 1000
	maxDeadPageBytes   = 3 << 20 // a single dead letter may be larger
)

// DeadLetters implements api.Queries.
func (r *Router) DeadLetters(ctx context.Context, q query.DeadLetterQuery) (dead []*waystationv1.DeadLetter, next string, err error) {
	if r.table.Load().allLocal || q.Limit > maxDeadPageLen {
		return r.delivery.DeadLetters(ctx, q) // it also refuses a limit that is too high
	}
	size, begun := 0, time.Now()
	next, err = r.forEachDeadPage(ctx, &q, func(p repository.PartitionID) (int, string, error) {
		if q.Errors != (query.ErrorFilter{}) && time.Since(begun) >= deadStepTime {
			return 0, q.Cursor, nil
		}
		page, cursor, err := r.deadLettersAt(ctx, p, q)
		for _, x := range page {
			size += proto.Size(x)
		}
		if len(dead) > 0 && size > maxDeadPageBytes {
			return 0, q.Cursor, err // this partition's dead letters start the next page
		}
		dead = append(dead, page...)
		return len(page), cursor, err
	})
	if err != nil {
		return nil, "", err
	}
	return dead, next, nil
}

// RedriveOrDiscard implements api.Queries. After an error, it is unknown which dead letters were
// redriven or discarded. If a partition fails after others have succeeded, it returns their progress and a cursor instead.
func (r *Router) RedriveOrDiscard(ctx context.Context, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	if r.table.Load().allLocal || o.Limit > maxDeadPageLen || o.Seq != 0 && o.SpansPartitions() {
		return r.delivery.RedriveOrDiscard(ctx, o)
	}
	if o.UntilMs == 0 { // otherwise each node would use its own time, and add it to the cursor
		o.UntilMs = max(r.delivery.LogTimeMs(), o.SinceMs)
	}
	done.Next, err = r.forEachDeadPage(ctx, &o.DeadLetterQuery, func(p repository.PartitionID) (int, string, error) {
		if full := r.diskRefusal(p); full != nil { // as for commandMethods
			return 0, "", full
		}
		page, err := r.endDeadAt(ctx, p, o)
		done.Examined += page.Examined
		done.Count += page.Count
		return page.Examined, page.Next, err
	})
	if err != nil && done.Count > 0 {
		done.Next, err = o.Cursor, nil // the call that continues there gets the error
	}
	return done, err
}

// LogTimeMs implements api.Queries.
func (r *Router) LogTimeMs() int64 { return r.delivery.LogTimeMs() }

// forEachDeadPage calls page for one partition after another, until q.Limit dead letters are
// reached. The cursor names the partition in which the next page starts. page must request q.Limit
// dead letters from q.Cursor on, and return how many it got. Both fields of q are updated between
// the calls.
func (r *Router) forEachDeadPage(ctx context.Context, q *query.DeadLetterQuery, page func(p repository.PartitionID) (n int, cursor string, err error)) (next string, err error) {
	q.Limit = cmp.Or(q.Limit, defaultDeadPageLen)
	allPartitions := q.SpansPartitions()
	if allPartitions {
		q.Cursor = cmp.Or(q.Cursor, firstCursor)
	}
	at, err := r.cursorPartition(ctx, q.Repo, q.Cursor)
	if err != nil {
		return "", err
	}
	for {
		n, cursor, err := page(at)
		if err != nil {
			return "", err
		}
		q.Limit -= min(uint32(n), q.Limit)
		if cursor == "" || !allPartitions || q.Limit == 0 {
			return cursor, nil
		}
		to, unknown := r.cursorPartition(ctx, "", cursor)
		if l := r.table.Load().layout; unknown != nil || l.Number(to) < l.Number(at) || to == at && n == 0 {
			return cursor, nil //nolint:nilerr // the leader ended the page early, or knows a newer layout
		}
		at, q.Cursor = to, cursor
	}
}

// firstCursor is the start of the first range of hashes. It stays valid when partition 0 is split.
const firstCursor = "0."

// cursorPartition returns the live partition in which a cursor continues. The cursor may be empty if there is a repository.
func (r *Router) cursorPartition(ctx context.Context, repo, cursor string) (repository.PartitionID, error) {
	t := r.table.Load()
	own := t.partitionOf(namespace.FromContext(ctx).ID, []byte(repo))
	if cursor == "" {
		return own, nil
	}
	switch ids, err := query.CursorPartitions(t.layout, cursor); {
	case errors.Is(err, refuse.NotLeader): // this node has not heard of the latest split yet
		return 0, refusedLeaderless
	case err != nil:
		return 0, err
	case repo == "" || query.IsUnorderedCursor(cursor):
		return ids[0], nil
	case !slices.Contains(ids, own):
		return 0, query.RefusedCursor
	}
	return own, nil
}

func (r *Router) deadLettersAt(ctx context.Context, p repository.PartitionID, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error) {
	var resp waystationv1.ListDeadLettersResponse
	local, err := r.CallLeader(ctx, p, waystationv1.Waystation_ListDeadLetters_FullMethodName, &waystationv1.ListDeadLettersRequest{
		Group: q.Group, RepoId: q.Repo, Reason: q.Reason, Limit: q.Limit, Cursor: q.Cursor, Since: wire.TimestampOf(q.SinceMs), Until: wire.TimestampOf(q.UntilMs),
		Packets: q.Packets, ErrorGroup: q.Errors.ErrorGroup, ErrorText: q.Errors.Text,
	}, &resp)
	if local {
		return r.delivery.DeadLetters(ctx, q)
	}
	return resp.GetDead(), resp.GetCursor(), err
}

func (r *Router) endDeadAt(ctx context.Context, p repository.PartitionID, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	to, err := r.leaderOf(p)
	if err != nil {
		return done, err
	}
	if to.addr == "" {
		return r.delivery.RedriveOrDiscard(ctx, o)
	}
	return r.forwardDeadCommand(ctx, to, o)
}

func (r *Router) forwardDeadCommand(ctx context.Context, to leaderAddr, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	since, until := wire.TimestampOf(o.SinceMs), wire.TimestampOf(o.UntilMs)
	if o.Action == repository.DeadDiscard {
		var resp waystationv1.DiscardDeadLettersResponse
		err = r.invoke(ctx, to, waystationv1.Waystation_DiscardDeadLetters_FullMethodName, &waystationv1.DiscardDeadLettersRequest{
			Group: o.Group, RepoId: o.Repo, Sequence: uint64(o.Seq), Reason: o.Reason, Limit: o.Limit, Cursor: o.Cursor, Since: since, Until: until,
			ErrorGroup: o.Errors.ErrorGroup, ErrorText: o.Errors.Text,
		}, &resp)
		return query.DeadLetterProgress{Examined: int(resp.GetLooked()), Count: int(resp.GetDiscarded()), Next: resp.GetCursor()}, err
	}
	var resp waystationv1.RedriveDeadLettersResponse
	err = r.invoke(ctx, to, waystationv1.Waystation_RedriveDeadLetters_FullMethodName, &waystationv1.RedriveDeadLettersRequest{
		Group: o.Group, RepoId: o.Repo, Sequence: uint64(o.Seq), Reason: o.Reason, Limit: o.Limit, Cursor: o.Cursor, Since: since, Until: until,
		ErrorGroup: o.Errors.ErrorGroup, ErrorText: o.Errors.Text,
	}, &resp)
	return query.DeadLetterProgress{Examined: int(resp.GetLooked()), Count: int(resp.GetRedriven()), Next: resp.GetCursor()}, err
}

// deadStepTime limits how long one request may count dead letters or filter them by error. The response then has a cursor for continuing.
const deadStepTime = 500 * time.Millisecond

// CountDead counts a group's dead letters. It asks one partition after another, and skips those that cannot answer now.
func (r *Router) CountDead(ctx context.Context, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error) {
	if q.Repo != "" {
		q.Cursor = cmp.Or(q.Cursor, strconv.Itoa(int(r.PartitionOf(ctx, q.Repo)))+".")
	}
	q.Cursor = cmp.Or(q.Cursor, firstCursor)
	out, tally := &waystationv1.CountDeadLettersResponse{}, errorgroup.Tally{}
	for begun := time.Now(); q.Cursor != "" && time.Since(begun) < deadStepTime; {
		at, err := r.cursorPartition(ctx, q.Repo, q.Cursor)
		if errors.Is(err, query.RefusedCursor) {
			return nil, refuse.Invalid("cursor", "is not one that this count returned")
		} else if err != nil {
			return nil, err
		}
		step, err := r.countDeadAt(ctx, at, q)
		if refusal, ok := errors.AsType[*refuse.Refusal](err); ok && refusal.Retriable() && q.SpansPartitions() {
			l := r.table.Load().layout
			if l.IsRetired(at) {
				continue // with its heirs
			}
			out.Unanswered, step = append(out.Unanswered, uint32(l.Number(at))), &waystationv1.CountDeadLettersResponse{}
			if step.Cursor, err = query.SkipPartition(l, q.Cursor); err != nil {
				return nil, err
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
