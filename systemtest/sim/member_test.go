package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// machineOf returns the machine that holds a node's data folder, or 0 if the folder was wiped.
func (w *world) machineOf(n identity.NodeID) int {
	if i := w.machines[n]; i != 0 && w.nodes[i].ident == n {
		return i
	}
	return 0
}

// machineWith returns the machine that a replica was assigned to, or 0 if its folder was wiped.
func (w *world) machineWith(id storage.ReplicaID) int { return w.machineOf(w.replicaNodes[id]) }

// foundCluster starts this node as the founder of the cluster.
func (n *node) foundCluster() {
	n.membership = membership{member: true, founder: true, replica: meta.FirstReplica}
	n.start()
}

// join asks the member on machine by to admit this node. With lost, the reply does not arrive.
func (n *node) join(by int, lost bool) bool {
	m := n.w.node(by)
	if n.member || m == nil || m == n || m.proc == nil {
		return false
	}
	n.boots = max(n.boots, 1)
	me := n.ident
	return m.proc.startCall("join "+me.String(), &meta.JoinNode{Node: n.self()}, func(r meta.Result, err error) {
		switch {
		case n.ident != me || n.member: // the reply is obsolete
		case errors.Is(err, meta.ErrRemoved):
			n.removed = true
		case err != nil && !errors.Is(err, errNoAnswer):
			n.w.violate("node %d may not join: %v", n.id, err)
		case err == nil && !lost:
			n.membership = membership{member: true, replica: r.Replica}
			n.boots-- // joining and starting count as one boot
			n.start()
		}
	})
}

// admin performs an operator's action on a machine: drain, cancel a drain, remove, wipe or join.
// The machine's state and the random number n select the action.
func (w *world) admin(at int, n uint64) bool {
	x := w.node(at)
	if x == nil {
		return false
	}
	by := 1 + int(n>>8)%w.settings.Nodes
	v := w.oracle.view
	me, ok := v.Node(x.ident)
	switch {
	case x.removed || ok && me.State == meta.NodeRemoved:
		return x.wipe()
	case !x.member:
		return x.join(by, n%5 == 0)
	}
	m := w.node(by)
	if m.proc == nil || !ok {
		return false
	}
	next := meta.NodeDraining
	switch {
	case n%4 == 0:
		next = meta.NodeRemoved
	case me.State == meta.NodeDraining:
		next = meta.NodeActive
	}
	if next == meta.NodeDraining && (w.flip != nil || w.anyDamaged()) {
		return false // the drain could leave only the damaged copy
	}
	if len(v.NodesIn(meta.NodeActive)) < 2 && next != meta.NodeActive || next == meta.NodeRemoved && w.anyDamaged() {
		return false
	}
	if next == meta.NodeRemoved {
		w.removing[x.ident] = true
	}
	ok = m.proc.startCall("admin", &meta.SetNodeState{Node: x.ident, State: next}, func(_ meta.Result, err error) {
		if next == meta.NodeDraining && !errors.Is(err, errNoAnswer) {
			w.pendingDrains--
		}
	})
	if ok && next == meta.NodeDraining {
		w.pendingDrains++
	}
	return ok
}

// anyDraining reports whether a node is draining or has been asked to. A drain can leave a raft
// group with only two voters, so the group cannot afford to lose a replica.
func (w *world) anyDraining() bool {
	return w.pendingDrains > 0 || len(w.oracle.view.NodesIn(meta.NodeDraining)) > 0
}

// anyDamaged reports whether a replica is damaged and not yet replaced. No node is drained or
// removed during that time.
func (w *world) anyDamaged() bool {
	w.clearOverwrittenFlip()
	for _, n := range w.nodes[1:] {
		for _, g := range w.allGroups() {
			if n.damaged[g] {
				return true
			}
		}
	}
	for _, r := range w.oracle.view.Replicas {
		if r.State == meta.ReplicaBroken || r.State == meta.ReplicaErased {
			return true
		}
	}
	return false
}

