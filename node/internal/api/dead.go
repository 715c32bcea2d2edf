package api

import (
	"cmp"
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// ListDeadLetters returns a group's dead letters, lowest sequence first.
func (c *Calls) ListDeadLetters(ctx context.Context, q *waystationv1.ListDeadLettersRequest) (*waystationv1.ListDeadLettersResponse, error) {
	repo, err := c.resolveReadable(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	page := deadLetterQueryOf(q)
	page.Repo, page.Limit, page.Packets = repo, q.GetLimit(), q.GetPackets() || q.GetExport()
	if err := page.Errors.Check(); err != nil { // validate here, because a request with invalid UTF-8 cannot be forwarded
		return nil, err
	}
	list, next, err := c.deadLetters(ctx, page)
	if err != nil {
		return nil, err
	}
	if q.GetExport() {
		return c.exportPage(ctx, q.GetGroup(), list, next)
	}
	return &waystationv1.ListDeadLettersResponse{Dead: list, Cursor: next}, nil
}

// deadLetters returns a page of dead letters. After a repository's last one, it fills the page with the unordered packets of that name.
func (c *Calls) deadLetters(ctx context.Context, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error) {
	list, next, err := c.delivery.DeadLetters(ctx, q)
	if err != nil || next != "" {
		return list, next, err
	}
	q.Cursor, q.Limit = c.nextDeadCursor(ctx, &q, ""), cmp.Or(q.Limit, defaultDeadPageLen)-uint32(len(list))
	if q.Cursor == "" || q.Limit == 0 || q.Packets && len(list) > 0 { // two parts with packets could exceed the size of a response
		return list, q.Cursor, nil
	}
	more, next, err := c.delivery.DeadLetters(ctx, q)
	return append(list, more...), next, err
}

// RedriveDeadLetters queues dead letters for delivery again, in order.
func (c *Calls) RedriveDeadLetters(ctx context.Context, q *waystationv1.RedriveDeadLettersRequest) (*waystationv1.RedriveDeadLettersResponse, error) {
	o := deadLetterCommandOf(repository.DeadRedrive, access.Note(ctx, q), c.delivery.LogTimeMs())
	done, err := c.redriveOrDiscardNamed(ctx, o, q.GetLetters(), q.GetLimit(), q.GetRate())
	access.NoteOutcome(ctx, &waystationv1.RedriveDeadLettersResponse{Redriven: uint64(done.Count)})
	if err != nil {
		return nil, err
	}
	return &waystationv1.RedriveDeadLettersResponse{Redriven: uint64(done.Count), Looked: uint64(done.Examined), Cursor: cursorWithEndTime(done.Next, q.GetUntil(), o.UntilMs)}, nil
}

// DiscardDeadLetters deletes dead letters permanently.
func (c *Calls) DiscardDeadLetters(ctx context.Context, q *waystationv1.DiscardDeadLettersRequest) (*waystationv1.DiscardDeadLettersResponse, error) {
	return c.DiscardAtRate(ctx, q, 0)
}

// DiscardAtRate discards at most rate dead letters per second; 0 means no limit. Only HTTP offers a rate.
func (c *Calls) DiscardAtRate(ctx context.Context, q *waystationv1.DiscardDeadLettersRequest, rate uint32) (*waystationv1.DiscardDeadLettersResponse, error) {
	o := deadLetterCommandOf(repository.DeadDiscard, access.Note(ctx, q), c.delivery.LogTimeMs())
	if apijson.SelectsAll(q) && !q.GetAll() {
		return nil, refuse.Invalid("all", "the request has no condition, so nothing was discarded: give one, or set all to true to discard all dead letters of the group")
	}
	done, err := c.redriveOrDiscardNamed(ctx, o, q.GetLetters(), q.GetLimit(), rate)
	access.NoteOutcome(ctx, &waystationv1.DiscardDeadLettersResponse{Discarded: uint64(done.Count)})
	if err != nil {
		return nil, err
	}
	return &waystationv1.DiscardDeadLettersResponse{Discarded: uint64(done.Count), Looked: uint64(done.Examined), Cursor: cursorWithEndTime(done.Next, q.GetUntil(), o.UntilMs)}, nil
}

// cursorWithEndTime appends the operation's end time to a cursor, unless the request has its own.
// Without a fixed end, a caller that pages to the end would keep redriving packets that fail again.
func cursorWithEndTime(next string, until *timestamppb.Timestamp, untilMs int64) string {
	if until != nil {
		return next
	}
	return WithEndTime(next, untilMs)
}

// deadLetterCommandOf converts a redrive or discard request. Without an end time, the operation covers the
// letters that were dead, in log time, when its first page was requested.
func deadLetterCommandOf(action repository.DeadAction, q interface {
	deadLetterFilter
	GetSequence() uint64
}, now int64,
) query.DeadLetterCommand {
	o := query.DeadLetterCommand{Action: action, Seq: repository.Seq(q.GetSequence()), DeadLetterQuery: deadLetterQueryOf(q)}
	o.Cursor, o.UntilMs = SplitEndTime(o.Cursor, max(now, o.SinceMs))
	if q.GetUntil() != nil {
		o.UntilMs = wire.UnixMs(q.GetUntil())
	}
	return o
}

// defaultDeadPageLen is the length of a listing's page if the request has no limit.
const defaultDeadPageLen = 100

// A redrive or discard handles at most deadPageLen dead letters at a time. With a rate limit, it handles deadPagesPerSecond pages a second.
const (
	deadPageLen        = 1000
	deadPagesPerSecond = 10
)

// redriveOrDiscard redrives or discards the dead letters that o selects. It examines at most limit of them,
// and redrives or discards at most rate per second; 0 means no limit. If an error occurs after the
// first page, redriveOrDiscard returns its progress and a cursor instead. If the error persists, the call
// that continues at the cursor reports it.
func (c *Calls) redriveOrDiscard(ctx context.Context, o query.DeadLetterCommand, limit, rate uint32) (done query.DeadLetterProgress, err error) {
	if err := c.checkNotDraining(); err != nil {
		return done, err
	}
	if o.Repo, err = c.longName(ctx, o.Repo); err != nil { // Invoke sees neither listed letters nor the requests over HTTP
		return done, err
	}
	if o.Repo, err = c.resolve(ctx, o.Repo); err != nil {
		return done, err
	}
	start := time.Now()
	for {
		o.Limit = deadPageLen
		if rate > 0 {
			o.Limit = min(o.Limit, max(rate/deadPagesPerSecond, 1))
		}
		if limit > 0 {
			o.Limit = min(o.Limit, limit-uint32(done.Examined))
		}
		page, err := c.deadPage(ctx, o)
		done.Examined += page.Examined
		done.Count += page.Count
		if err != nil && done.Next != "" && ctx.Err() == nil {
			return done, nil
		}
		if err != nil {
			return done, err
		}
		if o.Seq != 0 {
			return done, nil // a single letter has no next page
		}
		page.Next = c.nextDeadCursor(ctx, &o.DeadLetterQuery, page.Next)
		done.Next, o.Cursor = page.Next, page.Next
		if page.Next == "" || limit > 0 && uint32(done.Examined) >= limit {
			return done, nil
		}
		if limit > 0 && isPaced(ctx, o) && time.Since(start) >= maxPacedRedrive {
			return done, nil
		}
		if rate > 0 {
			if err := c.pause(ctx, nil, time.Duration(done.Count)*time.Second/time.Duration(rate)-time.Since(start)); err != nil {
				return done, err
			}
		}
	}
}

// maxPacedRedrive is the time after which a paced redrive returns a cursor, if its request has a limit. The
// client has chosen its timeout for that number of dead letters, and a low rate would otherwise exceed it.
const maxPacedRedrive = 10 * time.Second

// isPaced reports whether o is a redrive by a caller with a rate limit. Redriven packets count for that limit,
// or a team could get any number of deliveries by failing and redriving a few packets again and again.
func isPaced(ctx context.Context, o query.DeadLetterCommand) bool {
	return o.Action == repository.DeadRedrive && access.FromContext(ctx).Share().Rated()
}

// deadPage executes one page of o. A paced page takes its tokens afterwards, when the number of redriven packets
// is known. It first waits until the caller's buckets are out of debt.
func (c *Calls) deadPage(ctx context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error) {
	if !isPaced(ctx, o) {
		return c.delivery.RedriveOrDiscard(ctx, o)
	}
	const anyWait = time.Duration(math.MaxInt64)
	caller := access.FromContext(ctx)
	share := caller.Share()
	if wait, cause, _ := share.Reserve(0, 0, anyWait); wait > 0 {
		caller.CountLimited(cause.Unit)
		if err := c.pause(ctx, caller, wait); err != nil {
			return query.DeadLetterProgress{}, err
		}
	}
	packets, _ := share.Piece()
	o.Limit = min(o.Limit, uint32(max(packets, 1)))
	page, err := c.delivery.RedriveOrDiscard(ctx, o)
	share.Reserve(page.Count, 0, anyWait)
	return page, err
}
