package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runSlow(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListSlowPacketsRequest{}
	cmd.StringVar(&q.Group, "group", "", "list only the packets of `GROUP` (default: all groups)")
	cmd.BoolVar(&q.All, "all", false, "list the packets of all namespaces; needs a key of the whole cluster")
	cmd.Uint32Var(&q.Limit, "limit", 20, "list `N` packets, at most 200")
	if err := cmd.ParseOnlyFlags("[--group GROUP] [flags]", ": name a group with --group"); err != nil {
		return err
	}
	resp, err := cmd.Node.ListSlowPackets(ctx, q)
	if err != nil {
		return err
	}
	cmd.NoteIfEmpty(ctx, len(resp.GetPackets())+len(resp.GetUnanswered()), "packets of the last 15 minutes that took 100 ms or longer")
	return cmd.PrintNamed(ctx, resp, func(w io.Writer) { printSlowPackets(w, resp, time.Now()) })
}

func printSlowPackets(w io.Writer, r *waystationv1.ListSlowPacketsResponse, now time.Time) {
	fmt.Fprintf(w, "NAMESPACE\tGROUP\tREPOSITORY\tSEQUENCE\tTOTAL\tCOMMIT\tWAIT\tPROCESS\tSETTLE\tATTEMPT\tOUTCOME\tWORKER\tENDED\n")
	for _, x := range r.GetPackets() {
		commit := "-"
		if x.CommitMs != nil {
			commit = stageText(x.GetCommitMs())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s ago\n", command.Printable(x.GetNamespace()), command.Printable(x.GetGroup()), command.Printable(x.GetRepoId()),
			x.GetSequence(), stageText(x.GetTotalMs()), commit, stageText(x.GetWaitMs()), stageText(x.GetProcessMs()), stageText(x.GetSettleMs()),
			x.GetAttempt(), command.Printable(x.GetOutcome()), command.OrDash(x.GetWorker()), ageText(x.GetSettledAt(), now))
	}
	if missing := r.GetUnanswered(); len(missing) > 0 {
		fmt.Fprintf(w, "\nno answer from: %s (the packets that were settled there are missing)\n", command.Printable(strings.Join(missing, ", ")))
	}
}

// stageText formats a duration that is given in milliseconds. Short durations get one decimal place.
func stageText(ms float64) string {
	if ms < 100 {
		return fmt.Sprintf("%.1fms", ms)
	}
	return time.Duration(ms * float64(time.Millisecond)).Round(time.Millisecond).String()
}
