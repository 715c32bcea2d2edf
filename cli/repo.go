package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runRepo(ctx context.Context, cmd *command.Invocation) error {
	again := cmd.Bool("unpark", false, "make a repository accept packets again after the node stopped it because its actor kept failing; exit code 1 if it is not stopped. For packets that --order-policy park set aside, see dead redrive")
	if err := cmd.ParseOperands("REPO [flags]", 1, "want one repository, as in: repo acme/api"); err != nil {
		return err
	}
	repo := cmd.LongName(ctx, cmd.Arg(0))
	if *again {
		return unpark(ctx, cmd, repo)
	}
	resp, err := cmd.Node.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo, Unordered: true})
	if err != nil {
		return err
	}
	return cmd.PrintNamed(ctx, resp, func(w io.Writer) {
		printRepo(ctx, w, resp)
		for _, line := range positionsOf(ctx, cmd, resp) {
			fmt.Fprintln(w, line)
		}
	})
}

func printRepo(ctx context.Context, w io.Writer, resp *waystationv1.GetRepositoryResponse) {
	fmt.Fprintf(w, "repository\t%s\n", command.Printable(resp.GetRepoId()))
	ordered := resp.GetHead() > 0 || !slices.ContainsFunc(resp.GetGroups(), hasUnordered) && resp.GetBacklog() == 0
	if ordered {
		fmt.Fprintf(w, "head\t%d\n", resp.GetHead())
	}
	fmt.Fprintf(w, "backlog\t%d packets, %d bytes\n", resp.GetBacklog(), resp.GetBacklogBytes())
	if ordered {
		fmt.Fprintf(w, "partition\t%d\n", resp.GetPartition())
	}
	if resp.GetIncomplete() {
		fmt.Fprintf(w, "incomplete\tnot all unordered packets were counted: they are too many, or a partition did not answer\n")
	}
	if resp.GetParked() {
		fmt.Fprintf(w, "stopped\tits actor kept failing: see the node's log, and --unpark\n")
	}
	if resp.GetFull() {
		fmt.Fprintf(w, "full\tpackets are refused until workers have caught up\n")
	}
	printSends(w, resp.GetSends())
	if n := resp.GetTimers(); n > 0 {
		fmt.Fprintf(w, "%s with %d bytes: see `timer list`\n", command.CountOf(n, "waiting timer"), resp.GetTimerBytes())
	}
	if len(resp.GetGroups()) == 0 {
		fmt.Fprintf(w, "groups\tnone takes this repository, so its packets wait. Check its name, or try `work --group G --repos '*'%s -- CMD`\n", command.NamespaceArg(ctx))
	} else if ordered {
		printLanes(w, resp.GetGroups())
	}
	if slices.ContainsFunc(resp.GetGroups(), hasUnordered) {
		printUnordered(w, resp)
	}
	gap := "\n"
	for _, g := range resp.GetGroups() {
		for _, line := range statusLines(g) {
			fmt.Fprintln(w, gap+command.HintsInNamespace(ctx, line))
			gap = ""
		}
	}
}

func printSends(w io.Writer, x *waystationv1.WaitingSends) {
	if x == nil {
		return
	}
	full := ""
	if x.GetFull() {
		full = "; full, so no packet is delivered until some have left"
	}
	fmt.Fprintf(w, "waiting sends\t%s, %d bytes%s\n", command.CountOf(x.GetPackets(), "packet"), x.GetBytes(), full)
	if x.GetRefusedBy() != "" {
		fmt.Fprintf(w, "refused by\t%s since %s: %s\n", command.Printable(x.GetRefusedBy()), command.LocalTime(x.GetRefusedSince()), command.Printable(x.GetRefusal()))
	}
}

func hasUnordered(g *waystationv1.GroupCursor) bool { return g.GetUnordered() != nil }

func printLanes(w io.Writer, groups []*waystationv1.GroupCursor) {
	fmt.Fprintf(w, "\nGROUP\tWAITING\tDEAD\tATTEMPTS\tLEASED UNTIL\tWORKER\tRATE\tNOT BEFORE\tMOVED PAST\n")
	for _, g := range groups {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\n", command.Printable(g.GetGroup()), cappedCount(g.GetWaiting(), g.GetWaitingCapped()), cappedCount(g.GetDeadLetters(), g.GetDeadLettersCapped()),
			g.GetAttempts(), command.LocalTime(g.GetLeasedUntil()), command.OrDash(command.Printable(g.GetWorker())), command.PerSecond(g.GetRate()),
			command.LocalTime(g.GetReadyAt()), cursorsText(g.GetCursors()))
	}
}

// cursorsText names the packet up to which nothing waits in each priority. The group may have settled those packets, or
// never got them. It omits the priorities whose cursor is at the start.
func cursorsText(c *waystationv1.Cursors) string {
	var parts []string
	for i, seq := range []uint64{c.GetHigh(), c.GetNormal(), c.GetLow()} {
		if seq != 0 {
			parts = append(parts, fmt.Sprintf("packet %d%s", seq, []string{" (high)", "", " (low)"}[i]))
		}
	}
	return command.OrDash(strings.Join(parts, ", "))
}

func printUnordered(w io.Writer, resp *waystationv1.GetRepositoryResponse) {
	fmt.Fprintf(w, "\nGROUP\tUNORDERED WAITING\tRUNNING\tDEAD\tOLDEST\n")
	for _, g := range resp.GetGroups() {
		x, capped := g.GetUnordered(), resp.GetIncomplete()
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", command.Printable(g.GetGroup()), cappedCount(x.GetWaiting(), capped), cappedCount(x.GetRunning(), capped),
			cappedCount(x.GetDeadLetters(), capped), command.OrDash(command.Printable(x.GetOldestRepoId())))
	}
}

// statusLines returns the status of a group's ordered packets and that of its oldest unordered packet. It does not repeat a status.
func statusLines(g *waystationv1.GroupCursor) (lines []string) {
	oldest := g.GetUnordered().GetStatus()
	if g.GetStatus() != nil && !proto.Equal(oldest, g.GetStatus()) {
		lines = append(lines, laneStatusLine(g))
	}
	if oldest != nil {
		lines = append(lines, laneStatusLine(&waystationv1.GroupCursor{Group: g.GetGroup() + ", oldest unordered packet", Status: oldest}))
	}
	return lines
}

// laneStatusLine says why a group's packets are moving or waiting, since when, and which command helps.
func laneStatusLine(g *waystationv1.GroupCursor) string {
	s := g.GetStatus()
	head := []string{g.GetGroup() + ":", s.GetReason()}
	if s.GetSince() != nil {
		head = append(head, "since", command.LocalTime(s.GetSince()))
	}
	if s.GetUntil() != nil {
		head = append(head, "until", command.LocalTime(s.GetUntil()))
	}
	line := strings.Join(head, " ") + ": " + s.GetText()
	if s.GetRemedy() != "" {
		line += ". Try `" + s.GetRemedy() + "`"
	}
	return command.Printable(line)
}

// cappedCount formats a count, with a plus if counting stopped early.
func cappedCount(n uint64, capped bool) string {
	if capped {
		return strconv.FormatUint(n, 10) + "+"
	}
	return strconv.FormatUint(n, 10)
}
