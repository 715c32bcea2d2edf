package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// unpark makes a repository whose actor was stopped accept packets again.
func unpark(ctx context.Context, cmd *command.Invocation, repo string) error {
	resp, err := cmd.Node.UnparkRepository(ctx, &waystationv1.UnparkRepositoryRequest{RepoId: repo})
	if err != nil {
		return err
	}
	if resp.GetUnparked() {
		return cmd.Printf(resp, "takes packets again: %s\n", command.Printable(repo))
	}
	err = cmd.Printf(resp, "not stopped: %s takes packets\n", command.Printable(repo))
	if err == nil && !cmd.JSON() {
		err = printParkedGroups(ctx, cmd, repo)
	}
	return cmp.Or(err, command.ErrReported)
}

// printParkedGroups names the groups whose order policy park has turned a repository's packets into
// dead letters. A user who wants those back may have tried --unpark by mistake.
func printParkedGroups(ctx context.Context, cmd *command.Invocation, repo string) error {
	groups, err := cmd.Node.ListGroups(ctx, &waystationv1.ListGroupsRequest{})
	if err != nil {
		return err
	}
	for _, g := range groups.GetGroups() {
		dead, err := cmd.Node.ListDeadLetters(ctx, &waystationv1.ListDeadLettersRequest{Group: g.GetName(), RepoId: repo, Reason: "parked", Limit: 1})
		if err != nil {
			return err
		}
		if len(dead.GetDead()) > 0 {
			fmt.Fprintf(cmd.Out, "%s: the packets behind a dead letter became dead letters too (--order-policy park): `dead redrive --group %s --repo %s%s` delivers them\n",
				command.Printable(g.GetName()), command.ShellWord(g.GetName()), command.ShellWord(repo), command.NamespaceArg(ctx))
		}
	}
	return nil
}

// whyWaiting says why a group has not settled a repository's newest packet yet, as far as the cluster knows.
func whyWaiting(ctx context.Context, n *command.Conn, repo, group string) string {
	const unknown = "the packet runs if it was accepted"
	r, err := n.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})
	if err != nil {
		return unknown
	}
	if r.GetFull() {
		return fmt.Sprintf("the repository's backlog is full, so the packet may have been refused: `repo %s%s` shows which group is behind", command.ShellWord(repo), command.NamespaceArg(ctx))
	}
	for _, g := range r.GetGroups() {
		switch {
		case g.GetGroup() != group || g.GetWaiting() == 0:
		case g.GetStatus() != nil:
			return laneStatusLine(g)
		case g.GetReadyAt() != nil:
			return fmt.Sprintf("the repository waits until %s for a delivery time or the end of a back-off", command.LocalTime(g.GetReadyAt()))
		case g.GetLeasedUntil() == nil:
			return fmt.Sprintf("no worker of group %s has taken the packet: see `workers --group %s%s`", command.Printable(group), command.ShellWord(group), command.NamespaceArg(ctx))
		}
	}
	return unknown
}
