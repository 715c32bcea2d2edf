package sim

import (
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// checkAppliedMeta checks that every replica of meta applies the same entry and reaches the same
// state. When an entry is applied for the first time, it also checks the resulting placement map.
func (o *oracle) checkAppliedMeta(g *raftGroup, e storage.Entry, v *meta.View) {
	t, w := o.groups[g.id], o.w
	f := appliedEntry{term: e.Term, dataHash: hashOf(e.Data), checksum: o.stateChecksum(g)}
	f.effectsHash = f.checksum
	w.trace("%d.%d applied %d %x", g.proc.id, g.id, e.Index, f.checksum)
	if o.checkReapplied(g, e.Index, f) {
		return
	}
	t.applied = append(t.applied, f)
	if replica.IsConfChange(&e) {
		o.recordConfChange(g.id, e)
		return
	}
	if _, ok := o.entries[f.dataHash]; !ok && len(e.Data) > 0 {
		w.violate("entry %d of group %d was never proposed", e.Index, g.id)
	}
	if v != o.view {
		w.progress++
		o.checkPlacement(v)
	}
}

// checkPlacement checks a new placement map against the previous one.
func (o *oracle) checkPlacement(v *meta.View) {
	w, old := o.w, o.view
	o.view = v
	o.checkSplit(old, v)
	for _, r := range v.Replicas {
		if at, known := w.replicaNodes[r.ID]; known && at != r.Node || r.ID >= v.Cluster.NextReplica {
			w.violate("replica %d of group %d is on %s, and was on %s", r.ID, r.Group, r.Node, at)
		}
		if o.retired[r.ID] && r.State != meta.ReplicaRetired {
			w.violate("replica %d of group %d is %s again", r.ID, r.Group, r.State)
		}
		w.replicaNodes[r.ID] = r.Node
	}
	for _, r := range old.Replicas {
		if now, ok := v.Replica(r.Group, r.ID); ok && now.State != meta.ReplicaRetired || o.retired[r.ID] {
			continue
		}
		o.retired[r.ID] = true
		w.trace("replica %d of group %d is given up", r.ID, r.Group)
		if o.groups[r.Group].conf.Has(r.ID) && !o.isDeleted(r.Group) {
			w.violate("replica %d of group %d is given up, and a member of %v", r.ID, r.Group, o.groups[r.Group].conf)
		}
	}
	o.noteSurvival(v)
	for _, p := range v.Placements {
		voters := 0
		for _, r := range v.DesiredReplicas(p.Group) {
			if r.Role == meta.Voter {
				voters++
			}
		}
		if voters%2 == 0 || voters > meta.MaxVoters {
			w.violate("group %d is to have %d voters", p.Group, voters)
		}
	}
}
