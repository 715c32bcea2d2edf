package zones

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// Three zones or voters are the fewest that still leave a majority after one of them is lost.
	enough = 3
	// maxNamed is the maximum number of zones or nodes that are listed in one message.
	maxNamed = 5
)

// Verdict says whether the cluster survives the loss of any one zone now. If not, it names the zones and the remedies.
func (s *Survey) Verdict() *waystationv1.ZoneSurvival {
	fatal := s.fatalZones(s.groups, noNode)
	if len(fatal) == 0 {
		return &waystationv1.ZoneSurvival{Survives: true, Reason: "survives the loss of any one zone"}
	}
	causes := slices.Concat(s.layoutFaults(), s.nodeFaults())
	if len(causes) == 0 {
		causes = []string{"the voters are not spread over the zones yet: wait until they have moved, see `nodes`"}
	}
	return &waystationv1.ZoneSurvival{Reason: wouldNotSurvive(fatal) + ": " + strings.Join(causes, "; ")}
}

func wouldNotSurvive(zones []string) string {
	return "would not survive the loss of zone " + listed(zones, "or")
}

// layoutFaults returns the reasons why the cluster would not survive a zone's loss even if all nodes were running and up to date.
func (s *Survey) layoutFaults() (faults []string) {
	if names := s.nodesWhere(func(n *meta.Node) bool { return n.Zone == "" && n.State != meta.NodeDraining }); names != "" {
		faults = append(faults, "a node without a zone may be lost with any zone: restart "+names+" with --zone")
	}
	staying := s.View.NodesIn(meta.NodeJoining, meta.NodeActive)
	zones, undo := Names(staying), ""
	if names := s.nodesWhere(func(n *meta.Node) bool { return n.Zone != "" && !slices.Contains(zones, n.Zone) }); names != "" {
		undo = ", or undo the drain of " + names
	}
	switch {
	case len(zones) == enough-1:
		faults = append(faults, "two zones are never enough, because one of them holds the majority: add a node in a third zone"+undo)
	case len(zones) < enough:
		faults = append(faults, "it takes three zones: add nodes in two more"+undo)
	}
	if s.replication < enough {
		faults = append(faults, fmt.Sprintf("with --replication %d a partition has one voter: restart the nodes with --replication 3", s.replication))
	}
	if len(faults) == 0 && len(s.View.NodesIn(meta.NodeJoining)) == 0 && len(s.fatalAtRest(s.View, nil)) > 0 {
		faults = append(faults, "one zone holds most of the voters: add a node in zone "+shell.Quote(smallestZone(staying)))
	}
	return faults
}

func smallestZone(nodes []meta.Node) string {
	size := map[string]int{}
	for _, n := range nodes {
		size[n.Zone]++
	}
	return slices.MinFunc(Names(nodes), func(a, b string) int { return cmp.Compare(size[a], size[b]) })
}

// nodeFaults returns the temporary reasons why the cluster would not survive a zone's loss, such as nodes that are down or behind.
func (s *Survey) nodeFaults() (faults []string) {
	behind, leaderless := map[identity.NodeID]bool{}, 0
	for _, g := range s.groups {
		if g.leader == nil {
			leaderless++
			continue
		}
		for _, v := range g.voters {
			behind[v.node] = behind[v.node] || !v.current
		}
	}
	if leaderless > 0 {
		faults = append(faults, "there is no leader for "+s.groupsWhere(func(g *raftGroup) bool { return g.leader == nil }))
	}
	if names := s.nodesWhere(func(n *meta.Node) bool {
		return s.Reports[n.ID] == nil && (behind[n.ID] || n.State != meta.NodeDraining)
	}); names != "" {
		faults = append(faults, "no answer from "+names+": start each node that is down, or replace it in the same zone")
	}
	if names := s.nodesWhere(func(n *meta.Node) bool { return s.Reports[n.ID] != nil && behind[n.ID] }); names != "" {
		faults = append(faults, "voters on "+names+" are behind or restarting: wait until they have caught up")
	}
	if names := s.nodesWhere(s.links.hasBroken); names != "" {
		faults = append(faults, "a direct link is missing between "+names+": repair the network")
	}
	return faults
}

// lossOf says what the loss of a zone would do.
func (s *Survey) lossOf(z *waystationv1.Zone) (survived bool, effect string) {
	switch stopped := s.groupsWhere(func(g *raftGroup) bool { return !g.survives(z.GetName(), noNode) }); {
	case stopped != "":
		return false, "stops " + stopped
	case z.GetLeaders() == 0:
		return true, "all partitions go on"
	default:
		return true, fmt.Sprintf("all partitions go on, %d after an election", z.GetLeaders())
	}
}

// groupsWhere describes the raft groups that pass a test, as in "2 of 6 partitions and meta", or returns "".
func (s *Survey) groupsWhere(is func(*raftGroup) bool) string {
	var parts []string
	n := 0
	for i := range s.groups[1:] {
		if is(&s.groups[1+i]) {
			n++
		}
	}
	if n > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d partitions", n, len(s.groups)-1))
	}
	if is(&s.groups[0]) {
		parts = append(parts, "meta")
	}
	return strings.Join(parts, " and ")
}

// nodesWhere lists the names of the members that pass a test, or returns "".
func (s *Survey) nodesWhere(is func(*meta.Node) bool) string {
	var names []string
	for i := range s.members {
		if is(&s.members[i]) {
			names = append(names, s.members[i].Name)
		}
	}
	return listed(names, "and")
}

// listed joins the names into a text such as "a, b or c".
func listed(names []string, conjunction string) string {
	var words []string
	for _, name := range names[:min(len(names), maxNamed)] {
		words = append(words, shell.Quote(name))
	}
	if more := len(names) - maxNamed; more > 0 {
		words = append(words, fmt.Sprintf("%d more", more))
	}
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
	}
	return strings.Join(words, "")
}
