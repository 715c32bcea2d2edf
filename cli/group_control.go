package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// parseGroupArgs parses the arguments of a command that names one group.
func parseGroupArgs(cmd *command.Invocation, usage string) error {
	return cmd.ParseOperands("GROUP "+usage, 1, fmt.Sprintf("want one group, as in: %s GROUP %s", cmd.Name(), usage))
}

func runGroupPause(ctx context.Context, cmd *command.Invocation) error {
	if err := parseGroupArgs(cmd, "[flags]"); err != nil {
		return err
	}
	if err := command.CheckLevel(ctx, cmd.Node); err != nil {
		return err
	}
	group, paused := cmd.Arg(0), cmd.Name() == "group pause"
	resp, err := cmd.Node.UpdateGroup(ctx, &waystationv1.UpdateGroupRequest{Name: group, Settings: &waystationv1.GroupSettings{Paused: &paused}})
	switch {
	case err != nil:
		return err
	case paused:
		return cmd.Printf(resp.GetGroup(), "paused: %s\nWorkers finish the packets that they hold. Packets can still expire during the pause.\nTo continue: %s\n",
			command.Printable(group), command.GroupCommandLine(ctx, "resume", group, ""))
	}
	text := "resumed: %s\n"
	switch x := resp.GetResumed(); {
	case x.GetIncomplete():
		text += "A partition did not answer, so some tenants or retries may still wait. See `status`, and resume the group again.\n"
	case x.GetHoldEnded():
		text += "The hold has ended. Packets wait again if the workers' service still refuses them.\n"
	case !x.GetPauseEnded():
		text = "neither paused nor held: %s\n"
	}
	return cmd.Printf(resp, text, command.Printable(group))
}

func runGroupPurge(ctx context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "remove the packets; without it they are only counted")
	mark := cmd.String("mark", "", "remove the packets of the earlier count that printed the mark `ID`, and none that arrived since (default: count now)")
	if err := parseGroupArgs(cmd, "[--yes]"); err != nil {
		return err
	}
	if *mark != "" && !*yes {
		return command.Usagef("group purge: --mark removes packets: confirm with --yes")
	}
	_, err := cmd.Node.Connect(ctx) // connect first, so that a connection error does not advise repeating the purge
	if err == nil && *mark == "" {
		*mark, err = countForPurge(ctx, cmd, cmd.Arg(0), *yes)
	}
	if err != nil || !*yes {
		return err
	}
	return purge(ctx, cmd, cmd.Arg(0), *mark)
}

// countForPurge prints how many packets a purge would remove, and returns a --mark value that limits a purge to just those packets.
// With JSON output, it prints nothing if this command goes on to purge.
func countForPurge(ctx context.Context, cmd *command.Invocation, group string, purgeFollows bool) (mark string, err error) {
	q := &waystationv1.PurgeGroupRequest{Group: group}
	x, err := cmd.Node.PurgeGroup(ctx, q)
	if err != nil || cmd.JSON() && purgeFollows {
		return x.GetMark(), err
	}
	text := fmt.Sprintf("group %s has not settled %s\n", command.Printable(group), countedPackets(x))
	if x.GetCounting() {
		text += "The number is an estimate: a new start, a seek or a purge has not reached all repositories yet.\n"
	}
	if !purgeFollows {
		text += fmt.Sprintf("Nothing was purged. The first command below removes all waiting packets. The second removes only the packets counted above:\n  %s\n  %s\n",
			command.GroupCommandLine(ctx, "purge", group, " --yes"), purgeLine(ctx, group, x.GetMark()))
	}
	return x.GetMark(), cmd.Printf(apijson.MarshalResponse(q, x), "%s", text)
}

