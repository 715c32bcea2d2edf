package sim

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// zoneOfReplica returns a replica's zone. It works even after a data folder is wiped, because the first byte of a node's id is its machine number.
func (w *world) zoneOfReplica(id storage.ReplicaID) int { return w.zoneOf(int(w.replicaNodes[id][0])) }

// survivesZones reports whether a raft configuration keeps its majority after the loss of any one zone. In a joint
// configuration, both sets of voters must keep their majority.
func (w *world) survivesZones(c replica.Conf) bool {
	for zone := range w.settings.Zones + 1 {
		for _, voters := range [][]storage.ReplicaID{c.Voters, c.Outgoing} {
			left := slices.DeleteFunc(slices.Clone(voters), func(id storage.ReplicaID) bool { return w.zoneOfReplica(id) == zone })
			if len(voters) > 0 && len(left) <= len(voters)/2 {
				return false
			}
		}
	}
	return true
}

// noteSurvival records which raft groups must keep a majority after the loss of any zone. The requirement begins once a group's
// planned replicas would survive such a loss, and are all in place. It ends if a later plan would not survive the loss.
func (o *oracle) noteSurvival(v *meta.View) {
	for _, p := range v.Placements {
		var wanted replica.Conf
		for _, r := range v.DesiredReplicas(p.Group) {
			if r.Role == meta.Voter {
				wanted.Voters = append(wanted.Voters, r.ID)
			}
		}
		t := o.groups[p.Group]
		t.mustSurvive = o.w.survivesZones(wanted) && (t.mustSurvive || !p.Moving())
	}
}

// unsettledZones describes a badly placed raft group, or returns "". There are two cases: losing one zone would stop the group
// although a safer placement exists; or the group's leader is outside the most preferred zone. All nodes must be running.
func (w *world) unsettledZones() string {
	if w.settings.Zones == 0 {
		return ""
	}
	active := map[int]int{}
	for _, n := range w.oracle.view.NodesIn(meta.NodeActive) {
		active[w.zoneOf(int(n.ID[0]))]++
	}
	for _, g := range w.placedGroups() {
		conf, seats := w.oracle.groups[g].conf, 0
		for _, nodes := range active {
			seats += min(nodes, len(conf.Voters)/2)
		}
		if seats >= len(conf.Voters) && !w.survivesZones(conf) {
			return fmt.Sprintf("group %d does not survive the loss of a zone: %v", g, conf)
		}
		zones := w.oracle.view.Zones()
		at := w.zoneOf(w.leaderOf(g))
		for zone := 1; zone <= w.settings.Zones; zone++ {
			votes := slices.ContainsFunc(conf.Voters, func(id storage.ReplicaID) bool { return w.zoneOfReplica(id) == zone })
			first := slices.Index(zones.Preferred, zoneName(zone)) == 0 && active[zone] > 0 && len(conf.Voters) > 1
			if first && !votes || votes && zones.Rank(zoneName(zone)) < zones.Rank(zoneName(at)) {
				return fmt.Sprintf("group %d with %v is led in zone %d, not %d, with %+v", g, conf, at, zone, zones)
			}
		}
	}
	return ""
}

// leaderOf returns the machine that leads a raft group, or 0 if there is none. If several machines claim to lead, the highest term wins.
func (w *world) leaderOf(g storage.RaftGroupID) (machine int) {
	var term uint64
	for i := 1; i < len(w.nodes); i++ {
		if x := w.group(i, int(g)); x != nil && x.leaderTerm > term {
			machine, term = i, x.leaderTerm
		}
	}
	return machine
}
