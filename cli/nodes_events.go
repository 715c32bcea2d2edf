package cli

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/lazy"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// safeToUpdateText answers "is it safe to update now?"
func safeToUpdateText(r *waystationv1.DescribeClusterResponse) string {
	u := apijson.SafeToUpdate(r)
	if u.GetSafe() {
		return "yes: " + u.GetReason()
	}
	return "no: " + command.Printable(u.GetReason())
}

// recentEvents lists the distinct names of the last hour's events, newest first.
func recentEvents(events []*waystationv1.Event, now time.Time) string {
	var names []string
	for _, e := range slices.Backward(events) {
		if now.Sub(e.GetAt().AsTime()) <= time.Hour && !slices.Contains(names, e.GetName()) {
			names = append(names, e.GetName())
		}
	}
	return command.Printable(strings.Join(names, ", "))
}

func printEvents(w io.Writer, events []*waystationv1.Event) {
	if len(events) > 0 {
		fmt.Fprintf(w, "\nEVENTS\n")
	}
	for _, e := range events {
		name := command.Printable(e.GetName())
		if e.GetCount() > 1 {
			name += fmt.Sprintf(" (%d times)", e.GetCount())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", command.LocalTime(e.GetAt()), command.Printable(e.GetNode()), name, command.Printable(e.GetCause()))
	}
}

// operationKinds sets how many operations of each kind are shown; the first match counts. A kind is
// recognized by its text, which is replicated state. The patterns cover the texts of all feature levels.
var operationKinds = []struct {
	text  func() *regexp.Regexp
	shown int
}{
	{lazy.Regexp(`^(new placement|map \d+, groups changed: \d+): leaders to be changed: \d+$`), 1},
	{lazy.Regexp(`^((partition \d+|meta) is now on|group \d+ is as the map) `), 1},
	{lazy.Regexp(`^(new placement:|map \d+,) `), 3},
	{lazy.Regexp(`^consumer group `), 5},
	{lazy.Regexp(``), 10},
}

// printOperations shows the latest operations of each kind, so that routine ones do not hide the others.
func printOperations(w io.Writer, operations []*waystationv1.Operation) {
	if len(operations) > 0 {
		fmt.Fprintf(w, "\nLATELY\n")
	}
	kinds, total := make([]int, len(operations)), make([]int, len(operationKinds))
	for i, o := range operations {
		for !operationKinds[kinds[i]].text().MatchString(o.GetText()) {
			kinds[i]++
		}
		total[kinds[i]]++
	}
	left := slices.Clone(total)
	for i, o := range operations {
		kind := kinds[i]
		shown := operationKinds[kind].shown
		if left[kind]--; left[kind] >= shown {
			continue
		}
		text := command.Printable(o.GetText())
		if shown == 1 && total[kind] > 1 {
			text += fmt.Sprintf(" (and %d like it before)", total[kind]-1)
		}
		fmt.Fprintf(w, "%s\t%s\n", o.GetAt().AsTime().Local().Format(time.DateTime), text)
	}
}
