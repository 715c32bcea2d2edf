package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runCancel(ctx context.Context, cmd *command.Invocation) error {
	group := cmd.String("group", "", "withdraw the packet only from `GROUP` (default: from all groups)")
	chain := cmd.Bool("chain", false, "also withdraw the next packets that descend from this one, even if it is finished")
	p, err := parsePacketOperands(ctx, cmd, "")
	if err != nil {
		return err
	}
	if cmd.Changed("group") && *group == "" { // refuse an empty value, so that an unset shell variable does not cancel the packet in all groups
		return command.Usagef("cancel: --group has no value: give one, or leave it out")
	}
	if *chain || *group != "" {
		if err := command.CheckLevel(ctx, cmd.Node); err != nil {
			return err
		}
	}
	x, err := cmd.Node.CancelPacket(ctx, &waystationv1.CancelPacketRequest{
		RepoId: p.repo, PacketId: p.id, Sequence: p.sequence, OrSequence: p.orSequence(), Group: *group, Chain: *chain,
	})
	if err != nil {
		return err
	}
	if *chain && !x.GetCancelled() && !cmd.JSON() {
		return fmt.Errorf("cancel: no step of the chain of packet %d waits any more: it is finished, or was cancelled earlier. Cancel its timers, and what it sent to other repositories, separately", x.GetSequence())
	}
	return showCancellation(ctx, cmd, p.repo, *group, x)
}

// showCancellation prints which groups lost the packet. It fails if the cancel came too late.
func showCancellation(ctx context.Context, cmd *command.Invocation, repo, group string, x *waystationv1.CancelPacketResponse) error {
	if cmd.JSON() {
		if err := command.PrintJSON(cmd.Out, apijson.MarshalResponse(&waystationv1.CancelPacketRequest{RepoId: repo}, x)); err != nil || x.GetCancelled() {
			return err
		}
		return command.ErrReported
	}
	repo = shownName(ctx, cmd, cmp.Or(x.GetUnorderedRepoId(), repo))
	if !x.GetCancelled() && group != "" {
		return fmt.Errorf("cancel: too late: packet %d of %s does not wait for group %s: it is finished there, or the group does not take it",
			x.GetSequence(), repo, command.Printable(group))
	}
	if !x.GetCancelled() {
		return fmt.Errorf("cancel: too late: packet %d of %s waits for no group: it is done, or a dead letter. `erase` removes what is left of it",
			x.GetSequence(), repo)
	}
	text := "; no group had it"
	if groups := x.GetGroups(); len(groups) > 0 {
		text = " for " + strings.Join(groups, ", ")
	}
	what := fmt.Sprint("packet ", x.GetSequence())
	if steps := x.GetSteps(); len(steps) > 0 {
		what = fmt.Sprintf("%s in the chain of packet %d", command.CountOf(uint64(len(steps)), "later step"), x.GetSequence())
	}
	fmt.Fprintf(cmd.Out, "cancelled %s of %s%s\n", what, repo, text)
	if leased := x.GetLeased(); len(leased) > 0 {
		fmt.Fprintf(cmd.Out, "it was in flight in %s: the worker lost its lease, but may already have processed it\n", strings.Join(leased, ", "))
	}
	return nil
}
