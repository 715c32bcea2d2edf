package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func groupCommands() []command.Command {
	return []command.Command{
		{Name: "create", Args: "GROUP", Summary: "create a group with the given settings", Run: runGroupPut},
		{Name: "set", Args: "GROUP", Summary: "change the given settings of a group", Run: runGroupPut},
		{Name: "delete", Args: "GROUP --yes", Summary: "delete a group, its states, dead letters and results, and the packets that only it still needs", Run: runGroupDelete},
		{Name: "list", Summary: "list the groups, with their waiting packets, dead letters and workers", Run: runGroupList},
		{Name: "show", Args: "GROUP", Summary: "show a group's settings", Run: runGroupShow},
		{Name: "pause", Args: "GROUP", Summary: "stop delivering a group's packets; new packets are still accepted", Run: runGroupPause},
		{Name: "resume", Args: "GROUP", Summary: "end a group's pause, holds and free retries' waits", Run: runGroupPause},
		{Name: "purge", Args: "GROUP [--yes]", Summary: "count the packets that wait for a group, and with --yes remove them", Run: runGroupPurge},
		{Name: "seek", Args: "GROUP --to TIME", Summary: "continue a group at a time: skip packets, or deliver them again", Run: runGroupSeek},
	}
}

func runGroupPut(ctx context.Context, cmd *command.Invocation) error {
	name, creating := cmd.Name(), cmd.Name() == "group create"
	settings, yes := groupFlags(cmd.FlagSet, creating), new(false)
	if !creating {
		yes = lossFlag(cmd)
	}
	if err := cmd.ParseFlags("GROUP [flags]"); err != nil {
		return err
	}
	if cmd.NArg() > 1 && (cmd.Changed("repos") || cmd.Changed("kinds")) {
		return command.Usagef("%s: want one group; separate patterns with commas, and quote them so that the shell does not expand *", name)
	}
	if cmd.NArg() != 1 {
		return command.Usagef("%s: want one group", name)
	}
	given, err := settings()
	if err == nil && proto.Size(given) > 0 {
		err = command.CheckLevel(ctx, cmd.Node)
	}
	if err != nil {
		return err
	}
	var g *waystationv1.Group
	if creating {
		resp, callErr := cmd.Node.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: cmd.Arg(0), Settings: given})
		g, err = resp.GetGroup(), callErr
		noteLiteralPatterns(cmd.Err, g.GetSettings().GetRepos(), g.GetSettings().GetKinds())
		if err != nil && strings.HasPrefix(err.Error(), "group: ") {
			if there, _ := command.FetchGroup(ctx, cmd.Node, cmd.Arg(0)); there != nil { // if the lookup fails, err is still the better message
				err = command.AsFailure(err)
			}
		}
	} else {
		err = changeSettings(cmd, *yes, func(acceptLoss bool) error {
			resp, err := cmd.Node.UpdateGroup(ctx, &waystationv1.UpdateGroupRequest{Name: cmd.Arg(0), Settings: given, AcceptLoss: acceptLoss})
			g = resp.GetGroup()
			return err
		})
	}
	if err != nil {
		return err
	}
	for _, tenant := range slices.Sorted(maps.Keys(given.GetTenantMaxInFlight())) {
		if g.GetSettings().GetTenantMaxInFlight()[tenant] == "0" {
			fmt.Fprintf(cmd.Err, "waystation: --tenant-max-in-flight %s=0 means no limit for that tenant; to stop its packets, use `tenant pause`\n", command.Printable(tenant))
		}
	}
	return showGroup(cmd, g)
}

func showGroup(cmd *command.Invocation, g *waystationv1.Group) error {
	return cmd.PrintTable(g, func(w io.Writer) {
		fmt.Fprintf(w, "group\t%s\n", command.Printable(g.GetName()))
		fmt.Fprintf(w, "version\t%d\n", g.GetVersion())
		printGroupSettings(w, g.GetSettings())
	})
}

func runGroupDelete(ctx context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "confirm the deletion, which cannot be undone; without it, only show what would be deleted")
	if err := cmd.ParseOperands("GROUP --yes", 1, "want one group"); err != nil {
		return err
	}
	if cmd.Arg(0) == "" { // an empty name would count the whole namespace
		return command.Usagef("group delete: the group's name is empty")
	}
	if err := confirmDeletion(ctx, cmd, cmd.Arg(0), "delete the group with its settings and results, and stop its workers", *yes); err != nil {
		return err
	}
	if _, err := cmd.Node.DeleteGroup(ctx, &waystationv1.DeleteGroupRequest{Name: cmd.Arg(0)}); err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"deleted": cmd.Arg(0)}, "deleted: %s\n", command.Printable(cmd.Arg(0)))
}

func runGroupShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("GROUP [flags]", 1, "want one group"); err != nil {
		return err
	}
	g, err := command.FetchGroup(ctx, cmd.Node, cmd.Arg(0))
	if err != nil {
		return err
	}
	if g == nil {
		resp, _ := cmd.Node.ListGroups(ctx, &waystationv1.ListGroupsRequest{}) // after an error, no similar name is suggested
		var names []string
		for _, g := range resp.GetGroups() {
			names = append(names, g.GetName())
		}
		return command.UnknownGroup(cmd.Arg(0), names, cmd.Node.InNamespace(ctx))
	}
	return showGroup(cmd, g)
}
