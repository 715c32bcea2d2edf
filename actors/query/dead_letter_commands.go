package query

import (
	"context"
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// DeadLetterCommand redrives or discards dead letters.
type DeadLetterCommand struct {
	Action repository.DeadAction
	// DeadLetterQuery selects the dead letters. Its Limit bounds how many are examined.
	DeadLetterQuery
	Seq repository.Seq // selects one dead letter of Repo; 0: all
}

// DeadLetterProgress is the result of a DeadLetterCommand.
type DeadLetterProgress struct {
	Examined int // dead letters examined
	Count    int // dead letters redriven or discarded
	// Next is the cursor to continue at. It is empty at the end.
	Next string
}

// lettersPerCommand bounds the dead letters that one replicated command examines.
const lettersPerCommand = 256

// RedriveOrDiscard redrives or discards dead letters, in the order of partition, repository and sequence.
// This node must lead the first partition, and RedriveOrDiscard stops before one that it does not lead.
// After an error it is unknown what was done; repeating the command does the rest.
func (h *Handler) RedriveOrDiscard(ctx context.Context, o DeadLetterCommand) (done DeadLetterProgress, err error) {
	if err := checkDeadLetterQuery(&o.DeadLetterQuery); err != nil {
		return done, err
	}
	if o.Seq != 0 && o.Repo == "" {
		return done, refuse.Invalid("repo_id", "is required with a sequence")
	}
	if o.Seq != 0 && IsUnorderedCursor(o.Cursor) {
		return done, RefusedCursor
	}
	g, c, err := h.deadLetterRange(&o.DeadLetterQuery)
	if err != nil {
		return done, err
	}
	for first := true; !c.isDone() && done.Examined < int(o.Limit); first = false {
		at := c.current()
		page, err := h.runDeadLetterCommand(ctx, h.partition(at.partition), g, &o, at.after, min(int(o.Limit)-done.Examined, lettersPerCommand))
		if err != nil && first {
			return done, err
		} else if err != nil {
			break // the next call, which continues at this cursor, gets the error
		}
		done.Examined += page.Examined
		done.Count += page.Count
		c.advance(page.Next)
	}
	done.Next = c.String()
	return done, nil //nolint:nilerr // the caller must learn what the earlier commands have done
}

// LogTimeMs returns the current log time in Unix milliseconds.
func (h *Handler) LogTimeMs() int64 { return h.cfg.NowMs() }

// runDeadLetterCommand proposes one command to p, and waits for its outcome.
func (h *Handler) runDeadLetterCommand(ctx context.Context, p Partition, g repository.GroupID, o *DeadLetterCommand, after []byte, limit int) (repository.DeadOutcome, error) {
	f := o.filter()
	f.Group, f.Seq, f.After, f.Tag = g, o.Seq, after, h.commandTag.Add(1)
	if o.Errors != (ErrorFilter{}) || IsUnorderedCursor(o.Cursor) {
		return runForEachMatch(ctx, p, o, f, limit)
	}
	add := func(e *repository.EntryBuilder) { e.AddDeadLetters(o.Action, &f, uint32(limit)) }
	return runCommand(ctx, p, add, f.Tag, findCommandOutcome)
}

// runForEachMatch implements the filters that Apply lacks: by error, and by a sender's name. It selects the dead letters itself, and
// proposes one entry with a command for each. Each command includes the dead letter's time, because the packet may have
// been redriven under the same sequence and failed with another error meanwhile.
func runForEachMatch(ctx context.Context, p Partition, o *DeadLetterCommand, f repository.DeadFilter, limit int) (out repository.DeadOutcome, err error) {
	if err := awaitBarrier(ctx, p); err != nil {
		return out, err
	}
	var list []repository.DeadLetter
	err = p.View(func(m *repository.View) (err error) {
		if f.Seq == 0 {
			list, out.Next, err = o.read(m, f.Group, f.After, limit)
			return err
		}
		x, ok, err := m.DeadLetter(f.Group, f.Repo, f.Seq)
		if ok {
			list = append(list, x)
		}
		return err
	})
	out.Examined = len(list)
	selects := o.matcher()
	if list = slices.DeleteFunc(list, func(x repository.DeadLetter) bool { return !selects(&x) }); err != nil || len(list) == 0 {
		return out, refuse.OrInternal(err)
	}
	action := o.Action
	done, err := runCommand(ctx, p, func(e *repository.EntryBuilder) {
		for _, x := range list {
			e.AddDeadLetters(action, &repository.DeadFilter{Group: f.Group, Repo: []byte(x.Repo), Seq: x.Seq, SinceMs: x.AtMs, UntilMs: x.AtMs, Tag: f.Tag}, 1)
		}
	}, f.Tag, findCommandOutcome)
	out.Count = done.Count
	return out, err
}

// findCommandOutcome adds up the outcomes of all commands that have the given tag.
func findCommandOutcome(res *repository.Results, tag uint64) (sum repository.DeadOutcome, err error) {
	err = refuse.NotLeader // the entry was voided by a change of term
	for _, x := range res.Dead {
		switch {
		case x.Tag != tag:
		case x.Code != repository.OK:
			return x, refuse.Loading // this partition has not applied the group yet
		default:
			x.Count += sum.Count
			sum, err = x, nil
		}
	}
	return sum, err
}
