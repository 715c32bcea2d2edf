package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// DeadLetter is a packet that a consumer group gave up on.
type DeadLetter struct {
	RepoID   string
	PacketID string
	Sequence uint64
	// Reason is "attempts", "expired", "rejected", "retention", "poison" or "parked".
	Reason    string
	Attempts  uint32
	LastError string
	At        time.Time
	// Failures are the last 10 failed attempts at most, oldest first.
	Failures []Failure
	// RedriveOf is the sequence of the dead letter that this packet was redriven from; 0 if it was
	// not redriven.
	RedriveOf uint64
	// FirstSequence is the sequence under which the packet was published.
	FirstSequence uint64
	// KeyScope is as in [Delivery].
	KeyScope uint64
	// Worker and WorkerVersion identify the worker of the last attempt. They are empty if there was
	// no attempt.
	Worker, WorkerVersion string
}

// Failure is one failed attempt at a packet.
type Failure struct {
	At    time.Time
	Error string
	// Silent reports that the lease expired without a settlement.
	Silent bool
	// Worker and WorkerVersion identify the worker that made the attempt.
	Worker, WorkerVersion string
}

// DeadLetterQuery selects dead letters. Only Group is required. An empty field matches everything,
// so a query with only Group selects all of the group's dead letters. To discard them all, also set All.
type DeadLetterQuery struct {
	Group  string
	RepoID string
	// Sequence selects one dead letter of RepoID; 0 selects all. [Client.DeadLetters] ignores it.
	Sequence uint64
	Reason   string
	// Since and Until bound the time at which the packets became dead letters. A zero time sets no
	// bound.
	Since, Until time.Time
	// Limit is the page size when listing: at most 1,000, and 0 means 100. When redriving or
	// discarding, it is the number of dead letters to examine, and 0 means all.
	Limit int
	// Cursor continues a previous call, which returned it.
	Cursor string
	// All allows [Client.DiscardDeadLetters] to run without a condition.
	All bool
}

// DeadLetters returns one page of dead letters, lowest sequence first, and the cursor of the next
// page. The cursor is empty after the last page. [Client.AllDeadLetters] iterates over all pages.
func (c *Client) DeadLetters(ctx context.Context, q DeadLetterQuery) ([]DeadLetter, string, error) {
	req := &waystationv1.ListDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until),
	}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.ListDeadLetters, req)
	if err != nil {
		return nil, "", fmt.Errorf("list dead letters of %s: %w", q.Group, err)
	}
	dead := make([]DeadLetter, len(resp.GetDead()))
	for i, d := range resp.GetDead() {
		dead[i] = DeadLetter{
			RepoID: d.GetRepoId(), PacketID: d.GetPacketId(), Sequence: d.GetSequence(), Reason: d.GetReason(),
			Attempts: d.GetAttempts(), LastError: d.GetLastError(), At: timeFrom(d.GetAt()), RedriveOf: d.GetRedriveOf(),
			FirstSequence: cmp.Or(d.GetFirstSequence(), d.GetRedriveOf(), d.GetSequence()), KeyScope: d.GetKeyScope(),
			Worker: d.GetWorker(), WorkerVersion: d.GetWorkerVersion(),
		}
		for _, f := range d.GetFailures() {
			dead[i].Failures = append(dead[i].Failures, Failure{
				At: timeFrom(f.GetAt()), Error: f.GetError(), Silent: f.GetSilent(), Worker: f.GetWorker(), WorkerVersion: f.GetWorkerVersion(),
			})
		}
	}
	return dead, resp.GetCursor(), nil
}

// RedriveDeadLetters queues the dead letters that q selects again, in order, after the other
// packets of their repositories. A dead letter that blocks its repository keeps its place. At most
// perSecond are redriven per second; 0 means no limit.
//
// It blocks until all dead letters, or q.Limit of them, are processed. It returns the number
// redriven, and a cursor if more remain. After an error the number is unknown; repeat the call to
// redrive the rest.
//
// With only q.Group set, it redrives all of the group's dead letters. With q.RepoID but no
// q.Sequence, it redrives all of that repository's. [Client.RedriveDeadLetter] redrives exactly
// one.
func (c *Client) RedriveDeadLetters(ctx context.Context, q DeadLetterQuery, perSecond int) (redriven uint64, cursor string, err error) {
	req := &waystationv1.RedriveDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Sequence: q.Sequence, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until), Rate: clampU32(perSecond),
	}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.RedriveDeadLetters, req)
	if err != nil {
		return 0, "", fmt.Errorf("redrive dead letters of %s: %w", q.Group, err)
	}
	return resp.GetRedriven(), resp.GetCursor(), nil
}

// DiscardDeadLetters deletes the dead letters that q selects. A repository that one of them blocks
// continues. The return values are those of [Client.RedriveDeadLetters].
//
// A query without a condition is refused, unless q.All is true.
// With q.RepoID but no q.Sequence, it deletes all of that repository's. This cannot be undone.
// [Client.DiscardDeadLetter] deletes exactly one.
func (c *Client) DiscardDeadLetters(ctx context.Context, q DeadLetterQuery) (discarded uint64, cursor string, err error) {
	req := &waystationv1.DiscardDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Sequence: q.Sequence, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until), All: q.All,
	}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.DiscardDeadLetters, req)
	if err != nil {
		return 0, "", fmt.Errorf("discard dead letters of %s: %w", q.Group, err)
	}
	return resp.GetDiscarded(), resp.GetCursor(), nil
}

// RedriveDeadLetter redrives one dead letter. An empty repo or a sequence of 0 fails with
// [CodeInvalidArgument]. The code is [CodeNotFound] if there is no such dead letter. That can also
// happen when the call succeeded, its answer was lost, and the client retried it.
func (c *Client) RedriveDeadLetter(ctx context.Context, group, repo string, sequence uint64) error {
	return oneDeadLetter("redrive", DeadLetterQuery{Group: group, RepoID: repo, Sequence: sequence},
		func(q DeadLetterQuery) (uint64, string, error) { return c.RedriveDeadLetters(ctx, q, 0) })
}

// DiscardDeadLetter deletes one dead letter. Its errors are those of [Client.RedriveDeadLetter].
func (c *Client) DiscardDeadLetter(ctx context.Context, group, repo string, sequence uint64) error {
	return oneDeadLetter("discard", DeadLetterQuery{Group: group, RepoID: repo, Sequence: sequence},
		func(q DeadLetterQuery) (uint64, string, error) { return c.DiscardDeadLetters(ctx, q) })
}

func oneDeadLetter(verb string, q DeadLetterQuery, do func(DeadLetterQuery) (uint64, string, error)) error {
	var refusal error
	switch {
	case q.RepoID == "":
		refusal = invalidArgument("repo_id", "is empty")
	case q.Sequence == 0:
		refusal = invalidArgument("sequence", "is 0, but packets are numbered from 1")
	default:
		if n, _, err := do(q); err != nil || n > 0 {
			return err
		}
		refusal = &Error{Code: CodeNotFound, Field: "sequence", Message: "there is no such dead letter: DeadLetters lists them"}
	}
	return fmt.Errorf("%s dead letter %d of %q in group %q: %w", verb, q.Sequence, q.RepoID, q.Group, refusal)
}

func timestampOf(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}
