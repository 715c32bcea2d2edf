package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const deadReasons = "attempts, expired, rejected, retention, poison, parked or budget"

func deadCommands() []command.Command {
	return []command.Command{
		{Name: "list", Args: "--group GROUP", Summary: "list dead letters, with the errors of their attempts", Run: runDeadList},
		{Name: "count", Args: "--group GROUP", Summary: "count dead letters by reason and error", Run: runDeadCount},
		{Name: "redrive", Args: "--group GROUP", Summary: "queue dead letters again, behind their repositories' other packets", Run: runDeadRedrive},
		{Name: "export", Args: "--group GROUP [FILE|-]", Summary: "write dead letters with their content as JSON lines", Run: runDeadExport},
		{Name: "import", Args: "FILE|-", Summary: "send the packets of an exported file", Run: runDeadImport},
		{Name: "discard", Args: "--group GROUP", Summary: "delete dead letters", Run: runDeadDiscard},
	}
}

func runDeadList(ctx context.Context, cmd *command.Invocation) error {
	req := &waystationv1.ListDeadLettersRequest{}
	cmd.StringVar(&req.Group, "group", "", "`GROUP` whose dead letters to list (required)")
	conditions := deadConditionFlags(ctx, cmd)
	cmd.Uint32Var(&req.Limit, "limit", 100, "list at most `N` dead letters, up to 1000")
	cmd.StringVar(&req.Cursor, "cursor", "", "continue at the `CURSOR` that the previous page printed")
	if err := cmd.ParseFlags("--group GROUP [flags]"); err != nil {
		return err
	}
	if req.GetGroup() == "" || cmd.NArg() > 0 {
		return command.Usagef("dead list: --group is required, and the command takes no arguments")
	}
	if err := conditions(req); err != nil {
		return err
	}
	resp, err := cmd.Node.ListDeadLetters(ctx, req)
	for err == nil && len(resp.GetDead()) == 0 && resp.GetCursor() != "" && apijson.HasNewConditions(req) { // skip pages without a match
		req.Cursor = resp.GetCursor()
		resp, err = cmd.Node.ListDeadLetters(ctx, req)
	}
	if err != nil {
		return err
	}
	if resp.GetCursor() == "" {
		cmd.NoteIfEmpty(ctx, len(resp.GetDead()), "dead letters")
	}
	return cmd.PrintNamed(ctx, resp, func(w io.Writer) {
		fmt.Fprintf(w, "REPOSITORY\tSEQUENCE\tREASON\tATTEMPTS\tAT\tWORKER\tVERSION\tLAST ERROR\n")
		for _, d := range resp.GetDead() {
			fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%s\t%s\t%s\t%s\n", command.Printable(d.GetRepoId()), d.GetSequence(), d.GetReason(), d.GetAttempts(),
				d.GetAt().AsTime().Local().Format(time.DateTime), command.OrDash(d.GetWorker()), command.OrDash(d.GetWorkerVersion()), command.ErrorLine(d.GetLastError(), 120))
		}
		printCursor(w, resp.GetCursor())
	})
}

// parseDeadSelection parses the flags that select dead letters to redrive or discard.
func parseDeadSelection(ctx context.Context, cmd *command.Invocation, withRate bool) (req *waystationv1.RedriveDeadLettersRequest, err error) {
	req, fs := &waystationv1.RedriveDeadLettersRequest{}, cmd.FlagSet
	fs.StringVar(&req.Group, "group", "", "`GROUP` that the dead letters belong to (required)")
	conditions := deadConditionFlags(ctx, cmd)
	fs.Uint64Var(&req.Sequence, "sequence", 0, "only the dead letter with sequence number `N` in --repo")
	letters := lettersFlag(ctx, cmd)
	fs.Uint32Var(&req.Limit, "limit", 0, "examine at most `N` dead letters; 0: no limit")
	fs.StringVar(&req.Cursor, "cursor", "", "continue at the `CURSOR` that the previous call printed")
	all := fs.Bool("all", false, "select all of the group's dead letters; required without another flag that selects")
	if withRate {
		fs.Uint32Var(&req.Rate, "rate", 0, "redrive at most `N` dead letters per second; 0: no limit")
		command.AlsoParse(fs, "rate", apijson.ParseWholePerSecond)
	}
	if err := cmd.ParseFlags("--group GROUP [flags]"); err != nil {
		return nil, err
	}
	if req.Letters, err = letters(); err != nil {
		return nil, err
	}
	if err := conditions(req); err != nil {
		return nil, err
	}
	return req, checkDeadSelection(fs, req, *all)
}

