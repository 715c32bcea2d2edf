package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// memberState holds what a simulated node needs to join the cluster, watch its peers and move replicas (node/internal/member in a real node).
type memberState struct {
	calls       []*metaCall
	announced   bool
	toldRemoved bool // a peer has reported that this node was removed
	movers      map[storage.RaftGroupID]*raftGroupMover
	silentSince map[int]silenceStart
	zoneState
}

func newMemberState() memberState {
	return memberState{movers: map[storage.RaftGroupID]*raftGroupMover{}, silentSince: map[int]silenceStart{}}
}

// reconcile starts the replicas that the placement map assigns to this node, and deletes those that
// the map has taken away. seed selects the deletion step at which the node crashes, if any.
func (l *process) reconcile(seed uint64) bool {
	v := l.store.View()
	if l.toldRemoved || l.connectionIsRefused() {
		l.leave()
		return true
	}
	if !v.Created() {
		return l.founder && l.startCall("init", &meta.Init{
			Cluster: meta.ClusterID{1}, Name: "sim", Partitions: uint16(l.w.settings.Groups), HashSeed: l.w.hashSeed(), FeatureLevel: uint32(l.w.startLevel()), Node: l.self(),
		}, func(meta.Result, error) {})
	}
	did := false
	if n, ok := v.Node(l.ident); ok && n.State == meta.NodeRemoved && len(l.groups) <= 1 {
		l.leave()
		return true
	}
	replicas := slices.DeleteFunc(v.ReplicasOn(l.ident), func(r meta.Replica) bool { return l.holds(v, r) })
	for _, r := range replicas {
		if !r.State.Runs() {
			did = l.removeUnwanted(v, r, &seed) || did
			if l.w.nodes[l.id].proc != l {
				return true
			}
		}
	}
	for _, r := range replicas {
		if r.State.Runs() {
			did = l.ensureRunning(r) || did
		}
	}
	return l.announce(v) || did
}

// connectionIsRefused stands in for the transport, which connects to other members even without raft messages.
// That matters only to a learner of meta: it never campaigns, so no message of its own can be refused.
func (l *process) connectionIsRefused() bool {
	if g := l.group(meta.MetaGroup); g == nil || g.conf.Votes(g.replica) {
		return false
	}
	return slices.ContainsFunc(l.w.nodes[1:], func(n *node) bool {
		return n.proc != nil && n.proc != l && !l.w.linkDown[l.w.linkIndex(l.id, n.id)] && n.proc.refusesRemoved(l.id)
	})
}

// leave permanently stops a node that the cluster has removed.
func (l *process) leave() {
	l.w.trace("%d is a member no longer", l.id)
	n := l.node
	n.crash(0)
	n.removed = true
}

// announce records this start in meta. After that, it activates a node that is still joining.
func (l *process) announce(v *meta.View) bool {
	if !l.announced {
		return l.startCall("start", &meta.StartNode{Node: l.self()}, func(_ meta.Result, err error) {
			switch {
			case err == nil:
				l.announced = true
			case errors.Is(err, meta.ErrRemoved):
				l.toldRemoved = true
			case errors.Is(err, errNoAnswer), errors.Is(err, meta.ErrNotCreated):
			default:
				l.w.violate("node %d is refused: %v", l.id, err)
			}
		})
	}
	if n, ok := v.Node(l.ident); !ok || n.State != meta.NodeJoining {
		return false
	}
	return l.startCall("activate", &meta.SetNodeState{Node: l.ident, State: meta.NodeActive}, func(meta.Result, error) {})
}

// ensureRunning starts a replica, or asks meta to replace it if it is quarantined.
func (l *process) ensureRunning(r meta.Replica) bool {
	if l.quarantined[r.Group] == r.ID {
		return l.startCall(fmt.Sprintf("replace %d", r.ID), &meta.ReplaceReplica{Group: r.Group, Replica: r.ID, Why: "quarantined"}, func(res meta.Result, err error) {
			if err == nil && r.Group == meta.MetaGroup && res.Replica != 0 {
				l.replaceMetaReplica(res.Replica) // the node's view stopped updating with the old replica
			}
		})
	}
	if l.group(r.Group) != nil || l.quarantined[r.Group] != 0 {
		return false
	}
	l.open(r.Group, r.ID, !l.founder || r.ID > meta.FirstReplica+storage.ReplicaID(l.w.settings.Groups))
	return true
}

