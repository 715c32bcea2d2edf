package mover

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// nodeOf returns the record of a replica's node, or the zero value if the view has no such record.
func (g *groupPlanner) nodeOf(id storage.ReplicaID) meta.Node {
	on, _ := g.in.View.NodeOf(g.in.Group, id)
	n, _ := g.in.View.Node(on)
	return n
}

// unsteady reports whether a replica's node was recently unreachable. It always returns false if no zone is
// preferred or drained.
func (g *groupPlanner) unsteady(id storage.ReplicaID) bool {
	return !g.zones.IsZero() && id != g.in.Self && slices.Contains(g.in.Unsteady, g.nodeOf(id).ID)
}

// byZone orders replicas by their suitability as leader, best first. It first prefers zones that are not drained, then
// steady nodes, and then zones that have a better rank. If there are no zone settings, all replicas are equal.
func (g *groupPlanner) byZone(a, b storage.ReplicaID) int {
	x, y := g.nodeOf(a).Zone, g.nodeOf(b).Zone
	return cmp.Or(
		enum.CompareBool(slices.Contains(g.zones.Drained, x), slices.Contains(g.zones.Drained, y)),
		enum.CompareBool(g.unsteady(a), g.unsteady(b)),
		cmp.Compare(g.zones.Rank(x), g.zones.Rank(y)),
	)
}

// planBetterZone transfers the leadership to a voter in a better zone while the preferred leader cannot take over.
// The transfer needs no new placement map, so it can start before meta has elected a leader and detected a lost
// zone.
func (g *groupPlanner) planBetterZone() (Step, bool) {
	if g.zones.IsZero() || g.shouldLead(g.in.Self) {
		return Step{}, false
	}
	better := slices.DeleteFunc(slices.Clone(g.voters), func(id storage.ReplicaID) bool {
		p, _ := g.progress(id)
		return g.byZone(id, g.in.Self) >= 0 || p.CatchingUp || !g.isDesired(id) // a leaving voter would hand the leadership back
	})
	if len(better) == 0 || g.waitsForSnapshot() {
		return Step{}, false
	}
	return g.planTransferToBest(better, false)
}

// survivesZones reports whether the voters keep a majority after the loss of any one zone.
func (g *groupPlanner) survivesZones(voters []storage.ReplicaID) bool {
	zones := make([]string, len(voters))
	for i, id := range voters {
		zones[i] = g.nodeOf(id).Zone
	}
	_, critical := meta.CriticalZone(zones)
	return !critical
}

// spreadVoters picks the first n candidates that together keep a majority after the loss of any one zone, and returns
// them sorted. ok is false if no such set exists. It is also false if the placement map's own voters cannot survive the loss of a zone.
func (g *groupPlanner) spreadVoters(candidates []storage.ReplicaID, n int) (voters []storage.ReplicaID, ok bool) {
	inZone := map[string]int{}
	for _, id := range candidates {
		if zone := g.nodeOf(id).Zone; len(voters) < n && inZone[zone] < n/2 {
			voters = insertSorted(voters, id)
			inZone[zone]++
		}
	}
	return voters, len(voters) == n && g.survivesZones(g.desiredIDs(meta.Voter))
}