func checkDeadSelection(fs *pflag.FlagSet, req *waystationv1.RedriveDeadLettersRequest, all bool) error {
	name := fs.Name()
	switch {
	case fs.Changed("sequence") && req.GetSequence() == 0:
		return command.Usagef("%s: --sequence 0: packets are numbered from 1", name)
	case req.GetGroup() == "" || fs.NArg() > 0:
		return command.Usagef("%s: --group is required, and the command takes no arguments", name)
	case req.GetSequence() != 0 && req.GetRepoId() == "":
		return command.Usagef("%s: --sequence needs a repository: name it with --repo", name)
	case len(req.GetLetters()) > 0 && (req.GetRepoId() != "" || req.GetLimit() != 0 || req.GetCursor() != ""):
		return command.Usagef("%s: --letter names its repository, and needs no --limit or --cursor: leave those out", name)
	case apijson.SelectsAll(req) && !all:
		return command.Usagef("%s: name --repo, --reason, --older-than, --newer-than or --all", name)
	}
	return nil
}

func runDeadRedrive(ctx context.Context, cmd *command.Invocation) error {
	req, err := parseDeadSelection(ctx, cmd, true)
	if err != nil {
		return err
	}
	p := cmd.WithFailover(ctx, time.Minute)
	return changeDeadLetters(ctx, cmd, countSelected(ctx, p, req), req, "redriven", func(count uint64, cursor string) command.Paged {
		return &waystationv1.RedriveDeadLettersResponse{Redriven: count, Cursor: cursor}
	}, func(req *waystationv1.RedriveDeadLettersRequest) (done, looked uint64, cursor string, err error) {
		a, err := p.RedriveDeadLetters(ctx, req, command.Within(chunkTimeout))
		return a.GetRedriven(), a.GetLooked(), a.GetCursor(), err
	})
}

func runDeadDiscard(ctx context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "delete the dead letters; without it they are only counted, unless --sequence or --letter names them")
	req, err := parseDeadSelection(ctx, cmd, false)
	if err != nil {
		return err
	}
	p := cmd.WithFailover(ctx, time.Minute)
	selected := countSelected(ctx, p, req)
	if err := confirmDiscard(ctx, cmd, p, req, selected, *yes); err != nil {
		return err
	}
	return changeDeadLetters(ctx, cmd, selected, req, "discarded", func(count uint64, cursor string) command.Paged {
		return &waystationv1.DiscardDeadLettersResponse{Discarded: count, Cursor: cursor}
	}, func(req *waystationv1.RedriveDeadLettersRequest) (done, looked uint64, cursor string, err error) {
		a, err := p.DiscardDeadLetters(ctx, &waystationv1.DiscardDeadLettersRequest{
			Group: req.GetGroup(), RepoId: req.GetRepoId(), Sequence: req.GetSequence(), Reason: req.GetReason(),
			Limit: req.GetLimit(), Cursor: req.GetCursor(), Since: req.GetSince(), Until: req.GetUntil(),
			ErrorGroup: req.GetErrorGroup(), ErrorText: req.GetErrorText(), Letters: req.GetLetters(), All: apijson.SelectsAll(req),
		}, command.Within(chunkTimeout))
		return a.GetDiscarded(), a.GetLooked(), a.GetCursor(), err
	})
}

