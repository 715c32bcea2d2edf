package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// DeadLetter is a packet that a group did not get done.
type DeadLetter struct {
	RepoID   string
	PacketID string
	Sequence uint64
	// Reason is one of attempts, expired, rejected, retention, poison, parked.
	Reason    string
	Attempts  uint32
	LastError string
	At        time.Time
	// Failures are the last attempts, oldest first: at most 10.
	Failures []Failure
	// RedriveOf is the dead letter that it was before it was redriven; 0: none.
	RedriveOf uint64
	// FirstSequence is the number under which the packet was published.
	FirstSequence uint64
	// Worker and WorkerVersion name the worker of the last attempt; empty if there was none, or the node is older.
	Worker, WorkerVersion string
}

// Failure is one attempt that failed.
type Failure struct {
	At    time.Time
	Error string
	// Silent: the lease ran out, and no worker said anything.
	Silent bool
	// Worker and WorkerVersion name the worker that had the packet.
	Worker, WorkerVersion string
}

// DeadLetterQuery names dead letters. Only Group is required. An empty field matches everything: a query with only
// Group names all of the group's dead letters.
type DeadLetterQuery struct {
	Group  string
	RepoID string
	// Sequence names one of RepoID; 0: all. DeadLetters does not look at it.
	Sequence uint64
	Reason   string
	// Since and Until bound when they were dead; zero: whenever.
	Since, Until time.Time
	// Limit is how many of them are listed, at most 1,000 (0: 100), or how many
	// RedriveDeadLetters and DiscardDeadLetters look at (0: all).
	Limit int
	// Cursor is what the call before returned.
	Cursor string
}

// DeadLetters returns one page of a group's dead letters, oldest sequence first,
// and the next page's cursor, which is empty at the end.
func (c *Client) DeadLetters(ctx context.Context, q DeadLetterQuery) ([]DeadLetter, string, error) {
	req := &waystationv1.ListDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until),
	}
	var resp *waystationv1.ListDeadLettersResponse
	err := c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
		resp, err = s.ListDeadLetters(ctx, req)
		return err
	})
	if err != nil {
		return nil, "", fmt.Errorf("list dead letters of %s: %w", q.Group, err)
	}
	dead := make([]DeadLetter, len(resp.GetDead()))
	for i, d := range resp.GetDead() {
		dead[i] = DeadLetter{
			RepoID: d.GetRepoId(), PacketID: d.GetPacketId(), Sequence: d.GetSequence(), Reason: d.GetReason(),
			Attempts: d.GetAttempts(), LastError: d.GetLastError(), At: timeFrom(d.GetAt()), RedriveOf: d.GetRedriveOf(),
			FirstSequence: cmp.Or(d.GetFirstSequence(), d.GetRedriveOf(), d.GetSequence()),
			Worker:        d.GetWorker(), WorkerVersion: d.GetWorkerVersion(),
		}
		for _, f := range d.GetFailures() {
			dead[i].Failures = append(dead[i].Failures, Failure{
				At: timeFrom(f.GetAt()), Error: f.GetError(), Silent: f.GetSilent(), Worker: f.GetWorker(), WorkerVersion: f.GetWorkerVersion(),
			})
		}
	}
	return dead, resp.GetCursor(), nil
}

// RedriveDeadLetters gives the dead letters that q names another life, in their
// order, at the ends of their lanes, and not more than perSecond of them a second
// (0: as fast as it goes). It blocks until all are done, or as many as q.Limit, and
// returns how many were, and the cursor to go on with where there are more. After an
// error it is not known how many were; the same call again does the rest.
//
// With only q.Group it redrives all of the group's dead letters, and with q.Sequence 0 all of the repository's.
// RedriveDeadLetter redrives exactly one.
func (c *Client) RedriveDeadLetters(ctx context.Context, q DeadLetterQuery, perSecond int) (redriven uint64, cursor string, err error) {
	req := &waystationv1.RedriveDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Sequence: q.Sequence, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until), Rate: clampU32(perSecond),
	}
	var resp *waystationv1.RedriveDeadLettersResponse
	err = c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
		resp, err = s.RedriveDeadLetters(ctx, req)
		return err
	})
	if err != nil {
		return 0, "", fmt.Errorf("redrive dead letters of %s: %w", q.Group, err)
	}
	return resp.GetRedriven(), resp.GetCursor(), nil
}

// DiscardDeadLetters deletes the dead letters that q names; a lane that one of them
// holds goes on. What it returns is as with RedriveDeadLetters.
//
// With only q.Group it deletes ALL of the group's dead letters, as `dead discard --all` does, and with q.Sequence 0 all of
// the repository's. That cannot be undone. DiscardDeadLetter deletes exactly one.
func (c *Client) DiscardDeadLetters(ctx context.Context, q DeadLetterQuery) (discarded uint64, cursor string, err error) {
	req := &waystationv1.DiscardDeadLettersRequest{
		Group: q.Group, RepoId: q.RepoID, Sequence: q.Sequence, Reason: q.Reason, Limit: clampU32(q.Limit), Cursor: q.Cursor,
		Since: timestampOf(q.Since), Until: timestampOf(q.Until),
	}
	var resp *waystationv1.DiscardDeadLettersResponse
	err = c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
		resp, err = s.DiscardDeadLetters(ctx, req)
		return err
	})
	if err != nil {
		return 0, "", fmt.Errorf("discard dead letters of %s: %w", q.Group, err)
	}
	return resp.GetDiscarded(), resp.GetCursor(), nil
}

// RedriveDeadLetter redrives one dead letter. An empty repo or a sequence of 0 is INVALID_ARGUMENT. The code is NOT_FOUND
// if there is no such dead letter, which may also mean that the answer to this call's first try was lost.
func (c *Client) RedriveDeadLetter(ctx context.Context, group, repo string, sequence uint64) error {
	return oneDeadLetter("redrive", DeadLetterQuery{Group: group, RepoID: repo, Sequence: sequence},
		func(q DeadLetterQuery) (uint64, string, error) { return c.RedriveDeadLetters(ctx, q, 0) })
}

// DiscardDeadLetter deletes one dead letter. Its errors are those of RedriveDeadLetter.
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
