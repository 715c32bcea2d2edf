// Package zones judges whether a cluster survives the loss of a zone. DescribeCluster, the findings and the metrics
// all take their verdict from a [Survey], which is a pure function of meta and the nodes' reports.
//
// A raft group survives the loss of a zone if its voters in the other zones are a majority and reach each other. Voters that are
// down or behind do not count. Voters on nodes without a zone do not count either, because their location is unknown.
//
// survey.go counts the voters, verdict.go explains the result, and leaving.go predicts the effect of a node's drain or removal.
package zones

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Survey is the state of a cluster's zones at one moment.
type Survey struct {
	member.CopyCounter
	replication int
	members     []meta.Node // sorted by name
	groups      []raftGroup // meta, followed by the partitions
	links       links
}

type raftGroup struct {
	leader *voter // nil if the raft group has no leader
	voters []voter
	// quorums are the voter sets in which the group needs a majority. There are several sets during a change of voters. The
	// list is empty if the group has no leader.
	quorums [][]voter
	links   links
}

type voter struct {
	node    identity.NodeID
	zone    string
	current bool
}

// Names returns the sorted names of the nodes' zones. It skips nodes without a zone.
func Names(nodes []meta.Node) (names []string) {
	for _, n := range nodes {
		if n.Zone != "" {
			names = append(names, n.Zone)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// NewSurvey evaluates the reports of the nodes that have answered. replication is the value of --replication.
func NewSurvey(v *meta.View, reports map[identity.NodeID]*peerv1.ReportResponse, replication int) *Survey {
	s := &Survey{CopyCounter: member.CopyCounter{View: v, Reports: reports}, replication: replication, members: v.Members()}
	slices.SortFunc(s.members, func(a, b meta.Node) int { return cmp.Compare(a.Name, b.Name) })
	s.links = s.surveyLinks()
	for _, g := range v.Cluster.LiveGroups() {
		s.groups = append(s.groups, s.surveyGroup(g))
	}
	return s
}

func (s *Survey) surveyGroup(g storage.RaftGroupID) (out raftGroup) {
	leads := member.LeaderReport(s.Reports, g)
	current := s.CurrentVoters(g, leads)
	votersOf := func(replicas ...uint64) (list []voter) {
		for _, r := range replicas {
			id, _ := s.View.NodeOf(g, storage.ReplicaID(r))
			n, _ := s.View.Node(id)
			isCurrent := slices.ContainsFunc(current, func(x *peerv1.GroupReport) bool { return x.GetReplica() == r })
			list = append(list, voter{id, n.Zone, isCurrent && n.State != meta.NodeRemoved})
		}
		return list
	}
	if leads == nil {
		for _, r := range s.View.DesiredReplicas(g) {
			if r.Role == meta.Voter {
				out.voters = append(out.voters, votersOf(uint64(r.ID))...)
			}
		}
		return out
	}
	out.leader, out.voters, out.links = &votersOf(leads.GetReplica())[0], votersOf(leads.GetVoters()...), s.links
	for _, set := range member.VoterSets(append(current, leads)) {
		out.quorums = append(out.quorums, votersOf(set...))
	}
	return out
}

// survives reports whether the group works now, and would keep a majority after losing both the given zone and the given node.
func (g *raftGroup) survives(zone string, gone identity.NodeID) bool {
	remains := func(v voter) bool { return v.current && v.zone != zone && v.zone != "" && v.node != gone }
	for _, quorum := range g.quorums {
		couldLead := func(leader voter) bool {
			votes := 0
			for _, v := range quorum {
				if remains(v) && g.links.reach(leader.node, v.node, zone) {
					votes++
				}
			}
			return remains(leader) && votes > len(quorum)/2
		}
		if !slices.ContainsFunc(quorum, couldLead) {
			return false
		}
	}
	return len(g.quorums) > 0
}

// noNode is passed in place of a node's id to mean "no node is removed".
var noNode identity.NodeID

// fatalZones returns the zones whose loss would stop one of the groups, if the given node were also lost.
func (s *Survey) fatalZones(groups []raftGroup, gone identity.NodeID) []string {
	return slices.DeleteFunc(Names(s.members), func(zone string) bool {
		return !slices.ContainsFunc(groups, func(g raftGroup) bool { return !g.survives(zone, gone) })
	})
}

// Zones describes each zone, sorted by name. The nodes without a zone come first, under the empty name.
func (s *Survey) Zones() (list []*waystationv1.Zone) {
	byName, settings := map[string]*waystationv1.Zone{}, s.View.Zones()
	for _, n := range s.members {
		if byName[n.Zone] == nil {
			byName[n.Zone] = &waystationv1.Zone{Name: n.Zone, Drained: slices.Contains(settings.Drained, n.Zone)}
			list = append(list, byName[n.Zone])
		}
		byName[n.Zone].Nodes = append(byName[n.Zone].Nodes, n.Name)
	}
	slices.SortFunc(list, func(a, b *waystationv1.Zone) int { return cmp.Compare(a.GetName(), b.GetName()) })
	for _, g := range s.groups[1:] {
		for _, v := range g.voters {
			if z := byName[v.zone]; z != nil {
				z.Voters++
			}
		}
		if g.leader != nil && byName[g.leader.zone] != nil {
			byName[g.leader.zone].Leaders++
		}
	}
	for _, z := range list {
		z.RoundTrips = s.roundTripsFrom(z.GetName())
		z.LossSurvived, z.LossEffect = s.lossOf(z)
	}
	return list
}

// roundTripsFrom returns the median round trip from the given zone's nodes to the running nodes of each zone.
func (s *Survey) roundTripsFrom(zone string) (list []*waystationv1.RoundTrip) {
	micros := map[string][]uint32{}
	for _, from := range s.members {
		if from.Zone != zone {
			continue
		}
		for _, r := range s.Reports[from.ID].GetRoundTrips() {
			var id identity.NodeID
			copy(id[:], r.GetNode())
			if to, ok := s.View.Node(id); ok && s.Reports[id] != nil {
				micros[to.Zone] = append(micros[to.Zone], r.GetMicros())
			}
		}
	}
	for to, all := range micros {
		slices.Sort(all)
		list = append(list, &waystationv1.RoundTrip{Zone: to, Ms: float64(all[len(all)/2]) / 1000})
	}
	slices.SortFunc(list, func(a, b *waystationv1.RoundTrip) int { return cmp.Compare(a.GetZone(), b.GetZone()) })
	return list
}
