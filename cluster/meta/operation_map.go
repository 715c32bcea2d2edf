package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waystation/waystation/storage"
)

// The operations log is replicated state, so all nodes must write the same text.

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
	if v.replaysNumbers() {
		c.logNumberedMap(changed, why)
		return
	}
	c.logOperation("new placement: %s", why)
}

func (c *stateChange) logPlaced(v *View, r *ReportRaftGroup) {
	switch name := v.Cluster.RaftGroupName(r.Group); {
	case v.replaysNumbers():
		c.logNumberedPlaced(r)
	case len(r.Learners) == 0:
		c.logOperation("%s is now on %s", name, v.nodeNames(r.Group, r.Voters))
	default:
		c.logOperation("%s is now on %s, and without a vote on %s", name, v.nodeNames(r.Group, r.Voters), v.nodeNames(r.Group, r.Learners))
	}
}

func (c *stateChange) logReplaced(v *View, r Replica, successor storage.ReplicaID, why string) {
	n, _ := v.Node(r.Node)
	if v.replaysNumbers() {
		c.logNumberedReplaced(r, n.Name, successor, why)
		return
	}
	c.logOperation("the copy of %s on node %s is replaced: %s", v.Cluster.RaftGroupName(r.Group), n.Name, why)
}

func (c *stateChange) logReverted(v *View, r Replica, voters []storage.ReplicaID) {
	if v.replaysNumbers() {
		c.logNumberedReverted(r, voters)
		return
	}
	n, _ := v.Node(r.Node)
	c.logOperation("the new copy of %s on node %s is damaged, so the votes stay on %s", v.Cluster.RaftGroupName(r.Group), n.Name, v.nodeNames(r.Group, voters))
}
