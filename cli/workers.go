package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// workersPage is how many workers one call requests.
const workersPage = 1000

// runWorkers lists the workers of the whole cluster, page after page.
func runWorkers(ctx context.Context, cmd *command.Invocation) error {
	group := cmd.String("group", "", "list only the workers of `GROUP` (default: all groups)")
	if err := cmd.ParseOnlyFlags("[--group GROUP] [flags]", ": name a group with --group"); err != nil {
		return err
	}
	all, err := command.AllPages(ctx, cmd.Node.ListWorkers, &waystationv1.ListWorkersRequest{Group: *group, Limit: workersPage})
	if err != nil {
		return err
	}
	var missing []string
	for _, name := range all.GetUnanswered() { // remove duplicates, because several pages may list the same node
		if !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	all.Unanswered = missing
	cmd.NoteIfEmpty(ctx, len(all.GetWorkers())+len(all.GetUnanswered()), "workers")
	return cmd.PrintTable(all, func(w io.Writer) { printWorkers(w, all, time.Now()) })
}

func printWorkers(w io.Writer, r *waystationv1.ListWorkersResponse, now time.Time) {
	fmt.Fprintf(w, "GROUP\tWORKER\tSTATE\tNODE\tSINCE\tHEARD\tHELD\tDONE\tFAILED\tRATE\tWEIGHT\tVARIANT\tVERSION\tMETADATA\n")
	for _, x := range r.GetWorkers() {
		heard := max(now.Sub(x.GetLastHeard().AsTime()), 0).Truncate(time.Second)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%v ago\t%d\t%d\t%d\t%s\t%d\t%s\t%s\t%s\n", command.Printable(x.GetGroup()), command.Printable(x.GetName()), command.Printable(x.GetState()),
			command.Printable(x.GetNode()), x.GetSince().AsTime().Local().Format(time.DateTime), heard, x.GetHeld(), x.GetDone(), x.GetFailed(), command.PerSecond(x.GetRate()),
			x.GetWeight(), command.OrDash(x.GetVariant()), command.OrDash(x.GetVersion()), command.OrDash(pairs(x.GetMetadata())))
	}
	if missing := r.GetUnanswered(); len(missing) > 0 {
		fmt.Fprintf(w, "\nno answer from: %s (workers that are connected there are missing)\n", command.Printable(strings.Join(missing, ", ")))
	}
}

// pairs formats metadata on one line, sorted by key.
func pairs(m map[string]string) string {
	out := make([]string, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, ",")
}
