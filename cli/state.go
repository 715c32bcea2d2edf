package cli

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func stateCommands() []command.Command {
	return []command.Command{
		{Name: "get", Args: "REPO --group GROUP", Summary: "print a repository's state", Run: runStateGet},
		{Name: "list", Args: "--group GROUP", Summary: "list the repositories that have a state, with its size", Run: runStateList},
		{Name: "set", Args: "REPO --group GROUP [FILE|-]", Summary: "replace a repository's state; a packet that is running starts again", Run: runStateSet},
		{Name: "delete", Args: "REPO --group GROUP", Summary: "delete a repository's state; a packet that is running starts again", Run: runStateDelete},
	}
}

// parseState parses a command line that names a repository and its group. Up to so many files may follow the repository.
func parseState(cmd *command.Invocation, usage string, files int) (group, repo string, err error) {
	cmd.StringVar(&group, "group", "", "the state belongs to `GROUP` (required)")
	if err = cmd.ParseFlags("REPO --group GROUP " + usage); err == nil && (group == "" || cmd.NArg() < 1 || cmd.NArg() > 1+files) {
		err = command.Usagef("%s: want one repository and --group, as in: %[1]s orders/17 --group shop", cmd.Name())
	}
	return group, cmd.Arg(0), err
}

func runStateGet(ctx context.Context, cmd *command.Invocation) error {
	group, repo, err := parseState(cmd, "[flags]", 0)
	if err != nil {
		return err
	}
	resp, err := cmd.Node.GetState(ctx, &waystationv1.GetStateRequest{Group: group, RepoId: repo})
	if err != nil {
		return err
	}
	end := ""
	if host.IsTerminal(cmd.Out) && !bytes.HasSuffix(resp.GetState(), []byte("\n")) { // a pipe gets exactly the state
		end = "\n"
	}
	return cmd.Printf(resp, "%s%s", resp.GetState(), end)
}

func runStateList(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListStatesRequest{}
	cmd.StringVar(&q.Group, "group", "", "list the states of `GROUP` (required)")
	cmd.StringVar(&q.Prefix, "prefix", "", "list only the repositories whose names begin with `TEXT`")
	pageFlags(cmd, "states", &q.Limit, &q.Cursor)
	if err := cmd.ParseOnlyFlags("--group GROUP [flags]", ": use --group and --prefix"); err != nil {
		return err
	}
	if q.GetGroup() == "" {
		return command.Usagef("state list: name the group with --group")
	}
	resp, err := cmd.Node.ListStates(ctx, q)
	if err != nil {
		return err
	}
	defer notePage(ctx, cmd, "states", len(resp.GetStates()), resp.GetCursor())
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "REPOSITORY\tBYTES\tCHANGED\n")
		for _, x := range resp.GetStates() {
			fmt.Fprintf(w, "%s\t%d\t%s\n", command.Printable(x.GetRepoId()), x.GetBytes(), command.LocalTime(x.GetChangedAt()))
		}
	})
}

func pageFlags(cmd *command.Invocation, what string, limit *uint32, cursor *string) {
	cmd.Uint32Var(limit, "limit", 100, "list `N` "+what+", at most 1000")
	cmd.StringVar(cursor, "cursor", "", "continue an earlier list, which has printed this `CURSOR`")
}

// notePage says that a page is empty, or how to get the next one.
func notePage(ctx context.Context, cmd *command.Invocation, what string, count int, cursor string) {
	cmd.NoteIfEmpty(ctx, count, what)
	if cursor != "" && !cmd.JSON() {
		fmt.Fprintf(cmd.Err, "waystation: there are more %s: add --cursor=%s\n", what, cursor)
	}
}

func runStateSet(ctx context.Context, cmd *command.Invocation) error {
	cmd.String("text", "", "store this `TEXT` instead of a file or standard input")
	group, repo, err := parseState(cmd, "[flags] [FILE|-]", 1)
	if err == nil {
		err = textAsInput(cmd, cmd.Args()[1:])
	}
	if err != nil {
		return err
	}
	state, err := readContent(cmd.In, cmp.Or(cmd.Arg(1), "-"))
	if err != nil {
		return err
	}
	if len(state) > wire.MaxStateBytes { // the node would refuse a very large request without naming this limit
		return command.Usagef("state set: a state has at most %d bytes: store a reference to the data instead", wire.MaxStateBytes)
	}
	resp, err := cmd.Node.SetState(ctx, &waystationv1.SetStateRequest{Group: group, RepoId: repo, State: state})
	if err != nil {
		return err
	}
	return cmd.Printf(resp, "set the state of %s: %s\n", command.Printable(repo), command.CountOf(uint64(len(state)), "byte"))
}

func runStateDelete(ctx context.Context, cmd *command.Invocation) error {
	erase := erasureFlags(cmd, "all versions of the state")
	group, repo, err := parseState(cmd, "[flags]", 0)
	if err = cmp.Or(err, erase.check(cmd)); err != nil {
		return err
	}
	q := &waystationv1.DeleteStateRequest{Group: group, RepoId: repo, Erase: erase.wanted, WaitMs: erase.waitMs()}
	resp, err := cmd.Node.DeleteState(ctx, q, command.Within(erase.wait+command.CallTimeout))
	if err != nil {
		return err
	}
	format := "%s has no state\n"
	if resp.GetDeleted() {
		format = "deleted the state of %s; its timers stay\n"
	}
	return cmp.Or(cmd.Printf(resp, format, command.Printable(repo)), reportErasure(cmd, resp.GetErasure()))
}
