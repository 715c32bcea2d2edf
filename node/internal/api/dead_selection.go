package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/deadfile"
)

// MaxNamedLetters limits how many dead letters one redrive or discard request may list.
const MaxNamedLetters = 1000

// deadLetterFilter has the filter fields that all dead-letter requests share.
type deadLetterFilter interface {
	apijson.DeadLetterConditions
	GetGroup() string
	GetCursor() string
}

// deadLetterQueryOf converts a filter.
func deadLetterQueryOf(q deadLetterFilter) query.DeadLetterQuery {
	reason := q.GetReason()
	if apijson.HasNewConditions(q) {
		reason = strings.TrimPrefix(reason, wire.NewFilterMark)
	}
	return query.DeadLetterQuery{
		Group: q.GetGroup(), Repo: q.GetRepoId(), Reason: reason, Cursor: q.GetCursor(),
		SinceMs: wire.UnixMs(q.GetSince()), UntilMs: wire.UnixMs(q.GetUntil()),
		Errors: query.ErrorFilter{ErrorGroup: q.GetErrorGroup(), Text: q.GetErrorText()},
	}
}

// WithEndTime appends an operation's end time to a cursor. An empty cursor stays empty.
func WithEndTime(cursor string, untilMs int64) string {
	if cursor == "" {
		return ""
	}
	return cursor + "@" + strconv.FormatInt(untilMs, 10)
}

// SplitEndTime splits "CURSOR@MS" into the cursor and the operation's end time. For a cursor without an end time, it returns its arguments.
func SplitEndTime(cursor string, untilMs int64) (string, int64) {
	rest, endTime, _ := strings.Cut(cursor, "@")
	if ms, err := strconv.ParseInt(endTime, 10, 64); err == nil {
		return rest, ms
	}
	return cursor, untilMs
}

// CountDeadLetters counts a group's dead letters by reason and error. The end of the counted period comes from the cluster's clock. So do
// the dead letters' timestamps. The client's clock therefore does not matter.
func (c *Calls) CountDeadLetters(ctx context.Context, request *waystationv1.CountDeadLettersRequest) (_ *waystationv1.CountDeadLettersResponse, err error) {
	q, now := deadLetterQueryOf(request), c.delivery.LogTimeMs()
	if err := q.Check(); err != nil {
		return nil, err
	}
	if q.Repo, err = c.resolveReadable(ctx, q.Repo); err != nil {
		return nil, err
	}
	q.Cursor, q.UntilMs = SplitEndTime(q.Cursor, min(cmp.Or(q.UntilMs, now), now))
	out := &waystationv1.CountDeadLettersResponse{}
	if q.SinceMs <= q.UntilMs && q.UntilMs > 0 {
		if out, err = c.countDead(ctx, q); err != nil {
			return nil, err
		}
	}
	out.Until, out.Cursor = wire.TimestampOf(q.UntilMs), WithEndTime(out.GetCursor(), q.UntilMs)
	return out, nil
}

// countDead does one step of a count. If a repository has no dead letters, the step continues with the unordered packets of its name.
func (c *Calls) countDead(ctx context.Context, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error) {
	out, err := c.delivery.CountDead(ctx, q)
	if err != nil || out.GetCursor() != "" {
		return out, err
	}
	if out.Cursor = c.nextDeadCursor(ctx, &q, ""); out.Cursor == "" || out.GetExamined() > 0 {
		return out, nil
	}
	q.Cursor = out.Cursor
	return c.delivery.CountDead(ctx, q)
}

// exportPage converts a page of dead letters to export lines. The dead letters must include their packets.
func (c *Calls) exportPage(ctx context.Context, group string, list []*waystationv1.DeadLetter, next string) (*waystationv1.ListDeadLettersResponse, error) {
	out, origin := &waystationv1.ListDeadLettersResponse{Cursor: next}, deadfile.Origin{ClusterID: c.ownClusterID, Namespace: namespace.FromContext(ctx).Name, Group: group}
	var lines strings.Builder
	for _, d := range list {
		if d.GetPacket() == nil {
			out.Missing++
		} else if err := origin.Write(&lines, deadfile.LineOf(d.GetPacket()), d); err != nil {
			return nil, refuse.OrInternal(err)
		}
	}
	out.Lines = lines.String()
	return out, nil
}

// redriveOrDiscardNamed redrives or discards the listed dead letters or, if the list is empty, those that match the filter. Listed dead
// letters are handled one at a time, by ascending sequence, so that redriven packets keep their original order.
func (c *Calls) redriveOrDiscardNamed(ctx context.Context, o query.DeadLetterCommand, letters []*waystationv1.DeadLetterRef, limit, rate uint32) (done query.DeadLetterProgress, err error) {
	if len(letters) == 0 {
		return c.redriveOrDiscard(ctx, o, limit, rate)
	}
	if o.Repo != "" || o.Seq != 0 || o.Cursor != "" || limit != 0 {
		return done, refuse.Invalid("letters", "cannot be combined with repo_id, sequence, limit or cursor: leave those out")
	}
	if err := checkNamedLetters(letters); err != nil {
		return done, err
	}
	start := time.Now()
	for _, x := range slices.SortedFunc(slices.Values(letters), func(a, b *waystationv1.DeadLetterRef) int { return cmp.Compare(a.GetSequence(), b.GetSequence()) }) {
		if rate > 0 {
			if err := c.pause(ctx, nil, time.Duration(done.Count)*time.Second/time.Duration(rate)-time.Since(start)); err != nil {
				return done, err
			}
		}
		o.Repo, o.Seq = x.GetRepoId(), repository.Seq(x.GetSequence())
		one, err := c.redriveOrDiscard(ctx, o, 0, 0)
		if done.Examined, done.Count = done.Examined+one.Examined, done.Count+one.Count; err != nil {
			return done, err
		}
	}
	return done, nil
}

// checkNamedLetters requires a repository and a sequence in each reference, because an incomplete reference would select several dead letters.
func checkNamedLetters(letters []*waystationv1.DeadLetterRef) error {
	if len(letters) > MaxNamedLetters {
		return refuse.Invalid("letters", "are too many: at most 1,000 in one request")
	}
	for i, x := range letters {
		if x.GetSequence() == 0 || refuse.CheckPlainRepository(x.GetRepoId()) != nil {
			return refuse.Invalid(fmt.Sprintf("letters[%d]", i), "must have a valid repo_id, and a sequence from 1")
		}
	}
	return nil
}
