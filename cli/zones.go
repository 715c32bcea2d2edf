package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func zonesCommands() []command.Command {
	return []command.Command{
		{Name: "show", Summary: "show each zone's nodes, voters, leaders and round trips, and what its loss would do", Run: runZonesShow},
		{Name: "prefer", Args: "(ZONE… | --none)", Summary: "keep the leaders in the first of these zones that can lead", Run: runZonesPrefer},
		{Name: "drain", Args: "ZONE", Summary: "move all leaders out of a zone, before maintenance; it keeps its replicas", Run: runZonesDrain},
	}
}

// describeWholeCluster describes the cluster. It fails if the key is limited to a namespace, because such a key sees no versions,
// zones or doublings. The last argument names what the command needs.
func describeWholeCluster(ctx context.Context, cmd *command.Invocation, needed string) (*waystationv1.DescribeClusterResponse, error) {
	resp, err := cmd.Node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if nodes := resp.GetNodes(); len(nodes) > 0 && nodes[0].GetVersion() == "" {
		return nil, fmt.Errorf("%s: a namespace's key does not see %s: use a key of the whole cluster", cmd.Name(), needed)
	}
	return resp, err
}

func runZonesShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOnlyFlags("[flags]", ": want one of: show, prefer, drain"); err != nil {
		return err
	}
	resp, err := describeWholeCluster(ctx, cmd, "zones")
	if err != nil {
		return err
	}
	return cmd.PrintTable(resp, func(w io.Writer) { printZones(w, resp) })
}

