package zones_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/admin/zones"
	"github.com/waystation/waystation/storage"
)

// cluster has meta and one partition. A node's zone is the first letter of its name, but a node whose name starts with x has no zone.
type cluster struct {
	view        meta.View
	reports     map[identity.NodeID]*peerv1.ReportResponse
	replication int
}

func idOf(name string) identity.NodeID { return identity.NodeID{name[0], name[1]} }

func replicaOf(name string) uint64 { return uint64(name[0])<<8 | uint64(name[1]) }

func replicasOf(names string) (list []uint64) {
	for name := range strings.FieldsSeq(names) {
		list = append(list, replicaOf(name))
	}
	return list
}

// newCluster takes three lists of names: all nodes, meta's voters and the partition's voters. The first voter leads.
func newCluster(nodes, ofMeta, ofPartition string) *cluster {
	c := &cluster{reports: map[identity.NodeID]*peerv1.ReportResponse{}, replication: max(3, len(replicasOf(ofPartition)))}
	c.view.Cluster = meta.Cluster{ID: meta.ClusterID{1}, Partitions: 1}
	for name := range strings.FieldsSeq(nodes) {
		c.view.Nodes = append(c.view.Nodes, meta.Node{ID: idOf(name), Name: name, Zone: strings.Trim(name[:1], "x"), State: meta.NodeActive})
		c.reports[idOf(name)] = &peerv1.ReportResponse{State: "serving"}
	}
	for g, names := range []string{ofMeta, ofPartition} {
		voters := replicasOf(names)
		for _, name := range slices.Sorted(strings.FieldsSeq(names)) {
			c.view.Replicas = append(c.view.Replicas, meta.Replica{
				Group: storage.RaftGroupID(g), ID: storage.ReplicaID(replicaOf(name)), Node: idOf(name), Role: meta.Voter, State: meta.ReplicaWanted,
			})
			r := &peerv1.GroupReport{Group: uint32(g), Replica: replicaOf(name), Leader: voters[0], Commit: 9, Voters: voters}
			for _, v := range voters {
				r.Progress = append(r.Progress, &peerv1.ReplicaProgress{Replica: v, Match: 9, Active: true})
			}
			c.reports[idOf(name)].Groups = append(c.reports[idOf(name)].Groups, r)
		}
	}
	return c
}

func (c *cluster) survey() *zones.Survey { return zones.NewSurvey(&c.view, c.reports, c.replication) }

func (c *cluster) with(change func(*cluster)) *cluster { change(c); return c }

func (c *cluster) down(name string) *cluster { delete(c.reports, idOf(name)); return c }

func (c *cluster) draining(name string) *cluster {
	c.view.Nodes[slices.IndexFunc(c.view.Nodes, func(n meta.Node) bool { return n.Name == name })].State = meta.NodeDraining
	return c
}

// cut simulates a broken link: the first node reports round trips to all nodes except the second node.
func (c *cluster) cut(from, to string) *cluster {
	for _, n := range c.view.Nodes {
		if n.Name != from && n.Name != to {
			c.reports[idOf(from)].RoundTrips = append(c.reports[idOf(from)].RoundTrips, &peerv1.NodeRoundTrip{Node: n.ID[:]})
		}
	}
	return c
}

const abc, six, five = "a1 b1 c1", "a1 a2 b1 b2 c1 c2", "a1 a2 b1 b2 c1"

