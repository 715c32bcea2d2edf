package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runGroupList(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments"); err != nil {
		return err
	}
	resp, err := cmd.Node.ListGroups(ctx, &waystationv1.ListGroupsRequest{Counts: true})
	if err != nil {
		return err
	}
	warnUnanswered(cmd, resp.GetUnanswered())
	cmd.NoteIfEmpty(ctx, len(resp.GetGroups()), "groups")
	return cmd.PrintTable(resp, func(w io.Writer) { printGroups(w, resp, time.Now()) })
}

// printGroups prints the counts after the settings, whose columns scripts may already use.
func printGroups(w io.Writer, resp *waystationv1.ListGroupsResponse, now time.Time) {
	fmt.Fprintf(w, "GROUP\tVERSION\tSTART\tMAX ATTEMPTS\tLEASE\tMAX BATCH\tORDER POLICY\tWAITING\tIN FLIGHT\tDELAYED\tDEAD\tOLDEST\tWORKERS\tSTATE\n")
	for _, g := range resp.GetGroups() {
		x, c := g.GetSettings(), g.GetCounts()
		var counts []string
		for _, figure := range []any{c.GetWaiting(), c.GetInFlight(), c.GetDelayed(), c.GetDead(), ageText(c.GetOldestAcceptedAt(), now), c.GetWorkers()} {
			counts = append(counts, lowerBound(figure, len(resp.GetUnanswered()) > 0))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%v\t%d\t%s\t%s\t%s\n", command.Printable(g.GetName()), g.GetVersion(), x.GetStart(), maxAttemptsText(x),
			x.GetLease().AsDuration(), x.GetMaxBatch(), x.GetOrderPolicy(), strings.Join(counts, "\t"), groupState(g))
	}
}

// lowerBound formats a number for a table. If the count is incomplete, "+" is appended, and a zero or a dash is replaced by "?".
func lowerBound(figure any, partial bool) string {
	switch text := fmt.Sprint(figure); {
	case !partial:
		return text
	case text == "0" || text == "-":
		return "?"
	default:
		return text + "+"
	}
}

func groupState(g *waystationv1.Group) string {
	state := "active"
	if g.GetSettings().GetPaused() {
		state = "paused"
	}
	if g.GetCounts().GetCounting() {
		state += ",counting"
	}
	if g.GetCounts().GetOpenBreakers() > 0 {
		state += ",breaker_open"
	}
	c := g.GetCounts()
	if by := c.GetLimitedBy(); by != "" {
		state += ",limited_by=" + command.Printable(by)
	}
	if c.GetHeldUntil() != nil {
		state += ",held_until=" + c.GetHeldUntil().AsTime().Local().Format(time.RFC3339) // use RFC 3339, because a space would split the column
	}
	if c.GetDebounced() > 0 {
		state += fmt.Sprintf(",debounced=%d", c.GetDebounced())
	}
	if c.GetBackingOff() > 0 {
		state += fmt.Sprintf(",backing_off=%d", c.GetBackingOff())
	}
	return state
}

// rankTimeout is the timeout of the request that `repos` makes. It exceeds the node's own limit of 45 s.
const rankTimeout = time.Minute

func runRepos(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListRepositoriesRequest{}
	cmd.StringVar(&q.By, "by", "backlog", "`NAME` of the order: backlog, age (of the oldest waiting packet) or rate (packets in the last minute)")
	cmd.StringVar(&q.Group, "group", "", "count only the packets that `GROUP` has not settled")
	cmd.StringVar(&q.Prefix, "prefix", "", "list only the repositories whose names begin with `NAME`, such as acme/")
	cmd.Uint32Var(&q.Limit, "limit", 20, "list `N` repositories, at most 1000")
	cmd.StringVar(&q.Cursor, "cursor", "", "continue at the `CURSOR` that the previous page printed")
	stuck := cmd.Bool("stuck", false, "list the repositories that are stuck in --group, oldest first and with the reason; at most 100")
	if err := cmd.ParseOnlyFlags("[flags]", ": for one repository use `repo`, and for several --prefix"); err != nil {
		return err
	}
	if *stuck {
		return listStuck(ctx, cmd, q.GetGroup(), q.GetLimit())
	}
	resp, err := cmd.Node.ListRepositories(ctx, q, command.Within(rankTimeout))
	if err != nil {
		return err
	}
	err = cmd.PrintNamed(ctx, resp, func(w io.Writer) { printRepos(w, resp.GetRepos(), time.Now()) })
	warnUnanswered(cmd, resp.GetUnanswered())
	cmd.NoteIfEmpty(ctx, len(resp.GetRepos())+len(resp.GetUnanswered()), "repositories")
	if !cmd.JSON() {
		printCursor(cmd.Out, resp.GetCursor())
	}
	return err
}

func printRepos(w io.Writer, repos []*waystationv1.RepositorySummary, now time.Time) {
	fmt.Fprintf(w, "REPOSITORY\tBACKLOG\tBYTES\tOLDEST\tLAST MINUTE\n")
	for _, r := range repos {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%d\n", command.Printable(r.GetRepoId()), r.GetBacklog(), r.GetBacklogBytes(), ageText(r.GetOldestAcceptedAt(), now), r.GetLastMinute())
	}
}

// ageText formats the time since t in whole seconds, or a dash for nil.
func ageText(t *timestamppb.Timestamp, now time.Time) string {
	if t == nil {
		return "-"
	}
	return max(now.Sub(t.AsTime()), 0).Truncate(time.Second).String()
}

func warnUnanswered(cmd *command.Invocation, partitions []uint32) {
	if len(partitions) > 0 && !cmd.JSON() {
		fmt.Fprintf(cmd.Err, "waystation: the numbers are too low: the leaders of partitions %s did not answer; see `status`\n", command.NumberList(partitions))
	}
}
