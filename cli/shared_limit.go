package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func sharedLimitCommands() []command.Command {
	return []command.Command{
		{Name: "create", Args: "LIMIT", Summary: "create a limit that groups can share; a group uses it with `group set --limit`", Run: runLimitCreate},
		{Name: "set", Args: "LIMIT", Summary: "change the given settings of a shared limit", Run: runLimitSet},
		{Name: "delete", Args: "LIMIT", Summary: "delete a shared limit that no group uses", Run: runLimitDelete},
		{Name: "list", Summary: "list the shared limits with their groups", Run: runLimitList},
		{Name: "show", Args: "LIMIT", Summary: "show a shared limit, and what each of its groups uses", Run: runLimitShow},
	}
}

// parseLimitSettings parses a command line with the name and the settings of a shared limit.
func parseLimitSettings(cmd *command.Invocation) (*waystationv1.SharedLimitSettings, error) {
	s := &waystationv1.SharedLimitSettings{}
	read := settingFlags(cmd.FlagSet, s)
	if err := cmd.ParseOperands("LIMIT [flags]", 1, "want one limit; separate windows with commas, as in --rate-limit 50/m,1000/d"); err != nil {
		return nil, err
	}
	return s, read()
}

func runLimitCreate(ctx context.Context, cmd *command.Invocation) error {
	s, err := parseLimitSettings(cmd)
	if err != nil {
		return err
	}
	resp, err := cmd.Node.CreateSharedLimit(ctx, &waystationv1.CreateSharedLimitRequest{Name: cmd.Arg(0), Settings: s})
	if err != nil && strings.Contains(err.Error(), "`limit set`") { // the limit exists, which is not a mistake in the command line
		return command.AsFailure(err)
	} else if err != nil {
		return err
	}
	return showSharedLimit(cmd, resp.GetLimit())
}

func runLimitSet(ctx context.Context, cmd *command.Invocation) error {
	yes := lossFlag(cmd)
	s, err := parseLimitSettings(cmd)
	if err != nil {
		return err
	}
	return changeSettings(cmd, *yes, func(acceptLoss bool) error {
		resp, err := cmd.Node.UpdateSharedLimit(ctx, &waystationv1.UpdateSharedLimitRequest{Name: cmd.Arg(0), Settings: s, AcceptLoss: acceptLoss})
		if err != nil {
			return err
		}
		return showSharedLimit(cmd, resp.GetLimit())
	})
}

func runLimitDelete(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("LIMIT [flags]", 1, "want one limit"); err != nil {
		return err
	}
	name := cmd.Arg(0)
	if _, err := cmd.Node.DeleteSharedLimit(ctx, &waystationv1.DeleteSharedLimitRequest{Name: name}); err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"deleted": name}, "deleted: %s\n", command.Printable(name))
}

func runLimitShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("LIMIT [flags]", 1, "want one limit"); err != nil {
		return err
	}
	if cmd.Arg(0) == "" { // an empty name would select all limits
		return command.Usagef("limit show: the limit's name is empty")
	}
	resp, err := cmd.Node.ListSharedLimits(ctx, &waystationv1.ListSharedLimitsRequest{Name: cmd.Arg(0)})
	if err != nil {
		return err
	}
	return showSharedLimit(cmd, resp.GetLimits()[0])
}

func runLimitList(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments"); err != nil {
		return err
	}
	resp, err := cmd.Node.ListSharedLimits(ctx, &waystationv1.ListSharedLimitsRequest{})
	if err != nil {
		return err
	}
	cmd.NoteIfEmpty(ctx, len(resp.GetLimits()), "shared limits")
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "LIMIT\tRATE LIMIT\tBUDGET\tMAX IN FLIGHT\tGROUPS\n")
		for _, x := range resp.GetLimits() {
			fmt.Fprintf(w, "%s\t", command.Printable(x.GetName()))
			for _, s := range setting.Listed(x.GetSettings()) {
				fmt.Fprintf(w, "%s\t", command.Printable(cmp.Or(s.Format(s.In(x.GetSettings())), "-")))
			}
			fmt.Fprintf(w, "%s\n", command.Printable(cmp.Or(strings.Join(x.GetGroups(), ", "), "-")))
		}
	})
}

func showSharedLimit(cmd *command.Invocation, x *waystationv1.SharedLimit) error {
	return cmd.PrintTable(x, func(w io.Writer) {
		fmt.Fprintf(w, "limit\t%s\n", command.Printable(x.GetName()))
		fmt.Fprintf(w, "version\t%d\n", x.GetVersion())
		for _, s := range setting.Listed(x.GetSettings()) {
			fmt.Fprintf(w, "%s\t%s\n", s.GetLabel(), command.Printable(cmp.Or(s.Format(s.In(x.GetSettings())), "none")))
		}
		fmt.Fprintf(w, "groups\t%s\n", command.Printable(cmp.Or(strings.Join(x.GetGroups(), ", "), "none")))
		for _, use := range x.GetUse() {
			printUse(w, command.Printable(use.GetGroup())+": ", use.GetLimits())
		}
	})
}