// removeUnwanted erases a replica that must no longer run here, and reports that to meta.
func (l *process) removeUnwanted(v *meta.View, r meta.Replica, seed *uint64) bool {
	if r.Group == meta.MetaGroup {
		next, ok := v.ReplicaOn(meta.MetaGroup, l.ident)
		if !ok {
			return false // removed from the cluster: the node stops and keeps its data
		}
		if l.replica != next {
			l.replaceMetaReplica(next)
			return true
		}
	} else if l.liveReplicaInLog(r.Group) == r.ID || l.quarantined[r.Group] == r.ID {
		l.erase(r.Group, r.ID, seed)
		if l.w.nodes[l.id].proc != l {
			return true
		}
	}
	if r.State == meta.ReplicaErased {
		return false // already reported
	}
	return l.startCall(fmt.Sprintf("gone %d", r.ID), &meta.ReplicaGone{Group: r.Group, Replica: r.ID}, func(meta.Result, error) {})
}

// liveReplicaInLog returns the live replica of a group that the log records, or 0.
func (l *process) liveReplicaInLog(g storage.RaftGroupID) storage.ReplicaID {
	f, err := readReplicaLog(l.logs, g)
	l.must(err)
	if !f.Recorded || f.Tombstone {
		return 0
	}
	return f.Replica
}

// erase deletes a replica in three steps: it writes a tombstone, deletes the state, and deletes the
// log. If seed modulo 6 is a step's index, the node crashes before that step.
func (l *process) erase(g storage.RaftGroupID, id storage.ReplicaID, seed *uint64) {
	w := l.w
	var sm stateMachine = &metaMachine{w: w, store: l.store}
	if g != meta.MetaGroup {
		sm = &partitionMachine{w: w, id: g} // do not open the state, which may be corrupt
	}
	if x := l.group(g); x != nil {
		l.close(x)
	}
	w.trace("%d.%d deletes replica %d", l.id, g, id)
	steps := []func(){
		func() {
			b := l.logs.NewBatch()
			b.PutReplica(storage.ReplicaRecord{Group: g, Replica: id, State: storage.ReplicaTombstone})
			l.commit(b)
		},
		func() { l.deleteState(sm) },
		func() { l.deleteLog(g) },
	}
	for i, step := range steps {
		if int(*seed%6) == i {
			l.crash(*seed)
			return
		}
		step()
	}
	*seed = 5
	delete(l.quarantined, g)
	w.oracle.rememberDurable(l.node, g)
	l.logModels[g], l.damaged[g] = nil, false
	if f := w.flip; f != nil && f.node == l.id && f.group == g {
		w.clearFlip()
	}
	w.must(sm.reload(l))
}

// replaceMetaReplica replaces this node's replica of meta with a new one.
func (l *process) replaceMetaReplica(next storage.ReplicaID) {
	l.replica = next
	l.eraseOldMetaReplica()
	l.open(meta.MetaGroup, next, true)
}

// eraseOldMetaReplica erases a replica of meta that has been replaced.
func (l *process) eraseOldMetaReplica() {
	if old := l.liveReplicaInLog(meta.MetaGroup); old != 0 && old < l.replica {
		never := uint64(5)
		l.erase(meta.MetaGroup, old, &never)
	}
}

// close stops a replica, fails its open proposals, and drops its queued writes and applies.
func (l *process) close(g *raftGroup) {
	if g.incoming != nil {
		defer g.incoming.report(false)
	}
	if g.leader != nil {
		g.leader.stop()
		g.leader = nil
	}
	g.metaLeaderTerm = 0
	for _, e := range g.sortedWaiters() {
		delete(g.waiters, e.key)
		e.unknown()
	}
	for i := range l.groups {
		if l.groups[i] == g {
			l.groups = append(append([]*raftGroup(nil), l.groups[:i]...), l.groups[i+1:]...)
			break
		}
	}
	var writes []logWrite
	written := 0
	for i, it := range l.writes {
		if it.group != g {
			writes = append(writes, it)
			if i < l.written {
				written++
			}
		}
	}
	if l.written > 0 && written == 0 {
		l.must(l.log.Flush())
		l.markSynced()
	}
	l.writes, l.written = writes, written
	var applies []pendingApply
	for _, it := range l.applies {
		if it.group != g {
			applies = append(applies, it)
		}
	}
	l.applies = applies
	l.fetches = slices.DeleteFunc(l.fetches, func(f pendingFetch) bool { return f.group == g })
}

func (l *process) must(err error) { l.w.must(err) }

// deleteState removes a group from the state by installing an empty snapshot.
func (l *process) deleteState(sm stateMachine) {
	lower, upper := sm.keyRange()
	id := meta.MetaGroup
	if p, ok := sm.(*partitionMachine); ok {
		id = p.id
	}
	stage, err := l.states.NewStage(id)
	l.must(err)
	l.must(stage.Seal())
	l.must(l.states.Install(id, lower, upper))
}

func (l *process) deleteLog(id storage.RaftGroupID) {
	b := l.logs.NewBatch()
	b.DropGroup(id)
	l.commit(b)
}

// commit writes a batch and syncs the log, which also makes all earlier writes durable.
func (l *process) commit(b *raftlog.LogBatch) {
	l.must(b.Commit(true))
	l.markSynced()
}
