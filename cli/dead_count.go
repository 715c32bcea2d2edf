package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/errorgroup"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runDeadCount(ctx context.Context, cmd *command.Invocation) error {
	req := &waystationv1.CountDeadLettersRequest{}
	cmd.StringVar(&req.Group, "group", "", "`GROUP` whose dead letters to count (required)")
	conditions := deadConditionFlags(ctx, cmd)
	if err := cmd.ParseFlags("--group GROUP [flags]"); err != nil {
		return err
	}
	if req.GetGroup() == "" || cmd.NArg() > 0 {
		return command.Usagef("dead count: --group is required, and the command takes no arguments")
	}
	if err := conditions(req); err != nil {
		return err
	}
	sum, tally, progress := &waystationv1.CountDeadLettersResponse{}, errorgroup.Tally{}, command.NewProgress(cmd.Err, cmd.Name())
	err := command.EachPage(ctx, cmd.Node.CountDeadLetters, req, func(step *waystationv1.CountDeadLettersResponse) error {
		for _, g := range step.GetErrorGroups() {
			tally.Add(g)
		}
		sum.Count, sum.Examined = sum.Count+step.GetCount(), sum.Examined+step.GetExamined()
		sum.Until, sum.Unanswered = step.GetUntil(), append(sum.Unanswered, step.GetUnanswered()...)
		progress.Printf("%d so far", sum.GetCount())
		return nil
	})
	if err != nil {
		return err
	}
	sum.ErrorGroups = tally.Largest()
	if err := cmd.PrintTable(sum, func(w io.Writer) { printErrorGroups(w, sum) }); err != nil {
		return err
	}
	return incompleteError(cmd, sum.GetUnanswered())
}

func printErrorGroups(w io.Writer, sum *waystationv1.CountDeadLettersResponse) {
	fmt.Fprintf(w, "COUNT\tREASON\tERROR GROUP\tLAST AT\tERROR\n")
	others := sum.GetCount()
	for _, g := range sum.GetErrorGroups() {
		others -= g.GetCount()
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", g.GetCount(), g.GetReason(), g.GetId(), command.LocalTime(g.GetLastAt()), command.OrDash(command.ErrorLine(g.GetPattern(), 120)))
	}
	if others > 0 {
		fmt.Fprintf(w, "%d\t-\t-\t-\tother errors\n", others)
	}
	if len(sum.GetUnanswered()) > 0 && sum.GetCount() == 0 {
		fmt.Fprintf(w, "\ndead letters: unknown\n")
		return
	}
	if len(sum.GetUnanswered()) > 0 { // the count is incomplete, so a redrive or discard could affect more dead letters
		fmt.Fprintf(w, "\ndead letters: at least %d\n", sum.GetCount())
		return
	}
	fmt.Fprintf(w, "\ndead letters: %d. With --until %s, a redrive or discard skips dead letters that arrive after this count\n", sum.GetCount(), sum.GetUntil().AsTime().Format(time.RFC3339Nano))
}

// incompleteError returns an error if some partitions did not answer.
func incompleteError(cmd *command.Invocation, unanswered []uint32) error {
	if len(unanswered) == 0 {
		return nil
	}
	return fmt.Errorf("%s: the answer lacks the partitions %s: their leaders did not answer; see `status`", cmd.Name(), command.NumberList(unanswered))
}
