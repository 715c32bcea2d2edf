package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// The operations log is replicated state, so all nodes must write the same text. From feature.NamedPlaces on, the texts about the
// map name partitions and nodes. Below that level, they have the numbers of raft groups, replicas and generations.

func (v *View) namesPlaces() bool { return v.Cluster.FeatureLevel >= feature.NamedPlaces }

// nodeNames lists the nodes that have the given replicas.
func (v *View) nodeNames(g storage.RaftGroupID, replicas []storage.ReplicaID) string {
	var names []string
	for _, id := range replicas {
		r, _ := v.Replica(g, id)
		n, _ := v.Node(r.Node)
		names = append(names, cmp.Or(n.Name, "an unknown node"))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func (c *stateChange) logMap(v *View, changed int, why string) {
	if v.namesPlaces() {
		c.logOperation("new placement: %s", why)
	} else {
		c.logOperation("map %d, groups changed: %d: %s", c.next.Cluster.Generation, changed, why)
	}
}

func (c *stateChange) logPlaced(v *View, r *ReportRaftGroup) {
	switch name := v.Cluster.RaftGroupName(r.Group); {
	case !v.namesPlaces():
		c.logOperation("group %d is as the map of generation %d wants it: voters %v, learners %v", r.Group, r.Version, r.Voters, r.Learners)
	case len(r.Learners) == 0:
		c.logOperation("%s is now on %s", name, v.nodeNames(r.Group, r.Voters))
	default:
		c.logOperation("%s is now on %s, and without a vote on %s", name, v.nodeNames(r.Group, r.Voters), v.nodeNames(r.Group, r.Learners))
	}
}

func (c *stateChange) logReplaced(v *View, r Replica, successor storage.ReplicaID, why string) {
	if n, _ := v.Node(r.Node); v.namesPlaces() {
		c.logOperation("the copy of %s on node %s is replaced: %s", v.Cluster.RaftGroupName(r.Group), n.Name, why)
	} else {
		c.logOperation("replica %d of group %d on node %s is replaced by %d: %s", r.ID, r.Group, n.Name, successor, why)
	}
}

func (c *stateChange) logReverted(v *View, r Replica, voters []storage.ReplicaID) {
	if n, _ := v.Node(r.Node); v.namesPlaces() {
		c.logOperation("the new copy of %s on node %s is damaged, so the votes stay on %s", v.Cluster.RaftGroupName(r.Group), n.Name, v.nodeNames(r.Group, voters))
	} else {
		c.logOperation("replica %d of group %d is damaged before it votes: voters %v are wanted again", r.ID, r.Group, voters)
	}
}
