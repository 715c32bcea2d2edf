package meta

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// The kinds of the commands for splits. They are stored on disk: never reuse a value.
const (
	kindSetDoubling = 24
	kindSplit       = 25
)

// Doubling is what the operator has asked for. The zero value asks for nothing.
type Doubling struct {
	// Target is the number of partitions up to which the cluster splits them.
	Target uint16
	// AutoMax is the most partitions to which the cluster doubles by itself.
	AutoMax uint16
}

// Layout returns the cluster's partitions.
func (c *Cluster) Layout() partition.Layout {
	return partition.Layout{Initial: int(c.Partitions), Splits: int(c.Splits)}
}

// WantsSplit reports whether the cluster has fewer partitions than the operator has asked for.
func (c *Cluster) WantsSplit() bool { return c.Layout().Count() < int(c.Doubling.Target) }

// AwaitsSplit reports whether a raft group is a live partition that the requested doubling will split.
func (c *Cluster) AwaitsSplit(g storage.RaftGroupID) bool {
	return g != MetaGroup && int(c.Partitions)+int(PartitionOf(g)) < int(c.Doubling.Target) && !c.Layout().IsRetired(PartitionOf(g))
}

// LiveGroups returns meta, and then the raft groups of the live partitions in ascending order.
func (c *Cluster) LiveGroups() []storage.RaftGroupID {
	groups := []storage.RaftGroupID{MetaGroup}
	for l, id := c.Layout(), c.Layout().NextParent(); id < l.End(); id++ {
		groups = append(groups, RaftGroupOf(id))
	}
	return groups
}

// PartitionOf returns the partition of a raft group other than meta.
func PartitionOf(g storage.RaftGroupID) partition.ID { return partition.ID(g - 1) }

// RetiringParent returns the raft group of the last split's parent, as long as one of its children has not committed an entry.
func (v *View) RetiringParent() (g storage.RaftGroupID, ok bool) {
	if v.Cluster.Splits == 0 {
		return 0, false
	}
	g = RaftGroupOf(v.Cluster.Splits - 1)
	_, ok = v.Placement(g)
	return g, ok
}

// SetDoubling replaces the cluster's Doubling, if that is still From. A retry changes nothing.
type SetDoubling struct{ From, To Doubling }

// Split replaces a partition by its two children. Only a replica that has applied the partition's seal may propose it. Each child gets
// a replica wherever the map wants one of the parent. A retry changes nothing.
type Split struct{ Parent partition.ID }

func (c *SetDoubling) kind() uint8 { return kindSetDoubling }
func (c *Split) kind() uint8       { return kindSplit }

func (c *SetDoubling) append(b []byte) []byte { return c.To.append(c.From.append(append(b, version1))) }

func (x Doubling) append(b []byte) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, x.Target), x.AutoMax)
}

func (d *decoder) doubling() Doubling { return Doubling{Target: d.Uint16(), AutoMax: d.Uint16()} }

func (c *Split) append(b []byte) []byte {
	return binary.BigEndian.AppendUint16(append(b, version1), uint16(c.Parent))
}

func (c *SetDoubling) validate() error {
	if max(c.To.Target, c.To.AutoMax) > partition.MaxCount {
		return fmt.Errorf("%w: partitions: must be at most %d", ErrInvalid, partition.MaxCount)
	}
	return nil
}

func (c *Split) validate() error { return nil }

func (c *SetDoubling) apply(v *View, at ApplyContext) ApplyEffects {
	switch {
	case v.Cluster.Doubling == c.To:
		return unchanged(v, Result{})
	case v.Cluster.Doubling != c.From:
		return refused(v, ErrStale)
	}
	ch := newStateChange(v, at)
	ch.next.Cluster.Doubling = c.To
	ch.putCluster()
	if c.To.Target != c.From.Target {
		ch.logOperation("number of partitions to be reached: %d", max(int(c.To.Target), v.Cluster.Layout().Count()))
	}
	if c.To.AutoMax != c.From.AutoMax {
		ch.logOperation("limit for the automatic doubling of partitions: %d", c.To.AutoMax)
	}
	return ch.finish(Result{})
}

// apply ignores the Doubling, because a seal cannot be undone: an operator may have stopped the doubling just after it.
func (c *Split) apply(v *View, at ApplyContext) ApplyEffects {
	l := v.Cluster.Layout()
	_, busy := v.RetiringParent()
	switch {
	case l.IsRetired(c.Parent):
		return unchanged(v, Result{})
	case c.Parent != l.NextParent() || busy:
		return refused(v, fmt.Errorf("%w: it is not the turn of group %d to be split", ErrMap, RaftGroupOf(c.Parent)))
	}
	ch := newStateChange(v, at)
	ch.next.Cluster.Splits++
	ch.next.Cluster.Generation++
	for _, child := range l.Children(c.Parent) {
		ch.addChild(RaftGroupOf(child), v.DesiredReplicas(RaftGroupOf(c.Parent)))
	}
	ch.putCluster()
	ch.logOperation("partition %d is split: the cluster has %d partitions", l.AfterSplit().Number(c.Parent), l.Count()+1)
	return ch.finish(Result{})
}

func (c *stateChange) addChild(g storage.RaftGroupID, ofParent []Replica) {
	p := Placement{Group: g, Version: c.next.Cluster.Generation}
	for _, r := range ofParent {
		if id := c.newReplica(Replica{Group: g, Node: r.Node, Role: r.Role, Leader: r.Leader}); r.Role == Voter {
			p.FirstVoters = append(p.FirstVoters, id)
		} else {
			p.FirstLearners = append(p.FirstLearners, id)
		}
	}
	p.Voters = p.FirstVoters
	c.putPlacement(p)
}

// retireParent lets the nodes delete the last split's parent, once the leaders of both children have reported. A leader reports only
// after it has committed an entry, so a majority then has the child on disk. Until then, a replica may still need the parent's log.
func (c *stateChange) retireParent(v *View) {
	parent, ok := v.RetiringParent()
	if !ok {
		return
	}
	for _, child := range v.Cluster.Layout().Children(PartitionOf(parent)) {
		if p, _ := c.next.Placement(RaftGroupOf(child)); p.Term == 0 {
			return
		}
		if invariant.Broken(invariant.RetireEarly) {
			break
		}
	}
	for _, r := range v.RaftGroupReplicas(parent) {
		if n, _ := v.Node(r.Node); r.State == ReplicaErased || n.State == NodeRemoved {
			c.dropReplica(r)
		} else {
			r.State, r.Leader = ReplicaRetired, false
			c.putReplica(r)
		}
	}
	cloneOnce(&c.next.Placements, &c.cloned.placements)
	c.next.Placements = slices.DeleteFunc(c.next.Placements, func(p Placement) bool { return p.Group == parent })
	c.addRecord(Record{Key: placementRecord(Placement{Group: parent}).Key})
}

// SetDoubling changes the cluster's Doubling. It returns ErrStale if that has changed meanwhile.
func (c *Calls) SetDoubling(ctx context.Context, from, to Doubling) error {
	_, err := c.call(ctx, "set doubling", &SetDoubling{from, to}, func(v *View, _ *Result) bool { return v.Cluster.Doubling == to })
	return err
}

// Split replaces a sealed partition by its children.
func (c *Calls) Split(ctx context.Context, parent partition.ID) error {
	_, err := c.call(ctx, fmt.Sprintf("split group %d", RaftGroupOf(parent)), &Split{parent}, nil)
	return err
}