// confirmDiscard states how many dead letters a discard deletes, unless the command names each of them.
func confirmDiscard(ctx context.Context, cmd *command.Invocation, node waystationv1.WaystationClient, req *waystationv1.RedriveDeadLettersRequest, x selection, yes bool) error {
	if req.GetSequence() != 0 || len(req.GetLetters()) > 0 {
		return nil
	}
	bound := ""
	if req.GetLimit() != 0 || req.GetCursor() != "" {
		whole := proto.CloneOf(req)
		whole.Limit, whole.Cursor = 0, ""
		x, bound = countSelected(ctx, node, whole), "up to "
		x.count = min(x.count, cmp.Or(uint64(req.GetLimit()), x.count))
	}
	switch {
	case x.err != nil && !yes:
		return x.err
	case x.until == nil:
		return confirmLoss(cmd, "delete dead letters that could not be counted now", yes)
	case x.count == 0:
		return nil
	}
	return confirmLoss(cmd, "delete "+bound+command.CountOf(x.count, "dead letter")+", and let the repositories that they block continue", yes)
}

// changeDeadLetters redrives or discards the selected dead letters, and prints their number.
//
// A leader that fails may have done a part of the work without answering. The repeated call does the rest, but cannot count
// that part. So the selected dead letters are counted first, and that number is printed after a failure.
func changeDeadLetters(ctx context.Context, cmd *command.Invocation, selected selection, req *waystationv1.RedriveDeadLettersRequest,
	what string, answer func(count uint64, cursor string) command.Paged, do func(*waystationv1.RedriveDeadLettersRequest) (done, looked uint64, cursor string, err error),
) error {
	first, cutShort := proto.CloneOf(req), false
	until := selected.until
	if until != nil {
		first.Cursor = fmt.Sprint("@", until.AsTime().UnixMilli()) // only an end time: a repeated call must not redrive a packet that has failed again
	}
	count, cursor, err := inChunks(ctx, first, command.NewProgress(cmd.Err, cmd.Name()), func(q *waystationv1.RedriveDeadLettersRequest) (uint64, uint64, string, error) {
		done, looked, next, err := do(q)
		cutShort = cutShort || next != "" && looked < uint64(q.GetLimit()) // a node reports a failed partition in this way
		return done, looked, next, err
	})
	switch failed := cutShort || cmd.HasReconnected(); {
	case err != nil && failed: // the refusal of a later try says nothing about an earlier one
		return withPartialProgress(fmt.Errorf("%w (an earlier try may still take effect)", err), what, count, cursor)
	case err != nil:
		return withPartialProgress(err, what, count, cursor)
	case failed && until != nil:
		count = max(count, selected.count)
	case cmd.HasReconnected():
		fmt.Fprintf(cmd.Err, "waystation: %s: the number may be too low, because it lacks what the failed call has done\n", cmd.Name())
	}
	return printDeadCount(ctx, cmd, req, what, count, answer(count, cursor))
}

// selection is the number of dead letters that a redrive or discard selects, up to a time. The time is nil if the count is
// not possible, for example because a partition does not answer.
type selection struct {
	count uint64
	until *timestamppb.Timestamp
	err   error
}

func countSelected(ctx context.Context, node waystationv1.WaystationClient, q *waystationv1.RedriveDeadLettersRequest) (x selection) {
	if q.GetSequence() != 0 || len(q.GetLetters()) > 0 || q.GetLimit() != 0 || q.GetCursor() != "" {
		return x
	}
	complete := true
	err := command.EachPage(ctx, node.CountDeadLetters, &waystationv1.CountDeadLettersRequest{
		Group: q.GetGroup(), RepoId: q.GetRepoId(), Reason: q.GetReason(), Since: q.GetSince(), Until: q.GetUntil(), ErrorGroup: q.GetErrorGroup(), ErrorText: q.GetErrorText(),
	}, func(step *waystationv1.CountDeadLettersResponse) error {
		x.count, x.until, complete = x.count+step.GetCount(), step.GetUntil(), complete && len(step.GetUnanswered()) == 0
		return nil
	})
	if err != nil || !complete {
		return selection{err: err}
	}
	return x
}