func purge(ctx context.Context, cmd *command.Invocation, group, mark string) error {
	q := &waystationv1.PurgeGroupRequest{Group: group, Mark: mark}
	x, err := cmd.Node.PurgeGroup(ctx, q)
	if err == nil {
		return cmd.Printf(apijson.MarshalResponse(q, x), "purged: %s; packets that arrived after the count stay\n", countedPackets(x))
	}
	if _, final := errors.AsType[*command.UsageError](err); !final {
		fmt.Fprintf(cmd.Err, "waystation: to repeat this purge: %s\n", purgeLine(ctx, group, mark))
	}
	return err
}

func purgeLine(ctx context.Context, group, mark string) string {
	return command.GroupCommandLine(ctx, "purge", group, " --yes --mark "+command.ShellWord(mark))
}

func countedPackets(x *waystationv1.PurgeGroupResponse) string {
	text := command.CountOf(x.GetPackets(), "packet")
	if x.GetCounting() {
		return "about " + text
	}
	return text
}

func runGroupSeek(ctx context.Context, cmd *command.Invocation) error {
	to := cmd.String("to", "", "continue with the stored packets that were accepted since `TIME`: -2h, -7d, 2026-12-01T08:00:00Z, now or earliest (required)")
	state := cmd.String("state", "", "`MODE` for a stateful group: keep its states, or reset them, which deletes them all")
	repeats := cmd.Bool("repeat-effects", false, "with --state reset, also repeat the next packets, sends and timers of the packets that run again")
	yes := cmd.Bool("yes", false, "confirm a seek with --state, or one that skips unprocessed packets; without it they are only counted")
	if err := parseGroupArgs(cmd, "--to TIME"); err != nil {
		return err
	}
	if *to == "" {
		return command.Usagef("group seek: --to is required, as in --to -2h")
	}
	req := &waystationv1.SeekGroupRequest{Group: cmd.Arg(0), State: *state, AcceptLoss: *yes, RepeatEffects: *repeats}
	if err := apijson.ParseSeekTime(*to, req); err != nil {
		return command.Usagef("group seek: --to %q: %v", *to, err)
	}
	if err := confirmSeek(ctx, cmd, req, *to); err != nil {
		return err
	}
	resp, err := cmd.Node.SeekGroup(ctx, req)
	switch {
	case err != nil:
		return err
	case cmd.JSON():
		return command.PrintJSON(cmd.Out, apijson.MarshalResponse(req, resp))
	case resp.GetTo().GetSeconds() == 0:
		fmt.Fprintf(cmd.Out, "group %s continues with the earliest stored packets\n", command.Printable(cmd.Arg(0)))
	default:
		fmt.Fprintf(cmd.Out, "group %s continues with the packets accepted since %s\n", command.Printable(cmd.Arg(0)), resp.GetTo().AsTime().Format(time.RFC3339Nano))
	}
	return nil
}

// confirmSeek states what a seek destroys.
func confirmSeek(ctx context.Context, cmd *command.Invocation, req *waystationv1.SeekGroupRequest, to string) error {
	yes := req.GetAcceptLoss()
	if req.GetState() == "" && isStateful(ctx, cmd, req.GetGroup()) {
		return command.Usagef("group seek: group %s is stateful, so nothing was changed: add --state keep to apply the packets to the present states, "+
			"or --state reset to delete all states first", command.Printable(req.GetGroup()))
	}
	counted, err := cmd.Node.CountLoss(ctx, &waystationv1.CountLossRequest{Group: req.GetGroup(), SeekTo: to, SeekState: req.GetState()})
	if err != nil && !yes { // with a yes, the seek reports any error that matters
		return err
	}
	loss := counted.GetLoss().GetText()
	if req.GetState() == "keep" || req.GetState() != "" && req.GetRepeatEffects() {
		loss = strings.TrimPrefix(loss+", repeat the sends and timers of the packets that run again", ", ")
	}
	return confirmLoss(cmd, loss, yes)
}

func isStateful(ctx context.Context, cmd *command.Invocation, group string) bool {
	resp, _ := cmd.Node.ResolveGroup(ctx, &waystationv1.ResolveGroupRequest{Name: group}) // the caller reports the error of its own call
	return resp.GetGroup().GetSettings().GetStateful()
}
