package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runRetry(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.RetryNowRequest{}
	cmd.StringVar(&q.Group, "group", "", "end the wait in `GROUP`; other groups keep waiting (required)")
	cmd.BoolVar(&q.All, "all", false, "end the back-offs of all the group's repositories; delays and debounces stay")
	cmd.BoolVar(&q.BackoffOnly, "backoff-only", false, "end only a back-off after a failure, and keep a delay or debounce, as --all does")
	if err := cmd.ParseFlags("(REPO | --all) --group GROUP [flags]"); err != nil {
		return err
	}
	if q.RepoId = cmd.Arg(0); q.GetGroup() == "" || cmd.NArg() > 1 || q.GetAll() == (cmd.NArg() == 1) {
		return command.Usagef("retry: want --group, and either one repository or --all, as in: retry acme/api --group reviewers")
	}
	q.RepoId = cmd.LongName(ctx, q.GetRepoId())
	x, err := cmd.Node.RetryNow(ctx, q)
	if err != nil {
		return err
	}
	var ended []string
	for i, n := range []uint64{x.GetBackoffs(), x.GetDelays(), x.GetDebounces()} {
		if n > 0 {
			ended = append(ended, command.CountOf(n, []string{"back-off", "delay", "debounce"}[i]))
		}
	}
	switch answer := apijson.MarshalResponse(q, x); {
	case len(ended) > 0:
		return cmd.Printf(answer, "ended %s%s\n", strings.Join(ended, ", "), statusLine(ctx, cmd, q.GetRepoId(), q.GetGroup(), true))
	case q.GetAll():
		return cmd.Printf(answer, "no wait was ended: no back-off was found in group %s\n", command.Printable(q.GetGroup()))
	default:
		return reportUnchanged(cmd, answer, "no wait was ended"+statusLine(ctx, cmd, q.GetRepoId(), q.GetGroup(), false))
	}
}

func runPromote(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.PromoteRepositoryRequest{}
	cmd.StringVar(&q.Group, "group", "", "put the repository first in `GROUP` (required)")
	const complaint = "want one repository and --group, as in: promote acme/api --group reviewers"
	if err := cmd.ParseOperands("REPO --group GROUP [flags]", 1, complaint); err != nil {
		return err
	}
	if q.RepoId = cmd.Arg(0); q.GetGroup() == "" {
		return command.Usagef("promote: %s", complaint)
	}
	q.RepoId = cmd.LongName(ctx, q.GetRepoId())
	x, err := cmd.Node.PromoteRepository(ctx, q)
	if err != nil {
		return err
	}
	name := cmp.Or(x.GetUnorderedRepoId(), q.GetRepoId())
	answer, repo, status := apijson.MarshalResponse(q, x), shownName(ctx, cmd, name), statusLine(ctx, cmd, name, q.GetGroup(), x.GetPromoted())
	if !x.GetPromoted() {
		return reportUnchanged(cmd, answer, fmt.Sprintf("no packet of %s waits for group %s%s", repo, command.Printable(q.GetGroup()), status))
	}
	return cmd.Printf(answer, "promoted: %s goes first until its waiting packets are finished%s\n", repo, status)
}

// reportUnchanged fails a command that found nothing to change. With JSON output, it prints the answer instead of the reason.
func reportUnchanged(cmd *command.Invocation, answer any, why string) error {
	if !cmd.JSON() {
		return fmt.Errorf("%s: %s", cmd.Name(), why)
	}
	if err := command.PrintJSON(cmd.Out, answer); err != nil {
		return err
	}
	return command.ErrReported
}

// obstacles are the reasons for which a repository still waits after a successful retry or promote.
var obstacles = []string{"paused", "held", "tenant_paused", "tenant_held", "blocked", "parked", "backoff", "delayed", "debounced", "no_worker"}

// statusLine returns a further line of output that says what the repository waits for now, or "". After a change, it
// mentions only an obstacle.
func statusLine(ctx context.Context, cmd *command.Invocation, repo, group string, changed bool) string {
	if repo == "" || cmd.JSON() {
		return ""
	}
	resp, err := cmd.Node.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo, Group: group})
	if err != nil && !changed {
		return "\n" + command.Printable(err.Error())
	}
	for _, g := range resp.GetGroups() {
		if s := g.GetStatus(); g.GetGroup() == group && s.GetText() != "" && (!changed || slices.Contains(obstacles, s.GetReason())) {
			return "\nnow: " + command.Printable(s.GetText())
		}
	}
	return ""
}