func TestVerdict(t *testing.T) {
	const survives, not = "survives the loss of any one zone", "would not survive the loss of zone "
	for _, x := range []struct {
		*cluster
		want string
	}{
		{newCluster(abc, abc, abc), survives},
		{newCluster(six, five, abc).down("c2"), survives},
		{newCluster(six, five, abc).down("a2"), not + "b: no answer from a2: start each node that is down, or replace it in the same zone"},
		{newCluster(abc, abc, abc).down("c1"), not + "a or b: no answer from c1"},
		{newCluster(abc, abc, abc).down("a1"), not + "a, b or c: there is no leader for 1 of 1 partitions and meta; no answer from a1"},
		{newCluster(five, abc, "a1 a2 b1").down("c1"), not + "a or b: no answer from c1"},
		{newCluster(abc, abc, abc).with(func(c *cluster) { c.reports[idOf("c1")].Groups[1].Commit-- }), not + "a or b: voters on c1 are behind"},
		{newCluster(abc, abc, abc).with(func(c *cluster) { c.reports[idOf("b1")].State = "draining" }), not + "a or c: voters on b1 are behind or restarting"},
		{newCluster(abc, abc, abc).cut("c1", "a1"), not + "b: a direct link is missing between a1 and c1: repair the network"},
		{newCluster(five, abc, abc).cut("c1", "a1"), survives}, // c1 still reaches a1 through a2
		{newCluster("a1 a2 a3", "a1 a2 a3", "a1 a2 a3"), not + "a: it takes three zones: add nodes in two more"},
		{newCluster("a1 a2 b1 b2", "a1 a2 b1", "b1 b2 a1"), not + "a or b: two zones are never enough, because one of them holds the majority: add a node in a third zone"},
		{newCluster(abc, "a1", "a1").draining("c1"), not + "a: two zones are never enough, because one of them holds the majority: add a node in a third zone, or undo the drain of c1"},
		{newCluster(abc+" x1", abc, "a1 b1 x1"), not + "a or b: a node without a zone may be lost with any zone: restart x1 with --zone"},
		{newCluster(abc, abc, "b1").with(func(c *cluster) { c.replication = 1 }), not + "b: with --replication 1 a partition has one voter"},
		{newCluster("a1 a2 a3 b1 c1", abc, "a1 a2 a3 b1 c1"), not + "a: one zone holds most of the voters: add a node in zone b"},
		{newCluster(six, "a1 a2 b1", abc), not + "a: the voters are not spread over the zones yet"},
		{newCluster(abc, abc, abc).with(func(c *cluster) { // the partition is growing from one voter
			r := c.reports[idOf("a1")].Groups[1]
			r.Incoming, r.Outgoing = r.Voters, replicasOf("a1")
		}), not + "a: the voters are not spread"},
	} {
		got := x.survey().Verdict()
		if got.GetSurvives() != (x.want == survives) || !strings.HasPrefix(got.GetReason(), x.want) {
			t.Errorf("got  %v\nwant %s", got, x.want)
		}
	}
}

func TestZonesAreDescribed(t *testing.T) {
	c := newCluster(six, five, abc).down("b2")
	for from, to := range map[string]map[string]uint32{"a1": {"a2": 300, "b1": 20_000, "b2": 1, "c1": 80_000, "c2": 99_000}, "a2": {"a1": 300, "b1": 20_000, "c1": 81_000}} {
		for name, micros := range to {
			id := idOf(name)
			c.reports[idOf(from)].RoundTrips = append(c.reports[idOf(from)].RoundTrips, &peerv1.NodeRoundTrip{Node: id[:], Micros: micros})
		}
	}
	list := c.survey().Zones()
	for i, want := range []string{"a [a1 a2] 1 1 false stops meta", "b [b1 b2] 1 0 true all partitions go on", "c [c1 c2] 1 0 true all partitions go on"} {
		z := list[i]
		testkit.Prints(t, "zone", want, z.GetName(), z.GetNodes(), z.GetVoters(), z.GetLeaders(), z.GetLossSurvived(), z.GetLossEffect())
	}
	trips := map[string]float64{}
	for _, r := range list[0].GetRoundTrips() {
		trips[r.GetZone()] = r.GetMs()
	}
	testkit.Equal(t, "round trips", trips, map[string]float64{"a": 0.3, "b": 20, "c": 81})
}

func TestWhichNodesTheClusterNeeds(t *testing.T) {
	for name, x := range map[string]struct {
		*cluster
		want []string
	}{
		"one in each zone":        {newCluster(abc, abc, abc), []string{"a1", "b1", "c1"}},
		"even if it is down":      {newCluster(five, five, abc).down("c1"), []string{"c1"}},
		"its drain can be undone": {newCluster(five, "a1 a2 b1", "a1 a2 b1").draining("c1"), []string{"c1"}},
		"two in each zone":        {newCluster(six, five, abc), nil},
		"the other one is down":   {newCluster(six, five, abc).down("c2"), []string{"c1"}},
		"the other one drains":    {newCluster(six, five, abc).draining("c2"), []string{"c1"}},
		"nothing to give up":      {newCluster("a1 a2 b1", "a1 a2 b1", "a1 a2 b1"), nil},
	} {
		var got []string
		warnings := x.survey().LeavingWarnings()
		for _, n := range x.view.Nodes {
			if strings.HasPrefix(warnings[n.ID], "without "+n.Name+", the cluster would not survive the loss of zone") {
				got = append(got, n.Name)
			}
		}
		testkit.Equal(t, name, got, x.want)
	}
	s := newCluster(six, five, abc).survey()
	testkit.Equal(t, "a voter", s.RemovalWarning(idOf("c1")), "until the node's replicas are rebuilt, the cluster would not survive the loss of zone a or b: see `status`")
	testkit.Equal(t, "a node without votes", s.RemovalWarning(idOf("c2")), "")
}
