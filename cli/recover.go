package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/owner"
	"github.com/waystation/waystation/node/backup"
)

// runRecover continues a cluster that has permanently lost its majority. It works on data folders,
// on which no node may be running. Without --accept-loss it only prints its plan and fails.
func runRecover(_ context.Context, cmd *command.Invocation) (err error) {
	data := cmd.String("data-dir", "", "data folder `DIR` of the node that will continue")
	with := cmd.StringArray("with", nil, "data folder `DIR` of another surviving node; repeatable")
	empty := cmd.UintSlice("empty-partition", nil, "restart partition `N` empty, because none of its replicas can be read; repeatable")
	accept := cmd.Bool("accept-loss", false, "carry out the recovery: data that only the lost nodes had is gone, and those nodes can never rejoin")
	retention := cmd.Duration("retention", 0, "from now on keep packets for `DURATION`, and dead letters at least that long (default: unchanged)")
	if err := cmd.ParseOnlyFlags("--data-dir DIR [--with DIR]… [--empty-partition N]… [--accept-loss] [flags]", ""); err != nil {
		return err
	}
	if *data == "" {
		return command.Usagef("recover: want --data-dir with the folder of the node that will continue")
	}
	if err := checkRetention(cmd.FlagSet, *retention); err != nil {
		return err
	}
	folders := append([]string{*data}, *with...)
	for i := range folders {
		if err := command.ExpandPaths("recover", &folders[i]); err != nil {
			return err
		}
		keepOwner := owner.Keep(folders[i]) // the plan writes files too
		defer func() { err = errors.Join(err, keepOwner()) }()
	}
	logger := slog.New(slog.NewTextHandler(cmd.Err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var plan *backup.Plan
	if *accept {
		plan, err = backup.Recover(folders, *empty, *retention, logger)
	} else {
		plan, err = backup.Survey(folders, *empty, logger)
	}
	if err != nil {
		return err
	}
	warnOverdue(cmd.Err, "recover", "again", &plan.Overdue)
	if cmd.JSON() {
		err = command.PrintJSON(cmd.Out, struct {
			*backup.Plan
			Keys  []json.RawMessage `json:"keys,omitempty"`
			Rules []json.RawMessage `json:"rules,omitempty"`
		}{plan, listJSON(plan.Keys), listJSON(plan.Rules)})
	} else {
		err = printPlan(cmd.Out, plan)
	}
	if err == nil && !plan.Done {
		err = errors.New("nothing was changed: give --accept-loss to do this")
	}
	return err
}

func printPlan(w io.Writer, p *backup.Plan) error {
	var gone []string
	for _, m := range p.GivenUp {
		gone = append(gone, m.Name)
	}
	if len(gone) == 0 {
		gone = []string{"nobody"}
	}
	err := command.PrintTable(w, func(w io.Writer) {
		fmt.Fprintf(w, "cluster\t%s (%s)\n", command.Printable(p.Cluster), p.ClusterID)
		fmt.Fprintf(w, "goes on\t%s, on %s\n", command.Printable(p.Node), command.Printable(p.Folder))
		fmt.Fprintf(w, "given up for good\t%s\n", command.Printable(strings.Join(gone, ", ")))
		fmt.Fprintf(w, "\nPARTITION\tCOPY OF\tAPPLIED UP TO\tCOMMITTED UP TO\tHELD UP TO\tLAST HEARD\tVOTERS\tMAY BE LOST\n")
		for _, g := range p.Groups {
			name, heard := fmt.Sprint(g.Partition), "-"
			if g.Meta {
				name = "cluster"
			}
			if g.LastHeard != nil {
				heard = g.LastHeard.Local().Format(time.DateTime)
			}
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\t%s\t%s\n", name, command.Printable(g.From), g.Applied, g.Committed, g.Last, heard,
				command.Printable(strings.Join(g.Voters, " ")), command.Printable(g.Lost))
			if g.Quarantined != "" {
				fmt.Fprintf(w, "\tquarantined: %s\n", command.Printable(g.Quarantined))
			}
		}
	})
	if err != nil || !p.Done {
		return err
	}
	_, err = fmt.Fprintf(w, "\n%s is the only node of the cluster now: start it with --data-dir %s\nthe old databases are in %s: remove them once all is well\n",
		command.Printable(p.Node), p.Folder, p.Before)
	if err == nil && len(p.Keys) > 0 {
		fmt.Fprint(w, "\nThe keys below are valid. The recovery may have undone the latest changes to keys.\nIf you had revoked or rotated one of them, do that again.\n\n")
		err = printKeys(w, p.Keys)
	}
	return cmp.Or(err, printRestoredRules(w, p.Rules))
}
