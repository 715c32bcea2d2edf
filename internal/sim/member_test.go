package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// machineOf is the machine that a data folder is on; 0 if it was emptied.
func (w *world) machineOf(n identity.NodeID) int {
	if i := w.machines[n]; i != 0 && w.nodes[i].ident == n {
		return i
	}
	return 0
}

// machineWith is the machine that a replica was given to; 0 if that has another
// data folder by now.
func (w *world) machineWith(id storage.ReplicaID) int { return w.machineOf(w.replicaNodes[id]) }

// group says where a group is for notes.
func (g *raftGroup) name() string { return fmt.Sprint(g.id) }

// foundCluster has machine 1 make the cluster.
func (n *node) foundCluster() {
	n.membership = membership{member: true, founder: true, replica: meta.FirstReplica}
	n.start()
}

// join has a machine ask a member to be taken in. The answer may be lost.
func (n *node) join(by int, lost bool) bool {
	m := n.w.node(by)
	if n.member || m == nil || m == n || m.proc == nil {
		return false
	}
	n.boots = max(n.boots, 1)
	me := n.ident
	return m.proc.startCall("join "+me.String(), &meta.JoinNode{Node: n.self()}, func(r meta.Result, err error) {
		switch {
		case n.ident != me || n.member: // nobody waits for it
		case errors.Is(err, meta.ErrRemoved):
			n.removed = true
		case err != nil && !errors.Is(err, errNoAnswer):
			n.w.violate("node %d may not join: %v", n.id, err)
		case err == nil && !lost:
			n.membership = membership{member: true, replica: r.Replica}
			n.boots-- // it is the same start
			n.start()
		}
	})
}

// admin is what an operator does: a machine is drained, or not any more, removed,
// emptied, or joins. n draws what.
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
		return false // the copies that are left may be that one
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

// anyDraining says whether some node gives away what it has, or may be about to: to
// another one, which may become the only voter beside it of a group.
func (w *world) anyDraining() bool {
	return w.pendingDrains > 0 || len(w.oracle.view.NodesIn(meta.NodeDraining)) > 0
}

// anyDamaged says whether some replica is damaged, and has not been replaced. Nothing
// else is taken from the cluster meanwhile.
func (w *world) anyDamaged() bool {
	w.clearOverwrittenFlip()
	for _, n := range w.nodes[1:] {
		for g := storage.GroupID(0); int(g) <= w.settings.Groups; g++ {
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

// wipe empties the data folder of a removed node that is down, if no group may
// still need it.
func (n *node) wipe() bool {
	w := n.w
	if n.proc != nil {
		return false
	}
	for g := storage.GroupID(0); int(g) <= w.settings.Groups; g++ {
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

// votersKnowNewestConf says whether all voters know, on disk, that the newest configuration is
// committed. One that does not decides under the one before.
func (w *world) votersKnowNewestConf(g storage.GroupID) bool {
	for _, id := range w.oracle.groups[g].conf.Voters {
		i := w.machineWith(id)
		if i == 0 || !w.nodes[i].knowsNewestConf(g) {
			return false
		}
	}
	return true
}

// knowsNewestConf says whether the node's disk knowsNewestConf that the newest configuration is
// committed.
func (n *node) knowsNewestConf(g storage.GroupID) bool {
	if n.proc == nil || n.proc.written > 0 {
		return false
	}
	hs, err := n.proc.logs.HardState(g)
	n.w.must(err)
	return hs.Commit >= n.w.oracle.groups[g].confAt
}

// confMismatch says what a group's configuration lacks of what the map wants, or "".
func (w *world) confMismatch(g storage.GroupID) string {
	conf := w.oracle.groups[g].conf
	var voters, learners []storage.ReplicaID
	for _, r := range w.oracle.view.Wish(g) {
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

// isExpendable says whether group g can do without this node's replica, for good: it is
// one of several voters, and no other is damaged.
func (n *node) isExpendable(g storage.GroupID) bool {
	w := n.w
	if w.confMismatch(g) != "" {
		return false
	}
	for _, x := range w.nodes[1:] {
		if v, ok := w.oracle.view.Node(x.ident); w.removing[x.ident] && ok && (v.State != meta.NodeRemoved || len(w.oracle.view.ReplicasOn(x.ident)) > 0) {
			return false // it may be gone at any moment
		}
	}
	conf := w.oracle.groups[g].conf
	for _, id := range slices.Concat(conf.Voters, conf.Learners) {
		i := w.machineWith(id)
		switch {
		case i == 0 || w.nodes[i].damaged[g]:
			return false // one at a time
		case i == n.id && conf.Votes(id) && len(conf.Voters) < 3:
			return false
		case i != n.id && conf.Votes(id) && !w.nodes[i].knowsNewestConf(g):
			return false // the others could need it: they decide under the configuration before
		}
	}
	return true
}

// rollback gives a node that is down an older log, as a disk that lied about its
// syncs does: only if that can be seen, and the groups can do without it.
func (n *node) rollback(seed uint64) bool {
	w := n.w
	if n.proc != nil || len(n.olderLogs) == 0 || !n.member || n.removed || w.anyDraining() {
		return false
	}
	old := n.olderLogs[seed%uint64(len(n.olderLogs))].Crash(0)
	for g := storage.GroupID(0); int(g) <= w.settings.Groups; g++ {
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
	n.dropOutgoing() // or they would count what is lost
	for _, g := range hurt {
		n.damaged[g] = true
	}
	return true
}
