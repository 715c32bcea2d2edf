package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// runDrain starts a drain and follows it until the node holds no partition.
func runDrain(ctx context.Context, cmd *command.Invocation) error {
	undo := cmd.Bool("undo", false, "cancel the drain, so that the node gets replicas again")
	wait := cmd.Duration("wait", 10*time.Minute, "follow the drain for up to `DURATION`; 0: do not wait")
	dryRun := cmd.Bool("dry-run", false, "show what the cluster would give up without the node, and change nothing")
	if err := cmd.ParseOperands("NODE [flags]", 1, "want one node, by the name or id that `nodes` shows"); err != nil {
		return err
	}
	name := cmd.Arg(0)
	switch {
	case *dryRun && *undo:
		return command.Usagef("drain: --undo has no dry run: leave out --dry-run")
	case *dryRun:
		return previewLeaving(ctx, cmd, name)
	}
	p := cmd.WithFailover(ctx, time.Minute)
	resp, err := cmd.Node.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: name, Undo: *undo})
	if err != nil {
		return command.AsFailure(err)
	}
	cmd.Warn(resp.GetWarning())
	if *undo {
		return cmd.Printf(map[string]any{"node": name, "undone": true}, "%s takes part again: `nodes` shows what moves back to it\n", name)
	}
	d := drainWatcher{cmd: cmd, node: p, name: name, wait: *wait, warning: resp.GetWarning()}
	return d.follow(ctx)
}

// previewLeaving implements `drain --dry-run` and `remove --dry-run`.
func previewLeaving(ctx context.Context, cmd *command.Invocation, name string) error {
	resp, err := describeWholeCluster(ctx, cmd, "zones")
	if err != nil {
		return err
	}
	x := findNode(resp, name)
	if x == nil {
		return fmt.Errorf("%s: no node of the cluster has the name or id %q: see `nodes`", cmd.Name(), name)
	}
	if !slices.ContainsFunc(resp.GetNodes(), func(n *waystationv1.Node) bool { return n != x && !n.GetDrainRequested() }) {
		return fmt.Errorf("%s: no other node could take the data of %s: start a new node, or undo another node's drain", cmd.Name(), command.Printable(x.GetName()))
	}
	warnings := []string{x.GetZoneWarning(), voterLossWarning(resp, x)}
	if held := partitionsOn(resp, x); cmd.Name() == "remove" && held > 0 {
		warnings = append(warnings, fmt.Sprintf("%d partitions would lack a copy until it is rebuilt: `drain %s` first if it runs", held, x.GetName()))
	}
	warnings = slices.DeleteFunc(warnings, func(text string) bool { return text == "" })
	text := fmt.Sprintf("dry run, nothing was changed: the cluster gives up nothing without %s\n", command.Printable(x.GetName()))
	if len(warnings) > 0 {
		text = "dry run, nothing was changed\n"
	}
	for _, w := range warnings {
		text += "WARNING: " + command.Printable(w) + "\n"
	}
	return cmd.Printf(map[string]any{"node": x.GetName(), "dry_run": true, "warnings": warnings}, "%s", text)
}

const clusterPollInterval = 250 * time.Millisecond

// drainWatcher prints the progress of a drain.
type drainWatcher struct {
	cmd  *command.Invocation
	node waystationv1.WaystationClient
	name string // the node's name or id
	wait time.Duration
	last drainProgress // the progress that was printed last, without its note and warning

	warning string // the warning from the node's response to the drain request
}

// drainProgress is one line of the command's JSON output.
type drainProgress struct {
	Node       string `json:"node"`
	Leaders    int    `json:"leaders"`
	Holds      int    `json:"holds"`
	Partitions int    `json:"partitions"`
	// Note warns that the partitions will have fewer voters.
	Note string `json:"note,omitempty"`
	// Warning is set if the cluster will no longer survive the loss of a zone.
	Warning string `json:"warning,omitempty"`
	Done    bool   `json:"done"`
}

// follow prints each change of the node's partitions, until it has none.
func (d *drainWatcher) follow(ctx context.Context) error {
	unfinished, err := followCluster(ctx, d.cmd, d.node, d.wait, func(r *waystationv1.DescribeClusterResponse) (bool, error) {
		x := findNode(r, d.name)
		if x == nil {
			return false, fmt.Errorf("%s is no longer a node of the cluster", d.name)
		}
		return d.report(r, x), nil
	})
	if unfinished != nil {
		return d.timeoutError(unfinished, findNode(unfinished, d.name))
	}
	return err
}

