package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runFindings(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListFindingsRequest{}
	cmd.Uint32Var(&q.Limit, "limit", 50, "list the `N` worst findings, at most 1000")
	if err := cmd.ParseOnlyFlags("[flags]", ""); err != nil {
		return err
	}
	resp, err := cmd.Node.ListFindings(ctx, q)
	if err != nil {
		return err
	}
	var blocks []string
	for _, f := range resp.GetFindings() {
		text := fmt.Sprintf("%s: %s\n  %s\n  %s\n", command.Printable(f.GetSeverity()), command.Headline(f), command.Printable(f.GetReason()), command.Printable(f.GetRemedy()))
		if f.GetCommand() != "" {
			text += "  waystation " + command.Printable(f.GetCommand()) + "\n"
		}
		blocks = append(blocks, text)
	}
	if more := int(resp.GetTotal()) - len(resp.GetFindings()); more > 0 {
		blocks = append(blocks, fmt.Sprintf("and %d more: raise --limit\n", more))
	}
	for _, text := range resp.GetUnknown() {
		blocks = append(blocks, "unknown: "+command.Printable(text)+"\n")
	}
	if len(blocks) == 0 {
		blocks = append(blocks, "nothing needs attention\n")
	}
	return cmd.PrintNamed(ctx, resp, func(w io.Writer) { fmt.Fprint(w, strings.Join(blocks, "\n")) })
}

// statusFindings is the maximum number of findings that `status` prints.
const statusFindings = 5

// noteWorstFindings prints the most urgent problems after the output of `status`, but only in a terminal. Scripts and probes must
// not get extra output or delays, or cause refusals in the audit log. The function prints nothing if the node is too old or the key
// lacks permission. It skips the request if the key is limited to a namespace, because such a key usually lacks the permission. The
// status for such a key has no node version.
func noteWorstFindings(ctx context.Context, cmd *command.Invocation, r *waystationv1.DescribeClusterResponse) {
	if !host.IsTerminal(cmd.Out) || len(r.GetNodes()) == 0 || r.GetNodes()[0].GetVersion() == "" {
		return
	}
	resp, _ := cmd.Node.ListFindings(ctx, &waystationv1.ListFindingsRequest{Limit: statusFindings}, command.Within(3*time.Second))
	urgent := slices.DeleteFunc(resp.GetFindings(), func(f *waystationv1.Finding) bool { return f.GetSeverity() == "notice" })
	if len(urgent) > 0 {
		fmt.Fprintf(cmd.Err, "\nwaystation: this needs attention (run `findings` for the full list, with remedies):\n")
	}
	names := cmd.ShownNames(ctx, &waystationv1.ListFindingsResponse{Findings: urgent})
	for _, f := range urgent {
		fmt.Fprintf(cmd.Err, "  %s\n", names.Replace(command.Headline(f)))
	}
}

// listStuck implements `repos --stuck`.
func listStuck(ctx context.Context, cmd *command.Invocation, group string, limit uint32) error {
	if group == "" {
		return command.Usagef("repos: --stuck needs --group; `findings` names the groups that have stuck repositories")
	}
	for _, flag := range []string{"by", "prefix", "cursor"} {
		if cmd.Changed(flag) {
			return command.Usagef("repos: --stuck takes no --%s", flag)
		}
	}
	resp, err := cmd.Node.ListStuckRepositories(ctx, &waystationv1.ListStuckRepositoriesRequest{Group: group, Limit: limit})
	if err != nil {
		return err
	}
	err = cmd.PrintNamed(ctx, resp, func(w io.Writer) {
		fmt.Fprintf(w, "REPOSITORY\tCAUSE\tFOR\tPACKETS\tSTATUS\n")
		for _, r := range resp.GetRepos() {
			fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\n", command.Printable(r.GetRepoId()), command.Printable(r.GetCause()), ageText(r.GetSince(), time.Now()), r.GetWaiting(), command.Printable(r.GetStatus().GetText()))
		}
		if resp.GetMore() {
			fmt.Fprintf(w, "\nmore repositories may be stuck\n")
		}
	})
	warnUnanswered(cmd, resp.GetUnanswered())
	cmd.NoteIfEmpty(ctx, len(resp.GetRepos())+len(resp.GetUnanswered()), "stuck repositories")
	return err
}
