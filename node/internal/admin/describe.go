package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/zones"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Describe implements api.Cluster: it asks every node.
func (a *Admin) Describe(ctx context.Context) *waystationv1.DescribeClusterResponse {
	view := a.Meta.View()
	var splitters splitAnswers
	var asking sync.WaitGroup
	asking.Go(func() { splitters = a.askSplitters(ctx, view) })
	reports := a.Member.ReportsWithEvents(ctx)
	asking.Wait()
	out := &waystationv1.DescribeClusterResponse{ClusterId: view.Cluster.ID.String(), Name: view.Cluster.Name}
	out.HashSeed = partition.Seed(view.Cluster.HashSeed, namespace.FromContext(ctx).ID)
	out.FeatureLevel, out.SupportedFeatureLevel = view.Cluster.FeatureLevel, supportedLevel(view)
	out.KeysRequired = a.Gate.Required()
	nodes := map[identity.NodeID]*waystationv1.Node{}
	clocks := a.Member.ClockOffsets()
	for _, n := range view.Members() {
		d := &waystationv1.Node{
			Id: n.ID.String(), Name: n.Name, State: a.stateOf(&n, reports[n.ID]), Version: n.Version, Zone: n.Zone, Insecure: reports[n.ID].GetInsecure(),
			Addresses: &waystationv1.Addresses{Grpc: n.Addresses.GRPC, Http: n.Addresses.HTTP, Gossip: n.Addresses.Gossip, Peer: n.Addresses.Peer},
			Disk:      describeDisk(reports[n.ID]), DrainRequested: n.State == meta.NodeDraining,
		}
		if offset, known := clocks[n.ID]; known && reports[n.ID] != nil {
			d.ClockOffsetMs = new(float64(offset.Round(time.Millisecond).Milliseconds()))
		}
		nodes[n.ID] = d
		out.Nodes = append(out.Nodes, d)
	}
	slices.SortFunc(out.Nodes, func(a, b *waystationv1.Node) int { return strings.Compare(a.GetName(), b.GetName()) })
	for _, o := range view.Operations {
		out.Operations = append(out.Operations, &waystationv1.Operation{At: timestamppb.New(time.UnixMilli(o.TimeMs)), Text: o.Text})
	}
	out.Events = mergeEvents(reports)
	out.Moving = describeRaftGroup(0, meta.MetaGroup, view, reports, nil).GetMoving()
	out.Partitions = describePartitions(a.Relay.Layout(), view, reports, nodes)
	out.Doubling = a.describeDoubling(view, splitters, reports)
	if out.PreferredZones = view.Zones().Preferred; len(zones.Names(view.Members())) > 0 {
		s := zones.NewSurvey(view, reports, a.Settings.Replication)
		out.Zones, out.ZoneSurvival = s.Zones(), s.Verdict()
		for id, warning := range s.LeavingWarnings() {
			nodes[id].ZoneWarning = warning
		}
	}
	return out
}

// stateOf returns a node's state. The node's own report counts, unless it is missing or meta has
// the node in another state than active.
func (a *Admin) stateOf(n *meta.Node, r *peerv1.ReportResponse) string {
	switch {
	case n.ID == a.Self && n.State == meta.NodeActive:
		if t := a.Problem(); t != "" {
			return t
		}
		return a.Health.State()
	case r == nil:
		return "down"
	case n.State != meta.NodeActive:
		return n.State.String()
	}
	if r.GetState() == gossip.Serving.String() {
		return "up"
	}
	return r.GetState()
}

func describeDisk(r *peerv1.ReportResponse) *waystationv1.NodeDisk {
	if r == nil || r.GetDiskFreeBytes() < 0 {
		return nil
	}
	return &waystationv1.NodeDisk{FreeBytes: uint64(r.GetDiskFreeBytes()), SizeBytes: r.GetDiskSizeBytes(), ReserveBytes: r.GetDiskReserveBytes()}
}

// describePartitions returns one element for each number, because clients index the list by a hash. A partition with two numbers is
// listed twice, but counts only once in the nodes' totals.
func describePartitions(l partition.Layout, view *meta.View, reports map[identity.NodeID]*peerv1.ReportResponse, nodes map[identity.NodeID]*waystationv1.Node) (list []*waystationv1.Partition) {
	for id := range l.Live() {
		d := describeRaftGroup(uint32(l.Number(id)), meta.RaftGroupOf(id), view, reports, nodes)
		for range l.Numbers() / l.Divisor(id) {
			list = append(list, d)
		}
	}
	return list
}

func describeRaftGroup(id uint32, g storage.RaftGroupID, view *meta.View, reports map[identity.NodeID]*peerv1.ReportResponse, nodes map[identity.NodeID]*waystationv1.Node) *waystationv1.Partition {
	d := &waystationv1.Partition{Id: id}
	leads := member.LeaderReport(reports, g)
	for n, r := range reports {
		x := member.GroupReport(r, g)
		if x == nil {
			continue
		}
		if node := nodes[n]; node != nil {
			node.Replicas++
		}
		if x == leads {
			d.Leader = n.String()
		}
		d.Applied, d.BusyMs = max(d.Applied, x.GetApplied()), max(d.BusyMs, x.GetBusyMs())
	}
	if leads == nil {
		return d
	}
	if n, ok := view.NodeOf(g, storage.ReplicaID(leads.GetLeader())); ok && nodes[n] != nil {
		nodes[n].Leaders++
	}
	for _, v := range leads.GetVoters() {
		d.Voters = append(d.Voters, replicaNodeID(view, g, v))
	}
	for _, v := range leads.GetLearners() {
		d.Learners = append(d.Learners, replicaNodeID(view, g, v))
	}
	d.DurableCopies, d.Moving = (&member.CopyCounter{View: view, Reports: reports}).DurableCopies(g, leads), leads.GetMoves()
	return d
}

// replicaNodeID returns the id of the node that holds a replica.
func replicaNodeID(view *meta.View, g storage.RaftGroupID, replica uint64) string {
	n, ok := view.NodeOf(g, storage.ReplicaID(replica))
	if !ok {
		return "?"
	}
	return n.String()
}

// sameIncidentWindow is how far apart in time two nodes may report the same event about a third
// node.
const sameIncidentWindow = 10 * time.Second

// mergeEvents returns the latest events of each kind that the nodes report, oldest first. An incident that several
// nodes noticed is listed once.
func mergeEvents(reports map[identity.NodeID]*peerv1.ReportResponse) (merged []*waystationv1.Event) {
	type reported struct {
		*waystationv1.Event
		by identity.NodeID
		at time.Time
	}
	var all []reported
	for id, r := range reports {
		for _, e := range r.GetEvents() {
			all = append(all, reported{e, id, e.GetAt().AsTime()})
		}
	}
	slices.SortStableFunc(all, func(a, b reported) int { return cmp.Or(a.at.Compare(b.at), slices.Compare(a.by[:], b.by[:])) })
	kept := map[string][]reported{}
	for _, e := range slices.Backward(all) {
		same := func(k reported) bool {
			return k.by != e.by && k.GetNode() == e.GetNode() && k.at.Sub(e.at) <= sameIncidentWindow
		}
		if list := kept[e.GetName()]; len(list) < event.MaxPerName && !slices.ContainsFunc(list, same) {
			kept[e.GetName()], merged = append(list, e), append(merged, e.Event)
		}
	}
	slices.Reverse(merged)
	return merged
}
