package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func timerCommands() []command.Command {
	return []command.Command{
		{Name: "list", Args: "[REPO]", Summary: "list the timers that have not fired, by repository and name", Run: runTimerList},
		{Name: "cancel", Args: "REPO NAME", Summary: "cancel a timer, or all of a repository; exit code 1 if there is none, or a worker has started its packet", Run: runTimerCancel},
		{Name: "release", Summary: "let the timers of a restored or recovered cluster fire", Run: runTimerRelease},
	}
}

// timerFlags defines the flags of `send` that make a timer. The returned function copies them into a packet.
func timerFlags(fs *pflag.FlagSet) (read func(*client.Packet) error) {
	in := fs.Duration("in", 0, "set a timer: the packet enters its repository only after `DURATION`, at most 366d, and delays nothing until then")
	at := fs.String("at", "", "like --in, but at `TIME`, such as 2026-12-01T08:00:00Z")
	name := fs.String("timer", "", "`NAME` of the timer; a later timer of that name in the repository replaces it")
	return func(p *client.Packet) (err error) {
		switch hasIn, hasAt := fs.Changed("in"), fs.Changed("at"); {
		case hasIn && hasAt:
			return command.Usagef("send: want --in or --at, not both")
		case !hasIn && !hasAt && *name != "":
			return command.Usagef("send: --timer needs a time: add --in or --at")
		case (hasIn || hasAt) && p.DeliverAfter != 0:
			return command.Usagef("send: a timer cannot have --deliver-after: choose a later time instead")
		case hasIn && *in <= 0:
			return command.Usagef("send: --in %v: want a duration above 0, such as 30m, or leave it out to send the packet now", *in)
		case *name != "" && fs.NArg() > 1:
			return command.Usagef("send: --timer names one packet, and there are %d files: each would replace the one before", fs.NArg())
		case hasAt:
			if p.TimerAt, err = apijson.ParseTime(*at); err != nil || p.TimerAt.UTC().Year() <= 1970 {
				return command.Usagef("send: --at %q: want a time after 1970 with its zone, such as 2026-12-01T08:00:00Z; for a duration, use --in", *at)
			}
		}
		p.Timer, p.TimerIn = *name, *in
		return nil
	}
}

func runTimerList(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListTimersRequest{}
	pageFlags(cmd, "timers", &q.Limit, &q.Cursor)
	if err := cmd.ParseFlags("[REPO] [flags]"); err != nil {
		return err
	}
	if q.RepoId = cmd.Arg(0); cmd.NArg() > 1 || cmd.NArg() == 1 && q.GetRepoId() == "" {
		return command.Usagef("timer list: want one repository, or none for all")
	}
	resp, err := cmd.Node.ListTimers(ctx, q)
	if err != nil {
		return err
	}
	defer notePage(ctx, cmd, "timers", len(resp.GetTimers()), resp.GetCursor())
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "REPOSITORY\tNAME\tDUE\tKIND\tBYTES\n")
		for _, x := range resp.GetTimers() {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\n", command.Printable(x.GetRepoId()), command.Printable(x.GetName()), command.LocalTime(x.GetDueAt()),
				command.OrDash(command.Printable(x.GetKind())), x.GetBytes())
		}
	})
}

func runTimerCancel(ctx context.Context, cmd *command.Invocation) error {
	erase := erasureFlags(cmd, "the timer's packet, unless it has fired,")
	all, yes := cmd.Bool("all", false, "cancel all timers of REPO that have not fired, instead of one NAME"), lossFlag(cmd)
	err := cmd.ParseFlags("REPO NAME [flags]")
	switch err = cmp.Or(err, erase.check(cmd)); {
	case err != nil:
		return err
	case *all && (cmd.NArg() != 1 || cmd.Arg(0) == "" || erase.wanted):
		return command.Usagef("timer cancel: --all wants one repository, without a name and without --erase")
	case *all:
		return cancelAllTimers(ctx, cmd, cmd.Arg(0), *yes)
	case cmd.NArg() != 2:
		return command.Usagef("timer cancel: want a repository and a timer's name, as in: timer cancel orders/17 timeout")
	}
	q := &waystationv1.CancelTimerRequest{RepoId: cmd.Arg(0), Name: cmd.Arg(1), Erase: erase.wanted, WaitMs: erase.waitMs()}
	resp, err := cmd.Node.CancelTimer(ctx, q, command.Within(erase.wait+command.CallTimeout))
	if err != nil {
		return err
	}
	format := "cancelled timer %s of %s\n"
	if !resp.GetCancelled() {
		format = "timer %s of %s was not cancelled: there is no such timer, or a worker has started its packet. For that, use `cancel`\n"
	}
	err = cmp.Or(cmd.Printf(resp, format, command.Printable(q.GetName()), command.Printable(q.GetRepoId())), reportErasure(cmd, resp.GetErasure()))
	switch {
	case erase.wanted:
		cmd.Warn("if the timer had fired, this has not erased its packet: use `erase` for that")
	case err == nil && !resp.GetCancelled():
		return command.ErrReported
	}
	return err
}

// cancelAllTimers cancels the timers that it has listed and counted, so that it ends even while senders set more.
func cancelAllTimers(ctx context.Context, cmd *command.Invocation, repo string, yes bool) error {
	var timers []*waystationv1.TimerInfo
	for q := (&waystationv1.ListTimersRequest{RepoId: repo, Limit: 1000}); ; {
		page, err := cmd.Node.ListTimers(ctx, q)
		if err != nil {
			return err
		}
		if timers, q.Cursor = append(timers, page.GetTimers()...), page.GetCursor(); q.GetCursor() == "" {
			break
		}
	}
	if len(timers) > 0 {
		if err := confirmLoss(cmd, "cancel "+command.CountOf(uint64(len(timers)), "timer"), yes); err != nil {
			return err
		}
	}
	var cancelled atomic.Uint64
	node := cmd.Node.RepeatingClient()
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(256)
	for i := 0; i < len(timers) && ctx.Err() == nil; i++ {
		calls.Go(func() error {
			resp, err := node.CancelTimer(ctx, &waystationv1.CancelTimerRequest{RepoId: timers[i].GetRepoId(), Name: timers[i].GetName()})
			if resp.GetCancelled() {
				cancelled.Add(1)
			}
			return err
		})
	}
	err := command.ExplainRPCError(calls.Wait(), cmd.Node.Addr)
	n := cancelled.Load()
	err = cmp.Or(err, cmd.Printf(&waystationv1.CancelTimerResponse{Cancelled: n > 0}, "cancelled %s of %s\n", command.CountOf(n, "timer"), command.Printable(repo)))
	if err == nil && len(timers) == 0 {
		return command.ErrReported
	}
	return err
}

func runTimerRelease(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "want no arguments: it releases the timers of all namespaces"); err != nil {
		return err
	}
	resp, err := cmd.Node.ReleaseTimers(ctx, &waystationv1.ReleaseTimersRequest{})
	switch {
	case err != nil:
		return err
	case resp.GetReleased():
		return cmd.Printf(resp, "the timers are released; those that are overdue fire now\n")
	}
	return cmd.Printf(resp, "the timers were not held\n")
}