// followCluster polls the cluster's state until the callback returns true or fails. If the time limit expires first,
// followCluster returns the last state. If the limit is 0, it polls once, and returns nil.
func followCluster(ctx context.Context, cmd *command.Invocation, node waystationv1.WaystationClient, wait time.Duration,
	done func(*waystationv1.DescribeClusterResponse) (bool, error),
) (unfinished *waystationv1.DescribeClusterResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		resp, err := node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
		if err != nil && ctx.Err() != nil { // the time limit has expired, so fetch the state once more without that limit
			resp, err = cmd.Node.DescribeCluster(context.WithoutCancel(ctx), &waystationv1.DescribeClusterRequest{})
		}
		if err == nil {
			if over, err := done(resp); over || err != nil {
				return nil, err
			}
		}
		switch {
		case wait == 0:
			return nil, err
		case cadence.Sleep(ctx, clusterPollInterval):
		case err != nil:
			return nil, err
		default:
			return resp, nil
		}
	}
}

// report prints the progress if it has changed, and reports whether the drain is complete. It
// relies on the partitions' leaders, because a node that is down does not report on itself.
func (d *drainWatcher) report(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) bool {
	holds := partitionsOn(r, x)
	if holds == 0 && countLeaderless(r) > 0 {
		return false // a partition without a known leader may still be on the node
	}
	now := drainProgress{Node: x.GetName(), Leaders: int(x.GetLeaders()), Holds: holds, Partitions: len(partitionsOf(r)), Done: holds == 0}
	if now != d.last {
		first := d.last == drainProgress{}
		if d.last = now; first {
			now.Note, now.Warning = voterLossWarning(r, x), d.warning
		}
		d.print(now)
	}
	return now.Done
}

func (d *drainWatcher) print(p drainProgress) {
	if d.cmd.JSON() {
		_ = command.PrintJSON(d.cmd.Out, p) // ignore write errors, because they do not affect the drain
		return
	}
	if p.Note != "" {
		fmt.Fprintln(d.cmd.Out, p.Note)
	}
	if p.Done {
		fmt.Fprintf(d.cmd.Out, "%s holds no partition any more: stop it and `remove %[1]s`, or `drain %[1]s --undo`\n", p.Node)
	} else {
		fmt.Fprintf(d.cmd.Out, "%s: leads %d, holds %d of %d partitions\n", p.Node, p.Leaders, p.Holds, p.Partitions)
	}
}

// timeoutError says how many partitions remain on the node, and why.
func (d *drainWatcher) timeoutError(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) error {
	why := ""
	if moves := movesOf(r); len(moves) > 0 {
		why = " (" + command.Printable(moves[0]) + ")"
	}
	return fmt.Errorf("%s still holds %d of %d partitions after %v%s: the drain continues; see `nodes`, or `drain %s --undo`",
		x.GetName(), partitionsOn(r, x), len(partitionsOf(r)), d.wait, why, x.GetName())
}

func findNode(r *waystationv1.DescribeClusterResponse, name string) *waystationv1.Node {
	for _, x := range r.GetNodes() {
		if x.GetName() == name || x.GetId() == name {
			return x
		}
	}
	return nil
}

// partitionsOn counts the partitions that have a replica on a node, or still list it as a voter or
// learner.
func partitionsOn(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) int {
	n := 0
	for _, p := range partitionsOf(r) {
		if slices.Contains(p.GetVoters(), x.GetId()) || slices.Contains(p.GetLearners(), x.GetId()) {
			n++
		}
	}
	return max(n, int(x.GetReplicas()))
}

// voterLossWarning returns a warning if draining x leaves the partitions with fewer voters, whose
// number is always 1, 3 or 5. Otherwise it returns "".
func voterLossWarning(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) string {
	stay, voters := 0, 0
	for _, n := range r.GetNodes() {
		if n.GetState() != "draining" && n.GetId() != x.GetId() {
			stay++
		}
	}
	for _, p := range r.GetPartitions() {
		voters = max(voters, len(p.GetVoters()))
	}
	left := stay - 1 + stay%2
	if left < 1 || left >= voters {
		return ""
	}
	nodes, copies := fmt.Sprintf("%d nodes stay", stay), command.CountOf(uint64(left), "voter")
	if stay == 1 {
		nodes = "1 node stays"
	}
	return fmt.Sprintf("%s, and voters are 1, 3 or 5: each partition goes from %d to %s, so that packets are durable on %d of them. "+
		"Another node that joins, or `drain %s --undo`, brings the others back.", nodes, voters, copies, left, x.GetName())
}