const (
	// maxChunkLetters is how many dead letters one call examines. With --rate, a call lasts about
	// chunkDuration.
	maxChunkLetters = 10_000
	chunkDuration   = 2 * time.Second
	// chunkTimeout limits one call.
	chunkTimeout = time.Minute
)

// inChunks redrives or discards dead letters in several short calls, each continuing at the
// previous cursor. A single long call would fail when its node stops, and its progress would be
// unknown.
//
// After an error, sum counts the dead letters that were certainly handled, and cursor is where to
// continue.
func inChunks(ctx context.Context, all *waystationv1.RedriveDeadLettersRequest, progress *command.Progress,
	do func(*waystationv1.RedriveDeadLettersRequest) (done, looked uint64, cursor string, err error),
) (sum uint64, cursor string, err error) {
	begun, left := time.Now(), uint64(all.GetLimit())
	req := proto.CloneOf(all)
	for {
		chunk := uint64(maxChunkLetters)
		if rate := uint64(all.GetRate()); rate > 0 {
			chunk = min(chunk, rate*uint64(chunkDuration/time.Second))
		}
		if all.GetLimit() > 0 {
			chunk = min(chunk, left)
		}
		if len(req.GetLetters()) == 0 {
			req.Limit = uint32(chunk)
		}
		done, looked, next, err := do(req)
		if err != nil {
			return sum, req.GetCursor(), err
		}
		sum, left, req.Cursor = sum+done, left-min(left, looked), next
		if next == "" || all.GetLimit() > 0 && left == 0 {
			return sum, next, nil
		}
		progress.Printf("%d so far", sum)
		if err := waitForRate(ctx, begun, sum, all.GetRate()); err != nil {
			return sum, next, err
		}
	}
}

// withPartialProgress adds the count so far and the cursor to an error.
func withPartialProgress(err error, what string, count uint64, cursor string) error {
	if count == 0 {
		return err
	}
	return fmt.Errorf("%w: %d were %s before the error: continue with --cursor %s", err, count, what, cursor)
}

// waitForRate waits until done items since begun no longer exceed rate per second.
func waitForRate(ctx context.Context, begun time.Time, done uint64, rate uint32) error {
	if rate == 0 {
		return ctx.Err()
	}
	return cadence.Wait(ctx, time.Until(begun.Add(time.Duration(done)*time.Second/time.Duration(rate))))
}

func printDeadCount(ctx context.Context, cmd *command.Invocation, req *waystationv1.RedriveDeadLettersRequest, what string, count uint64, resp command.Paged) error {
	if cmd.JSON() {
		return command.PrintJSON(cmd.Out, apijson.MarshalResponse(req, resp))
	}
	if apijson.SelectsAll(req) {
		what = "all dead letters of the group " + what
	}
	cursor := resp.GetCursor()
	fmt.Fprintf(cmd.Out, "%s: %d\n", what, count)
	if count == 0 && cursor == "" {
		fmt.Fprintf(cmd.Err, "waystation: no dead letter was selected%s: `dead list --group %s%s` shows the existing ones. "+
			"A redriven packet is no longer a dead letter: use `cancel` to withdraw it. It has a new sequence number, unless it blocked its repository\n",
			cmd.Node.InNamespace(ctx), command.ShellWord(req.GetGroup()), command.NamespaceArg(ctx))
	}
	if cursor != "" {
		fmt.Fprintf(cmd.Out, "more with --cursor %s\n", cursor)
	}
	return nil
}
