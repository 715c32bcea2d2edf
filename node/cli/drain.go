package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// runDrain asks for a drain and follows it until the node holds nothing.
func runDrain(ctx context.Context, s Streams, args []string) error {
	fs, output := newFlagSet("drain")
	addrFlag(fs)
	undo := fs.Bool("undo", false, "cancel the drain, so that the node gets replicas again")
	wait := fs.Duration("wait", 10*time.Minute, "follow the drain for up to `DURATION`; 0: do not wait")
	n, name, err := parseAndConnect(ctx, s, fs, args, "drain NODE [flags]", "one node, by the name or id that `nodes` shows")
	if err != nil {
		return err
	}
	p := newFailoverConn(ctx, n, s.Err, "drain")
	defer p.close()
	if _, err := call(ctx, n, n.DrainNode, &waystationv1.DrainNodeRequest{Node: name, Undo: *undo}); err != nil {
		return asFailure(err)
	}
	d := drainWatcher{node: p, name: name, out: s.Out, json: *output == "json", wait: *wait}
	if *undo {
		return d.printUndone()
	}
	return d.follow(ctx)
}

const clusterPollInterval = 250 * time.Millisecond

// drainWatcher is one that is followed.
type drainWatcher struct {
	node     *failoverConn
	name     string // or id
	out      io.Writer
	json     bool
	wait     time.Duration
	lastLine string
	warned   bool // what it means for the others
}

// drainProgress is a line of the command's output as JSON.
type drainProgress struct {
	Node       string `json:"node"`
	Leaders    int    `json:"leaders"`
	Holds      int    `json:"holds"`
	Partitions int    `json:"partitions"`
	// Note is what the drain means for the others.
	Note string `json:"note,omitempty"`
	Done bool   `json:"done"`
}

func (d *drainWatcher) printUndone() error {
	if d.json {
		return printJSON(d.out, map[string]any{"node": d.name, "undone": true})
	}
	_, err := fmt.Fprintf(d.out, "%s takes part again: `nodes` shows what moves back to it\n", d.name)
	return err
}

// follow prints what is left of a node whenever that changes, until nothing is.
func (d *drainWatcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.wait)
	defer cancel()
	tick := time.NewTicker(clusterPollInterval)
	defer tick.Stop()
	for {
		resp, err := d.describe(ctx)
		x := findNode(resp, d.name)
		switch {
		case err == nil && x == nil:
			return fmt.Errorf("%s is no longer a node of the cluster", d.name)
		case err == nil && d.report(resp, x):
			return nil
		case d.wait == 0:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if err != nil {
				return err
			}
			return d.timeoutError(resp, x)
		}
	}
}

// describe asks for the cluster's state, once even if the time to follow the drain is over.
func (d *drainWatcher) describe(ctx context.Context) (*waystationv1.DescribeClusterResponse, error) {
	resp, err := callWithFailover(ctx, d.node, waystationv1.WaystationClient.DescribeCluster, &waystationv1.DescribeClusterRequest{}, callTimeout)
	if err != nil && ctx.Err() != nil {
		return call(context.WithoutCancel(ctx), d.node.node, d.node.node.DescribeCluster, &waystationv1.DescribeClusterRequest{})
	}
	return resp, err
}

// report prints the news, and says whether the node holds nothing any more. What a
// node that is down would report of itself is not there: the others' word counts.
func (d *drainWatcher) report(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) bool {
	holds := partitionsOn(r, x)
	if holds == 0 && !allHaveLeaders(r) {
		return false // a partition whose leader nobody has heard of may be held still
	}
	note := ""
	if !d.warned {
		d.warned = true
		note = voterLossWarning(r, x)
	}
	if d.json {
		return d.reportJSON(drainProgress{
			Node: x.GetName(), Leaders: int(x.GetLeaders()), Holds: holds, Partitions: len(r.GetPartitions()), Note: note, Done: holds == 0,
		})
	}
	if note != "" {
		fmt.Fprintln(d.out, note)
	}
	if holds == 0 {
		fmt.Fprintf(d.out, "%s holds no partition any more: stop it and `remove %s`, or `drain %s --undo`\n", x.GetName(), x.GetName(), x.GetName())
		return true
	}
	now := fmt.Sprintf("%s: leads %d, holds %d of %d partitions", x.GetName(), x.GetLeaders(), holds, len(r.GetPartitions()))
	if now != d.lastLine {
		d.lastLine = now
		fmt.Fprintln(d.out, now)
	}
	return false
}

func (d *drainWatcher) reportJSON(now drainProgress) bool {
	// What cannot be written shows at the end of the command's output.
	line := now
	line.Note = ""
	if said := fmt.Sprint(line); said != d.lastLine {
		d.lastLine = said
		_ = printJSON(d.out, now)
	}
	return now.Done
}

// timeoutError says what is left, and why.
func (d *drainWatcher) timeoutError(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) error {
	why := ""
	if moves := movesOf(r); len(moves) > 0 {
		why = " (" + printable(moves[0]) + ")"
	}
	return fmt.Errorf("%s still holds %d of %d partitions after %v%s: the drain continues; see `nodes`, or `drain %s --undo`",
		x.GetName(), partitionsOn(r, x), len(r.GetPartitions()), d.wait, why, x.GetName())
}

func findNode(r *waystationv1.DescribeClusterResponse, name string) *waystationv1.Node {
	for _, x := range r.GetNodes() {
		if x.GetName() == name || x.GetId() == name {
			return x
		}
	}
	return nil
}

// partitionsOn counts the partitions of which a node has a replica, or is still
// counted on.
func partitionsOn(r *waystationv1.DescribeClusterResponse, x *waystationv1.Node) int {
	n := 0
	for _, p := range r.GetPartitions() {
		if slices.Contains(p.GetVoters(), x.GetId()) || slices.Contains(p.GetLearners(), x.GetId()) {
			n++
		}
	}
	return max(n, int(x.GetReplicas()))
}

// allHaveLeaders says whether each partition has a leader to say who holds it.
func allHaveLeaders(r *waystationv1.DescribeClusterResponse) bool {
	return !slices.ContainsFunc(r.GetPartitions(), func(p *waystationv1.Partition) bool { return p.GetLeader() == "" })
}

// voterLossWarning says what a drain leaves, where that is fewer copies than before:
// voters are 1, 3 or 5.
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
	nodes, copies := fmt.Sprintf("%d nodes stay", stay), fmt.Sprintf("%d voters", left)
	if stay == 1 {
		nodes = "1 node stays"
	}
	if left == 1 {
		copies = "1 voter"
	}
	return fmt.Sprintf("%s, and voters are 1, 3 or 5: each partition goes from %d to %s, so that packets are durable on %d of them. "+
		"Another node that joins, or `drain %s --undo`, brings the others back.", nodes, voters, copies, left, x.GetName())
}
