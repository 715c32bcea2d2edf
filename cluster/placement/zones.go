package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/enum"
)

// zoneOfNodes is the planner's state for one zone. The zone's nodes share it.
type zoneOfNodes struct {
	// rank is the result of meta.ZoneSettings.Rank. preference is the rank that the zone would have if it were not drained.
	// Replicas are placed by preference, because a drained zone keeps its replicas.
	rank, preference int
	// active counts the zone's active nodes, including lost nodes. eligible counts the nodes that may get replicas.
	active, eligible int
	// chosen counts the nodes of this zone that the current call of choose has selected.
	chosen int
}

func (p *planner) zoneNamed(name string) *zoneOfNodes {
	if p.zones[name] == nil {
		p.zones[name] = &zoneOfNodes{rank: p.settings.Rank(name), preference: meta.ZoneSettings{Preferred: p.settings.Preferred}.Rank(name)}
	}
	return p.zones[name]
}

// choose returns up to n nodes. It repeatedly picks the remaining node that sorts first.
func choose(nodes []*memberNode, n int, compare func(a, b *memberNode) int) (chosen []*memberNode) {
	for left := slices.Clone(nodes); len(chosen) < n && len(left) > 0; {
		best := slices.MinFunc(left, compare)
		best.zone.chosen++
		chosen, left = append(chosen, best), slices.DeleteFunc(left, func(x *memberNode) bool { return x == best })
	}
	for _, x := range chosen {
		x.zone.chosen = 0
	}
	return chosen
}

// byZoneShare sorts a node first if fewer nodes were chosen from its zone. The operator's order of zones decides only between zones
// without a chosen node. So when every zone has a replica, a change of that order moves no replica.
func byZoneShare(a, b *memberNode) int {
	if a.zone.chosen+b.zone.chosen == 0 {
		return cmp.Compare(a.zone.preference, b.zone.preference)
	}
	return cmp.Compare(a.zone.chosen, b.zone.chosen)
}

// leadingOverload spreads the likely leaders evenly over a preferred zone's nodes. A likely leader is a partition's
// first replica in such a zone. Suppose that node n got one more likely leader. The result is how many the node would
// then have beyond an even share. ok is false if the next replica on n would not be a likely leader.
func (p *planner) leadingOverload(n *memberNode) (overload int, ok bool) {
	if n.zone.chosen > 0 || n.zone.preference == len(p.settings.Preferred) {
		return 0, false
	}
	share := (p.view.Cluster.Layout().Count() + n.zone.eligible - 1) / n.zone.eligible
	return max(0, n.firstCount+1-share), true
}

// bySoleVoterZone compares two nodes as hosts for a group's only voter. The zone's rank matters, because that voter is also the leader.
func (p *planner) bySoleVoterZone(a, b *memberNode, votes func(*memberNode) bool) int {
	if p.settings.IsZero() {
		return 0
	}
	able := func(n *memberNode) bool { return n.eligible() && (votes(n) || !n.unfitToLead) }
	return cmp.Or(enum.CompareBool(able(b), able(a)), cmp.Compare(a.zone.rank, b.zone.rank))
}

// metaVoterCount returns the number of voters that meta should have. If the zones have 3, 1 and 1 nodes, three voters survive the loss
// of the first zone, but five voters do not. In such a case meta gets three voters, provided that the partitions have three voters too.
func (p *planner) metaVoterCount() int {
	zones, seats := 0, 0
	for _, z := range p.zones {
		zones, seats = zones+min(z.active, 1), seats+min(z.active, meta.MaxVoters/2)
	}
	if zones >= 3 && seats < meta.MaxVoters && voterCount(p.replication) == 3 {
		return 3
	}
	return min(meta.MaxVoters, p.activeCount)
}

// criticalZone returns a zone whose loss would leave these replicas without a majority of voters.
func (p *planner) criticalZone(replicas []meta.DesiredReplica) (zone string, ok bool) {
	var zones []string
	for _, r := range replicas {
		if r.Role == meta.Voter {
			zones = append(zones, p.node(r.Node).Zone)
		}
	}
	return meta.CriticalZone(zones)
}

// survivalChange returns a positive number if a group's target gains the ability to survive the loss of any one
// zone. If the target loses that ability, it returns a negative number and the critical zone.
func (p *planner) survivalChange(t *groupTarget) (change int, zone string) {
	_, before := p.criticalZone(unchangedReplicas(t.current))
	zone, after := p.criticalZone(t.desired)
	return enum.CompareBool(before, after), zone
}

// survivalWarning returns the text for the operations log if a group will no longer survive the loss of a zone.
func (p *planner) survivalWarning(t *groupTarget) string {
	switch change, zone := p.survivalChange(t); {
	case change >= 0:
		return ""
	case zone == "":
		return " (no longer survives the loss of the nodes without a zone)"
	default:
		return fmt.Sprintf(" (no longer survives the loss of zone %q)", zone)
	}
}

// bestZonesOnly returns those of the given nodes whose zones have the best rank.
func bestZonesOnly(nodes []*memberNode) []*memberNode {
	if len(nodes) == 0 {
		return nil
	}
	best := slices.MinFunc(nodes, func(a, b *memberNode) int { return cmp.Compare(a.zone.rank, b.zone.rank) }).zone.rank
	return slices.DeleteFunc(nodes, func(n *memberNode) bool { return n.zone.rank != best })
}

// describeSettings describes the zone settings for the operations log. It returns "" if there are no settings.
func (p *planner) describeSettings() (text string) {
	if len(p.settings.Preferred) > 0 {
		text = fmt.Sprintf(", preferring the zones %q", p.settings.Preferred)
	}
	if len(p.settings.Drained) > 0 {
		text += fmt.Sprintf(", draining the zones %q", p.settings.Drained)
	}
	return text
}
