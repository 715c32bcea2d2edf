package sim

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// At a seal, the oracle hands the model of each repository to the child that owns it, and copies the rest to both. All other checks then
// go on as if the leader had changed. The children's first records come from repository.Split.Divide, which reads the sealed state in
// one go. Each replica must reach the same records through its own rounds.

// faultCounts counts the faults of a run so far.
type faultCounts struct{ crashes, lostMessages, snapshots, confChanges int }

// sealModel describes the end of a partition.
type sealModel struct {
	index  uint64 // 0: it is not sealed
	faults faultCounts
}

// recordSeal creates the models of the children, if the entry that g has just applied is its seal.
func (o *oracle) recordSeal(g *raftGroup) {
	at, sealed := g.part.machine.Sealed()
	if !sealed {
		return
	}
	w, t := o.w, o.groups[g.id]
	split := repository.Split{Layout: w.layout(), Parent: partitionOf(g.id), HashSeed: w.hashSeed()}
	t.seal = sealModel{at.Index, w.faults}
	w.trace("group %d is sealed at %d", g.id, at.Index)
	w.count(sealedAmidFaults, !w.healing)
	var children [2]*groupModel
	for half, id := range split.Layout.Children(split.Parent) {
		children[half] = t.childModel(id, func(repo string) bool { return w.childFor(split.Parent, repo) == id })
		o.groups[meta.RaftGroupOf(id)] = children[half]
	}
	state := g.proc.states.Snapshot()
	defer state.Close()
	w.must(split.Divide(sourceOf(g, state), func(half int, key, value []byte) error {
		if !isLocalKey(key) {
			children[half].addFirstRecord(key, value)
		}
		return nil
	}))
	for _, l := range t.lanes {
		w.count(leaseInherited, l.token != 0)
	}
	o.divideCharges(g.id)
}

// childModel returns the model of a child, without its records and its raft configuration.
func (t *groupModel) childModel(id partition.ID, owns func(repo string) bool) *groupModel {
	c := newGroupModel(t.seal.index)
	c.applied, c.timeMs, c.forgottenSeq = []appliedEntry{{}}, t.timeMs, t.forgottenSeq
	c.level, c.leasesOfDeleted = t.level, maps.Clone(t.leasesOfDeleted)
	c.repos, c.lanes, c.consumers = maps.Clone(t.repos), maps.Clone(t.lanes), maps.Clone(t.consumers)
	maps.DeleteFunc(c.repos, func(repo string, _ *repoModel) bool { return !owns(repo) })
	maps.DeleteFunc(c.lanes, func(k laneKey, _ *laneModel) bool { return !owns(k.repo) })

	m := *t.managed
	m.namespaces, m.dropped, m.lastTimes = maps.Clone(m.namespaces), maps.Clone(m.dropped), maps.Clone(m.lastTimes)
	m.erased = slices.DeleteFunc(slices.Clone(m.erased), func(x erasedPacket) bool { return !owns(x.p.repo) })
	m.groups, m.finished = map[repository.GroupID]*consumerModel{}, map[string]string{}
	for group, x := range t.managed.groups {
		m.groups[group] = new(*x)
		m.groups[group].requests = slices.Clone(x.requests)
	}
	for repo, key := range t.managed.finished {
		if owns(repo) {
			m.finished[repo] = string(binary.BigEndian.AppendUint16(nil, uint16(id))) + key[2:]
		}
	}
	c.managed = &m
	return c
}

func (t *groupModel) addFirstRecord(key, value []byte) {
	t.kv[string(key)] = string(value)
	t.checksum ^= hashOf(key, value)
	t.applied[0].checksum = t.checksum
}

// divideCharges gives a parent's open leases to the children that have them, with their charges. The lower child gets the rest of the windows.
func (o *oracle) divideCharges(parent storage.RaftGroupID) {
	w := o.w
	lower := meta.RaftGroupOf(w.layout().Children(partitionOf(parent))[0])
	for _, x := range w.charges {
		if !x.inherited && (x.partition == parent || x.windowsOf == parent) {
			x.inherited, x.homeMs = true, o.groups[w.homeOf(x.pool)].timeMs
		}
		if x.partition == parent {
			x.partition = meta.RaftGroupOf(w.childFor(partitionOf(parent), x.repo))
		}
		if x.windowsOf == parent && x.isOpen() {
			x.windowsOf = x.partition
		} else if x.windowsOf == parent {
			x.windowsOf = lower
		}
	}
}

// checkAfterSeal checks that an entry changes nothing but a sealed partition's applied index and raft configuration.
func (o *oracle) checkAfterSeal(g *raftGroup, index uint64, eff *repository.Effects) {
	applied, conf := repository.RaftStateKeys(partitionOf(g.id))
	eff.Each(func(_ repository.OpKind, key, _ []byte) {
		if !bytes.Equal(key, applied) && !bytes.Equal(key, conf) {
			o.w.violate("entry %d of group %d writes the record %x, after the seal at %d", index, g.id, key, o.groups[g.id].seal.index)
		}
	})
}

// checkSplit follows a change of meta that switches the layout, or that lets the nodes delete a parent.
func (o *oracle) checkSplit(old, v *meta.View) {
	w := o.w
	if v.Cluster.Splits != old.Cluster.Splits {
		o.recordChildren(v, old.Cluster.Layout().NextParent())
	}
	parent, was := old.RetiringParent()
	if _, is := v.Placement(parent); !was || is {
		return
	}
	for _, id := range w.layout().Children(partitionOf(parent)) {
		if len(o.groups[meta.RaftGroupOf(id)].applied) < 2 {
			w.violate("group %d is deleted before its child %d has committed an entry", parent, meta.RaftGroupOf(id))
		}
	}
	before, now := o.groups[parent].seal.faults, w.faults
	w.acted[partitionSplit]++
	w.count(runSplit, v.Cluster.Splits == 1)
	w.count(splitAmidFaults, !w.healing)
	w.count(splitMetCrash, now.crashes > before.crashes)
	w.count(splitMetLoss, now.lostMessages > before.lostMessages)
	w.count(splitMetFault, now.crashes > before.crashes || now.lostMessages > before.lostMessages)
	w.count(splitMetSnapshot, now.snapshots > before.snapshots)
	w.count(splitMetMove, now.confChanges > before.confChanges)
}

// recordChildren completes the models of a parent's children, which meta has just created.
func (o *oracle) recordChildren(v *meta.View, parent partition.ID) {
	if o.groups[meta.RaftGroupOf(parent)].seal.index == 0 {
		o.w.violate("group %d is split without a seal", meta.RaftGroupOf(parent))
	}
	for _, id := range v.Cluster.Layout().Children(parent) {
		t := o.groups[meta.RaftGroupOf(id)]
		t.conf = firstConf(v, meta.RaftGroupOf(id))
		t.confs = []replica.Conf{t.conf}
		_, key := repository.RaftStateKeys(id)
		t.addFirstRecord(key, t.conf.Marshal())
	}
	// A node that runs a child knows all earlier changes of the schedules, so no child may use an older revision.
	c := o.w.catalog
	c.schedules = c.schedules.without(func(*scheduleSpec) bool { return false })
}

// isDeleted reports whether meta has let the nodes delete a split partition.
func (o *oracle) isDeleted(g storage.RaftGroupID) bool {
	_, placed := o.view.Placement(g)
	return g != meta.MetaGroup && !placed && o.w.layout().IsRetired(partitionOf(g))
}
