package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// runStatus shows the cluster. It fails if a partition has no leader, or fewer copies than
// --copies, or if --safe-to-update is not met.
func runStatus(ctx context.Context, cmd *command.Invocation) error {
	wait := cmd.Duration("wait", 0, "wait up to `DURATION` until every partition has a leader and --copies and --safe-to-update are met, as after the loss of a node; 0: do not wait")
	copies := cmd.Uint32("copies", 0, "exit with code 1 unless every partition has `N` durable copies")
	safe := cmd.Bool("safe-to-update", false, "exit with code 1 unless any one node may stop; a cluster of one or two nodes only has to be healthy")
	if err := cmd.ParseOnlyFlags("[flags]", ""); err != nil {
		return err
	}
	if *wait < 0 {
		return command.Usagef("status: --wait %v: want a time such as 10s", *wait)
	}
	want := func(r *waystationv1.DescribeClusterResponse) bool {
		return countLeaderless(r) == 0 && minDurableCopies(r) >= *copies && (!*safe || apijson.MayUpdate(r))
	}
	resp, err := describeUntil(ctx, cmd.Node, *wait, want)
	if err != nil {
		return err
	}
	others := cmd.OtherClusters(ctx, resp.GetClusterId())
	if cmd.JSON() {
		command.PrintWarnings(cmd.Streams, cmd.Name(), others)
	}
	err = cmd.PrintTable(resp, func(w io.Writer) {
		for _, text := range others {
			fmt.Fprintf(w, "warning\t%s: give the addresses of one cluster only\n", text)
		}
		printStatus(w, resp)
	})
	if err == nil && !cmd.JSON() {
		noteWorstFindings(ctx, cmd, resp)
	}
	if err == nil && !want(resp) {
		return command.ErrReported
	}
	return err
}

// describeUntil polls, possibly at different nodes, until want accepts the cluster's state or wait
// has passed. It returns the last result.
func describeUntil(ctx context.Context, n *command.Conn, wait time.Duration,
	want func(*waystationv1.DescribeClusterResponse) bool,
) (*waystationv1.DescribeClusterResponse, error) {
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		resp, err := n.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
		n.Close()
		if _, usage := errors.AsType[*command.UsageError](err); usage || err == nil && want(resp) {
			return resp, err
		}
		if !cadence.Sleep(waiting, clusterPollInterval) {
			return resp, err
		}
	}
}

// partitionsOf returns each partition once, also in the middle of a doubling.
func partitionsOf(r *waystationv1.DescribeClusterResponse) []*waystationv1.Partition {
	return partition.Distinct(r.GetPartitions())
}

func countLeaderless(r *waystationv1.DescribeClusterResponse) (n int) {
	for _, p := range partitionsOf(r) {
		if p.GetLeader() == "" {
			n++
		}
	}
	return n
}

// minDurableCopies returns the lowest number of durable copies of any partition.
func minDurableCopies(r *waystationv1.DescribeClusterResponse) uint32 {
	if len(r.GetPartitions()) == 0 {
		return 0
	}
	least := ^uint32(0)
	for _, p := range r.GetPartitions() {
		least = min(least, p.GetDurableCopies())
	}
	return least
}

// slowCommand is the duration of a single command from which status reports its partition as busy.
const slowCommand = 250 * time.Millisecond

func printStatus(w io.Writer, r *waystationv1.DescribeClusterResponse) {
	fmt.Fprintf(w, "cluster\t%s (%s)\n", r.GetName(), r.GetClusterId())
	fmt.Fprintf(w, "partitions\t%d, %d without a leader\n", len(partitionsOf(r)), countLeaderless(r))
	if len(r.GetPartitions()) > 0 {
		copies := fmt.Sprint(minDurableCopies(r))
		if copies == "0" && countLeaderless(r) > 0 { // only a partition's leader knows the number of copies
			copies = "unknown"
		}
		fmt.Fprintf(w, "durable copies\t%s\n", copies)
		fmt.Fprintf(w, "safe to update\t%s\n", safeToUpdateText(r))
	}
	printMissingMajority(w, r)
	if text := doublingText(r.GetDoubling()); text != "" {
		fmt.Fprintf(w, "doubling\t%s\n", text)
	}
	if text := command.Printable(r.GetZoneSurvival().GetReason()); text != "" {
		fmt.Fprintf(w, "zones\t%s\n", text)
	}
	if have, newest := r.GetFeatureLevel(), r.GetSupportedFeatureLevel(); have < newest {
		fmt.Fprintf(w, "feature level\t%d of %d: you can still go back to the previous version, if it has level %[1]d; `upgrade` turns on this version's corrections\n", have, newest)
	}
	if r.GetKeysRequired() {
		fmt.Fprintf(w, "keys\t%s\n", requiredText(true))
	}
	for _, n := range r.GetNodes() {
		printExposure(w, n)
	}
	if names := recentEvents(r.GetEvents(), time.Now()); names != "" {
		fmt.Fprintf(w, "last hour\t%s: see `nodes`\n", names)
	}
	for _, p := range partitionsOf(r) {
		if took := time.Duration(p.GetBusyMs()) * time.Millisecond; took >= slowCommand {
			fmt.Fprintf(w, "busy\tpartition %d: one command took %v within the last minute, and all its repositories waited\n", p.GetId(), took)
		}
	}
	fmt.Fprintf(w, "\nNODE\tSTATE\tGRPC\tHTTP\tVERSION\tLEADERS\tREPLICAS\n")
	for _, n := range r.GetNodes() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", n.GetName(), n.GetState(), n.GetAddresses().GetGrpc(),
			n.GetAddresses().GetHttp(), n.GetVersion(), n.GetLeaders(), lowerBound(n.GetReplicas(), n.GetState() == "down"))
	}
}

// printMissingMajority names the nodes for which partitions without a leader wait, and says what to do.
func printMissingMajority(w io.Writer, r *waystationv1.DescribeClusterResponse) {
	down := nodeNames(r, func(n *waystationv1.Node) bool { return n.GetState() == "down" })
	if down != "" && countLeaderless(r) > 0 {
		fmt.Fprintf(w, "waiting for\t%s: start the missing nodes with their data folders, or repair the network; no packet is then lost\n", down)
		fmt.Fprintf(w, "if they run\tread their logs: a node with a full disk waits for room\n")
		fmt.Fprintf(w, "if they are lost\t`recover` lets one node continue alone: see docs/operate/recovery.md\n")
	}
}

// nodeNames lists the names of the nodes that match, for a message.
func nodeNames(r *waystationv1.DescribeClusterResponse, match func(*waystationv1.Node) bool) string {
	var names []string
	for _, n := range r.GetNodes() {
		if match(n) {
			names = append(names, command.Printable(n.GetName()))
		}
	}
	return strings.Join(names, ", ")
}

// printExposure warns of what can be reached on a node without TLS or without a key.
func printExposure(w io.Writer, n *waystationv1.Node) {
	open := n.GetInsecure()
	if i := slices.Index(open, config.LocalPeerPort); i >= 0 {
		open = slices.Concat(open[:i], open[i+1:])
		fmt.Fprintf(w, "warning\tnode %s: %s: require node certificates with --peer-cert; see docs/security.md\n", n.GetName(), config.LocalPeerPort)
	}
	if len(open) > 0 {
		fmt.Fprintf(w, "warning\tnode %s runs with --insecure beyond loopback: %s; see docs/security.md\n", n.GetName(), command.Printable(strings.Join(open, ", ")))
	}
}
