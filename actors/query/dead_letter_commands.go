package query

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// DeadLetterCommand asks for something to be done to dead letters, in their order.
type DeadLetterCommand struct {
	Action repository.DeadAction
	// DeadQuery names them; Limit is how many are looked at.
	DeadLetterQuery
	Seq repository.Seq // only this one of Repo; 0: all
}

// DeadLetterProgress is what became of a DeadOrder.
type DeadLetterProgress struct {
	Looked int // at so many
	Count  int // of those that it was done to
	// Next is the cursor that goes on; empty at the end.
	Next string
}

// lettersPerCommand is how many dead letters one command looks at.
const lettersPerCommand = 256

// EndDead redrives or discards dead letters, by partition, repository and number.
// It ends before a partition that this node does not lead; the first one it must.
// After an error of the first partition it is not known what was done: the same
// order again does the rest.
func (h *Handler) EndDead(ctx context.Context, o DeadLetterCommand) (done DeadLetterProgress, err error) {
	if err := checkDeadLetterQuery(&o.DeadLetterQuery); err != nil {
		return done, err
	}
	if o.Seq != 0 && o.Repo == "" {
		return done, refuse.Invalid("repo_id", "is missing: a sequence is one of a repository")
	}
	g, err := h.delivery.GroupID(o.Group)
	if err != nil {
		return done, err
	}
	from, last, after, err := h.partitionRange(&o.DeadLetterQuery)
	if err != nil {
		return done, err
	}
	for at := from; at <= last; {
		if done.Looked >= int(o.Limit) {
			done.Next = formatCursor(at, after)
			return done, nil
		}
		page, err := h.runDeadLetterCommand(ctx, h.partitions[at], g, &o, after, min(int(o.Limit)-done.Looked, lettersPerCommand))
		switch {
		case err != nil && (at > from || done.Looked > 0):
			done.Next = formatCursor(at, after) // whoever goes on there is told
			return done, nil
		case err != nil:
			return done, err
		}
		done.Looked += page.Looked
		done.Count += page.Count
		if after = page.Next; after == nil {
			at++
		}
	}
	return done, nil
}

// LogTimeMs is log time now, in Unix milliseconds.
func (h *Handler) LogTimeMs() int64 { return h.cfg.NowMs() }

// formatCursor is where to go on: in a partition, behind a dead letter.
func formatCursor(at int, after []byte) string {
	return strconv.Itoa(at) + "." + hex.EncodeToString(after)
}

// runDeadLetterCommand is one command to one partition.
func (h *Handler) runDeadLetterCommand(ctx context.Context, p Partition, g repository.GroupID, o *DeadLetterCommand, after []byte, limit int) (repository.DeadOutcome, error) {
	f := o.filter()
	f.Group, f.Seq, f.After, f.Tag = g, o.Seq, after, h.commandTag.Add(1)
	type answer struct {
		out repository.DeadOutcome
		err error
	}
	done := make(chan answer, 1)
	p.Command(func(e *repository.EntryBuilder) { e.AddDead(o.Action, &f, uint32(limit)) }, func(res *repository.Results, err error) {
		a := answer{err: err}
		if err == nil {
			a.out, a.err = findCommandOutcome(res, f.Tag)
		}
		done <- a
	})
	select {
	case a := <-done:
		var refusal *refuse.Refusal
		if a.err != nil && !errors.As(a.err, &refusal) {
			a.err = refuse.OrUnavailable(a.err)
		}
		return a.out, a.err
	case <-ctx.Done():
		return repository.DeadOutcome{}, ctx.Err()
	}
}

func findCommandOutcome(res *repository.Results, tag uint64) (repository.DeadOutcome, error) {
	for i := range res.Dead {
		if x := res.Dead[i]; x.Tag == tag {
			if x.Code != repository.OK {
				return x, refuse.Loading // the group has not come to this partition yet
			}
			return x, nil
		}
	}
	return repository.DeadOutcome{}, refuse.NotLeader // proposed in another term
}
