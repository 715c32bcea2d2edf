package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cli/apply"
	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func runApply(ctx context.Context, cmd *command.Invocation) error {
	_ = cmd.MarkHidden("namespace") // cannot fail, because every command that connects to a node has this flag
	files := cmd.StringArrayP("file", "f", nil, "YAML or JSON `FILE` with namespaces, groups, schedules, keys and rules, or - for standard input (required)")
	dryRun := cmd.Bool("dry-run", false, "show the difference, and change nothing")
	yes := lossFlag(cmd)
	if err := cmd.ParseFlags("-f FILE [flags]"); err != nil {
		return err
	}
	switch {
	case len(*files) != 1 || (*files)[0] == "" || cmd.NArg() > 0:
		return command.Usagef("apply: want one file, as in: apply -f queues.yaml")
	case cmd.Changed("namespace"):
		return command.Usagef("apply: the file names its namespaces: leave out --namespace")
	}
	wanted, err := readApplyFile(cmd.Streams, (*files)[0])
	if err != nil {
		return explainFaults(err)
	}
	ctx = command.WithNamespace(ctx, "")
	plan, err := apply.NewPlan(ctx, waystationv1.NewWaystationClient(applyConn{cmd.Node}), wanted)
	if err != nil {
		return explainFaults(err)
	}
	if !*dryRun {
		if err := confirmLoss(cmd, plan.Loss(), *yes); err != nil {
			return err
		}
	}
	plan.AcceptLoss = *yes
	return runPlan(ctx, cmd.Streams, plan, cmd.JSON(), *dryRun)
}

// readApplyFile parses a file. Paths in it are relative to its folder, or to the current folder if it
// is standard input.
func readApplyFile(s command.Streams, path string) (*apply.File, error) {
	in, name := s.In, "standard input"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, command.Usagef("apply: %v", err)
		}
		defer f.Close()
		in, name = f, path
	}
	data, err := io.ReadAll(io.LimitReader(in, apply.MaxFileBytes+1))
	if err != nil {
		return nil, command.Usagef("apply: %v", err)
	}
	return apply.Parse(name, data, apply.Sources{Variable: s.Variable, WebhookSecret: webhookSecret, ReadFile: func(content string) ([]byte, error) {
		if content = filepath.FromSlash(content); !filepath.IsAbs(content) {
			content = filepath.Join(filepath.Dir(path), content)
		}
		switch info, err := os.Stat(content); {
		case err != nil:
			return nil, fmt.Errorf("%w: give a path relative to the folder of %s", err, name)
		case !info.Mode().IsRegular() || info.Size() > 1<<20:
			return nil, fmt.Errorf("%s is not a file of at most 64 KiB: name the file with the packet's content", content)
		}
		return os.ReadFile(content)
	}})
}

func explainFaults(err error) error {
	if faults, ok := errors.AsType[*apply.Faults](err); ok {
		return command.Usagef("apply: nothing was changed:\n%v", faults)
	}
	return err
}

// applyConn is a connection that converts a node's errors to the form that package apply expects.
type applyConn struct{ *command.Conn }

func (c applyConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	code, err := c.InvokeWithCode(ctx, method, req, resp, opts)
	declaration, _ := req.(interface{ GetDryRun() bool })
	if code == codes.InvalidArgument && (method == waystationv1.Waystation_CheckSettings_FullMethodName || declaration != nil && declaration.GetDryRun()) {
		return status.Error(code, err.Error()) // a fault of the file
	}
	return command.AsFailure(err)
}

// runPlan makes a plan's changes unless dryRun is set, and prints them.
func runPlan(ctx context.Context, s command.Streams, plan *apply.Plan, json, dryRun bool) (err error) {
	command.PrintWarnings(s, "apply", plan.Warnings)
	done := []apply.Change{}
	report := func(c *apply.Change) {
		if done = append(done, *c); !json {
			printChange(s.Out, c)
		}
	}
	if dryRun {
		for i := range plan.Changes {
			report(&plan.Changes[i])
		}
	} else if err = plan.Apply(ctx, report); err != nil {
		fmt.Fprintf(s.Err, "waystation: apply: stopped after %d of %d changes; run it again to make the others\n", len(done), len(plan.Changes))
	}
	if json {
		return cmp.Or(err, command.PrintJSON(s.Out, struct {
			DryRun    bool           `json:"dry_run"`
			Changes   []apply.Change `json:"changes"`
			Unchanged int            `json:"unchanged"`
			NotInFile []apply.Object `json:"not_in_file"`
		}{dryRun, done, plan.Unchanged, append([]apply.Object{}, plan.NotInFile...)}))
	}
	if err == nil {
		printPlanSummary(s.Out, plan, dryRun)
	}
	return err
}

func printChange(w io.Writer, c *apply.Change) {
	fmt.Fprintf(w, "%s %s\n", c.Action, c.Object)
	for _, f := range c.Fields {
		if c.Action == apply.Create {
			fmt.Fprintf(w, "  %s: %s\n", f.Field, f.To)
		} else {
			fmt.Fprintf(w, "  %s: %s -> %s\n", f.Field, cmp.Or(f.From, "(not set)"), cmp.Or(f.To, "(not set)"))
		}
	}
	if c.Loss != "" {
		fmt.Fprintf(w, "  needs --yes, to %s\n", c.Loss)
	}
}

func printPlanSummary(w io.Writer, plan *apply.Plan, dryRun bool) {
	for _, o := range plan.NotInFile {
		fmt.Fprintf(w, "not in the file, and left alone: %s\n", o)
	}
	created := 0
	for i := range plan.Changes {
		if plan.Changes[i].Action == apply.Create {
			created++
		}
	}
	switch updated := len(plan.Changes) - created; {
	case len(plan.Changes) == 0:
		fmt.Fprintf(w, "nothing to change: the cluster matches the file (%d unchanged)\n", plan.Unchanged)
	case dryRun:
		fmt.Fprintf(w, "dry run, nothing was changed: %d to create, %d to update, %d unchanged\n", created, updated, plan.Unchanged)
	default:
		fmt.Fprintf(w, "%d created, %d updated, %d unchanged\n", created, updated, plan.Unchanged)
	}
}