func printZones(w io.Writer, r *waystationv1.DescribeClusterResponse) {
	if len(r.GetZones()) == 0 {
		fmt.Fprintln(w, "No node has a zone. Start each node with --zone and the name of its data centre or rack.")
		fmt.Fprintln(w, "With nodes in three zones, the cluster survives the loss of one.")
		if len(r.GetPreferredZones()) > 0 {
			fmt.Fprintf(w, "\npreferred\t%s\n", preferenceText(r))
		}
		return
	}
	fmt.Fprintf(w, "cluster\t%s\npreferred\t%s\n", command.Printable(r.GetZoneSurvival().GetReason()), preferenceText(r))
	fmt.Fprintf(w, "\nZONE\tNODES\tVOTERS\tLEADERS\tROUND TRIPS\tIF IT IS LOST\n")
	for _, z := range r.GetZones() {
		name := command.OrDash(z.GetName())
		if z.GetDrained() {
			name += " (drained)"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", name, zoneNodesText(r, z), z.GetVoters(), z.GetLeaders(), roundTripsText(z), command.Printable(z.GetLossEffect()))
	}
}

func preferenceText(r *waystationv1.DescribeClusterResponse) string {
	var names []string
	for _, name := range r.GetPreferredZones() {
		if findZone(r, name) == nil {
			name += " (no node)"
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return "none: `zones prefer` keeps the leaders near the senders"
	}
	return command.Printable(strings.Join(names, ", then "))
}

// maxZoneNodes is the maximum number of node names that are shown for one zone.
const maxZoneNodes = 4

func zoneNodesText(r *waystationv1.DescribeClusterResponse, z *waystationv1.Zone) string {
	text, down := command.Printable(strings.Join(z.GetNodes(), ", ")), 0
	if len(z.GetNodes()) > maxZoneNodes {
		text = fmt.Sprintf("%d nodes", len(z.GetNodes()))
	}
	for _, n := range r.GetNodes() {
		if n.GetZone() == z.GetName() && n.GetState() == "down" {
			down++
		}
	}
	if down > 0 {
		text += fmt.Sprintf(" (%d down)", down)
	}
	return text
}

func roundTripsText(z *waystationv1.Zone) string {
	var parts []string
	for _, r := range z.GetRoundTrips() {
		parts = append(parts, fmt.Sprintf("%s %.1f ms", command.OrDash(r.GetZone()), r.GetMs()))
	}
	return command.OrDash(strings.Join(parts, ", "))
}

func findZone(r *waystationv1.DescribeClusterResponse, name string) *waystationv1.Zone {
	for _, z := range r.GetZones() {
		if z.GetName() == name {
			return z
		}
	}
	return nil
}

func runZonesPrefer(ctx context.Context, cmd *command.Invocation) error {
	none := cmd.Bool("none", false, "remove the preference, so that the leaders may stand in any zone")
	if err := cmd.ParseFlags("(ZONE… | --none) [flags]"); err != nil {
		return err
	}
	if *none == (cmd.NArg() > 0) {
		return command.Usagef("zones prefer: want either the zones in order, as in `zones prefer a b`, or --none")
	}
	resp, err := cmd.Node.PreferZones(ctx, &waystationv1.PreferZonesRequest{Zones: cmd.Args()})
	if err != nil {
		return err
	}
	answer := map[string]any{"preferred_zones": append([]string{}, cmd.Args()...)}
	if resp.GetWarning() != "" {
		answer["warning"] = resp.GetWarning()
	}
	cmd.Warn(resp.GetWarning())
	if *none {
		return cmd.Printf(answer, "no zone is preferred any more\n")
	}
	return cmd.Printf(answer, "the leaders prefer zone %s: `zones` shows where they are\n", command.Printable(strings.Join(cmd.Args(), ", then ")))
}

// runZonesDrain starts a zone's drain and follows it until the zone leads no partition.
func runZonesDrain(ctx context.Context, cmd *command.Invocation) error {
	undo := cmd.Bool("undo", false, "cancel the drain, so that the zone may lead again")
	wait := cmd.Duration("wait", 10*time.Minute, "follow the drain for up to `DURATION`; 0: do not wait")
	if err := cmd.ParseOperands("ZONE [flags]", 1, "want one zone, by the name that `zones` shows"); err != nil {
		return err
	}
	d := zoneDrainWatcher{cmd: cmd, zone: cmd.Arg(0)}
	node := cmd.WithFailover(ctx, time.Minute)
	if _, err := cmd.Node.DrainZone(ctx, &waystationv1.DrainZoneRequest{Zone: d.zone, Undo: *undo}); err != nil {
		return command.AsFailure(err)
	}
	if *undo {
		return cmd.Printf(map[string]any{"zone": d.zone, "undone": true}, "zone %s may lead again: `zones` shows where the leaders are\n", command.Printable(d.zone))
	}
	switch unfinished, err := followCluster(ctx, d.cmd, node, *wait, d.report); {
	case unfinished != nil:
		return fmt.Errorf("zone %s still leads %d of %d partitions after %v, and %d have no leader: a leader moves only to a current voter in another zone. "+
			"The drain continues; see `zones`, or %s", command.Printable(d.zone), d.last.Leaders, d.last.Partitions, *wait, countLeaderless(unfinished), d.undoCommand())
	case err != nil || !d.last.Done:
		return err
	}
	return d.finish(ctx, node, min(*wait, zoneSettleWait))
}

// zoneSettleWait is how long to wait for the voters to catch up with their new leaders after a zone's drain.
const zoneSettleWait = 5 * time.Second

// zoneDrainWatcher prints the progress of a zone's drain.
type zoneDrainWatcher struct {
	cmd  *command.Invocation
	zone string
	last zoneDrainProgress
}

// zoneDrainProgress is one line of the command's JSON output.
type zoneDrainProgress struct {
	Zone       string `json:"zone"`
	Leaders    int    `json:"leaders"`
	Partitions int    `json:"partitions"`
	// Warning is set if the cluster would not currently survive the loss of the zone.
	Warning string `json:"warning,omitempty"`
	Done    bool   `json:"done"`
}

// report returns true if the drain is complete. Otherwise it prints the progress if the progress has changed.
func (d *zoneDrainWatcher) report(r *waystationv1.DescribeClusterResponse) (done bool, err error) {
	before := d.last
	d.last = zoneDrainProgress{Zone: d.zone, Leaders: int(findZone(r, d.zone).GetLeaders()), Partitions: len(partitionsOf(r))}
	d.last.Done = d.last.Leaders == 0 && countLeaderless(r) == 0 // a node in the zone could still win a pending election
	if d.last.Done || d.last == before {
		return d.last.Done, nil
	}
	return false, d.cmd.Printf(d.last, "zone %s: leads %d of %d partitions\n", command.Printable(d.zone), d.last.Leaders, d.last.Partitions)
}

// finish prints the last line, which says whether the cluster would survive the loss of the zone.
func (d *zoneDrainWatcher) finish(ctx context.Context, node waystationv1.WaystationClient, wait time.Duration) error {
	var z *waystationv1.Zone
	if _, err := followCluster(ctx, d.cmd, node, wait, func(r *waystationv1.DescribeClusterResponse) (bool, error) {
		z = findZone(r, d.zone)
		return z.GetLossSurvived() && r.GetMoving() == "", nil // also wait until the meta group's leader has moved out of the zone
	}); err != nil {
		return err
	}
	next := "its nodes may be stopped"
	if !z.GetLossSurvived() {
		next, d.last.Warning = "do not stop its nodes yet", fmt.Sprintf("the loss of zone %s now %s: see `zones`", d.zone, cmp.Or(z.GetLossEffect(), "has an unknown effect"))
	}
	d.cmd.Warn(d.last.Warning)
	return d.cmd.Printf(d.last, "zone %s leads no partition any more: %s; %s lets it lead again\n", command.Printable(d.zone), next, d.undoCommand())
}

func (d *zoneDrainWatcher) undoCommand() string {
	return "`zones drain " + command.Printable(command.ShellWord(d.zone)) + " --undo`"
}