// wipe empties the data folder of a removed node that is down, unless a raft group may still need
// it.
func (n *node) wipe() bool {
	w := n.w
	if n.proc != nil {
		return false
	}
	for _, g := range w.placedGroups() {
		for _, c := range w.oracle.groups[g].recentConfs() {
			for _, id := range slices.Concat(c.Voters, c.Outgoing, c.Learners) {
				if w.machineWith(id) == n.id {
					return false
				}
			}
		}
		if !w.votersKnowNewestConf(g) {
			return false
		}
	}
	w.trace("%d is emptied", n.id)
	n.resetFolder()
	return true
}

// votersKnowNewestConf reports whether every voter has durably recorded that the newest
// configuration is committed. A voter that has not may still use the previous configuration.
func (w *world) votersKnowNewestConf(g storage.RaftGroupID) bool {
	for _, id := range w.oracle.groups[g].conf.Voters {
		i := w.machineWith(id)
		if i == 0 || !w.nodes[i].knowsNewestConf(g) {
			return false
		}
	}
	return true
}

// knowsNewestConf reports whether the node has durably recorded that the newest configuration is
// committed.
func (n *node) knowsNewestConf(g storage.RaftGroupID) bool {
	if n.proc == nil || n.proc.written > 0 {
		return false
	}
	hs, err := n.proc.logs.HardState(g)
	n.w.must(err)
	return hs.Commit >= n.w.oracle.groups[g].confAt
}

// confMismatch describes how a raft group's configuration differs from the placement map, or
// returns "".
func (w *world) confMismatch(g storage.RaftGroupID) string {
	conf := w.oracle.groups[g].conf
	var voters, learners []storage.ReplicaID
	for _, r := range w.oracle.view.DesiredReplicas(g) {
		if r.Role == meta.Voter {
			voters = append(voters, r.ID)
		} else {
			learners = append(learners, r.ID)
		}
	}
	if conf.Joint() || !slices.Equal(voters, conf.Voters) || !slices.Equal(learners, conf.Learners) {
		return fmt.Sprintf("group %d has %v, wanted are voters %v learners %v", g, conf, voters, learners)
	}
	return ""
}

// isExpendable reports whether raft group g can permanently lose this node's replica. The group
// must be stable and undamaged, and have at least three voters if the replica votes.
func (n *node) isExpendable(g storage.RaftGroupID) bool {
	w := n.w
	if w.confMismatch(g) != "" {
		return false
	}
	for _, x := range w.nodes[1:] {
		if v, ok := w.oracle.view.Node(x.ident); w.removing[x.ident] && ok && (v.State != meta.NodeRemoved || len(w.oracle.view.ReplicasOn(x.ident)) > 0) {
			return false // that node may disappear at any moment
		}
	}
	conf := w.oracle.groups[g].conf
	for _, id := range slices.Concat(conf.Voters, conf.Learners) {
		i := w.machineWith(id)
		switch {
		case i == 0 || w.nodes[i].damaged[g]:
			return false // only one damaged replica at a time
		case i == n.id && conf.Votes(id) && len(conf.Voters) < 3:
			return false
		case i != n.id && conf.Votes(id) && !w.nodes[i].knowsNewestConf(g):
			return false // under the previous configuration, that voter may need this replica
		}
	}
	return true
}

// rollback gives a stopped node an older log, as a disk that ignores syncs would. It does so only
// if the node can detect the loss and every raft group can afford it.
func (n *node) rollback(seed uint64) bool {
	w := n.w
	if n.proc != nil || len(n.olderLogs) == 0 || !n.member || n.removed || w.anyDraining() {
		return false
	}
	old := n.olderLogs[seed%uint64(len(n.olderLogs))].Crash(0)
	for _, g := range w.placedGroups() {
		if !n.isExpendable(g) {
			return false
		}
	}
	hurt := n.visiblyRolledBack(old)
	if len(hurt) == 0 {
		return false
	}
	n.log = n.olderLogs[seed%uint64(len(n.olderLogs))].Crash(0)
	n.olderLogs = nil
	n.dropOutgoing() // otherwise peers would count acknowledgements of lost entries
	for _, g := range hurt {
		n.damaged[g] = true
	}
	return true
}
