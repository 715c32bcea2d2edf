package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// reconcileLoop starts the replicas that the placement map assigns to this node, and deletes those
// that meta has given up. It never deletes a replica on its own authority.
func (m *Member) reconcileLoop() {
	cadence.Repeat(m.ctx, reconcileInterval, m.mapChanged, m.reconcile)
}

func (m *Member) reconcile() {
	p := m.components.Load()
	m.replaceStaleMetaReplica(p)
	m.replaceUnlistedMetaReplica(p)
	v := p.Meta.View()
	if !v.Created() {
		return
	}
	for _, n := range v.Nodes {
		switch {
		case n.ID == m.cfg.Identity.Node:
		case n.State == meta.NodeRemoved:
			m.transport.Forget(n.ID)
		default:
			m.transport.Connect(n.ID)
		}
	}
	m.allowRests(v)
	m.failIfRemoved(p, v)
	m.failIfIncompatible(v)
	// Delete first: a node has one replica per group, so the old one must be gone before its
	// successor starts.
	v = m.deleteStaleReplicas(p, v)
	replicas := slices.DeleteFunc(v.ReplicasOn(m.cfg.Identity.Node), func(r meta.Replica) bool { return p.HeldBySplit != nil && p.HeldBySplit(v, r) })
	for _, r := range replicas {
		if !r.State.Runs() {
			m.deleteAndReport(p, v, r)
		}
	}
	for _, r := range replicas {
		if r.State.Runs() {
			m.ensureReplica(p, r)
		}
	}
}

// NotifyReleased signals that Callbacks.HeldBySplit may now return false for a replica. It does not block.
func (m *Member) NotifyReleased() { cadence.Wake(m.mapChanged) }

// replaceUnlistedMetaReplica replaces a meta replica that was quarantined before it had applied
// this node's join. The view does not list that replica, and never will.
func (m *Member) replaceUnlistedMetaReplica(p *Components) {
	st := p.Engine.Status(meta.MetaGroup)
	if _, listed := p.Meta.View().Replica(meta.MetaGroup, st.Replica); !listed && errors.Is(st.Err, cluster.ErrQuarantined) {
		m.ensureReplica(p, meta.Replica{Group: meta.MetaGroup, ID: st.Replica})
	}
}

// failIfRemoved stops a removed node once its partition replicas are deleted. It also stops a node
// that its peers refuse as removed or as a copy.
func (m *Member) failIfRemoved(p *Components, v *meta.View) {
	self, _ := v.Node(m.cfg.Identity.Node)
	m.failIfSuperseded(self)
	if self.State == meta.NodeRemoved && len(p.Engine.Groups()) <= 1 {
		m.cfg.Fatal(errRemoved)
		return
	}
	for _, s := range m.transport.Peers() {
		switch r, refused := errors.AsType[*transport.Refusal](s.Err); {
		case !refused || !r.ByPeer:
		case errors.Is(r, transport.ErrRemoved):
			m.cfg.Fatal(fmt.Errorf("%w: %w", errRemoved, s.Err))
			return
		case errors.Is(r, transport.ErrCopied) && !m.startRecorded.Load():
			// The peers have seen a copy with the same boot counter. failRefused raises the counter for
			// the next start.
			m.failRefused(permanentRefusal(fmt.Errorf("%w: %w", meta.ErrCopy, r)))
			return
		}
	}
}

// failIfIncompatible stops a starting node if all other members refuse it as an incompatible build.
// It keeps waiting if meta has recorded this start, or if any member may be compatible.
func (m *Member) failIfIncompatible(v *meta.View) {
	if m.startRecorded.Load() {
		return
	}
	why := map[identity.NodeID]error{}
	for _, s := range m.transport.Peers() {
		if errors.Is(s.Err, transport.ErrIncompatible) {
			why[s.Node] = s.Err
		}
	}
	var all []error
	for _, n := range v.Members() {
		if n.ID == m.cfg.Identity.Node {
			continue
		}
		if why[n.ID] == nil {
			return
		}
		all = append(all, why[n.ID])
	}
	if len(all) > 0 {
		m.cfg.Fatal(fmt.Errorf("%w: %w", ErrRefused, errors.Join(all...)))
	}
}

// removedRemedy is the advice for a removed node. The node cannot tell a `remove` from a `recover`, which may have lost its packets.
const removedRemedy = "to join again it needs a new --data-dir. If `recover` has removed it, keep this folder, which may have packets that the cluster lacks (docs/operate/recovery.md)"

var errRemoved = errors.New("this node was removed from its cluster; " + removedRemedy)

// ensureReplica starts a desired replica that is not running, or asks meta to replace a quarantined
// one. It asks only after meta has recorded this start, because this folder may be a copy whose
// original has healthy replicas.
func (m *Member) ensureReplica(p *Components, r meta.Replica) {
	st := p.Engine.Status(r.Group)
	switch {
	case errors.Is(st.Err, cluster.ErrNoGroup):
		if live, err := m.isLiveInLog(r); err == nil && !live && !m.startupHoldEnded.Load() {
			return // the folder may have been rolled back, which only the peers know: wait for endStartupHold
		}
		if err := m.startReplica(p, r.Group, r.ID); err != nil && m.ctx.Err() == nil && !errors.Is(err, cluster.ErrQuarantined) { // the engine logs a quarantine
			m.log.Error("replica does not start", slog.Any("group", r.Group), slog.Any("replica", r.ID), slog.Any("err", err), cluster.StopEvent(r.Group, m.cfg.View().Cluster.PartitionNumber, err))
		}
	case st.Replica == r.ID && errors.Is(st.Err, cluster.ErrQuarantined) && m.startRecorded.Load():
		if self, _ := p.Meta.View().Node(m.cfg.Identity.Node); r.Group != meta.MetaGroup && self.Life != m.cfg.Identity.Life {
			return // the meta replica may have been replaced too, and the saved packets need its names of the namespaces
		}
		if err := p.SaveLostEntries(r.Group); err != nil {
			m.log.Error("replica is not replaced yet", "group", r.Group, "replica", r.ID, "err", err)
			return
		}
		m.replaceQuarantined(p, r, st.Err)
	}
}

// startReplica starts a replica. The founder's first replicas create their groups. All other
// replicas join, and catch up from their leaders.
func (m *Member) startReplica(p *Components, g storage.RaftGroupID, id storage.ReplicaID) error {
	b := m.Membership()
	if b.Founder && id <= meta.FirstReplica+storage.ReplicaID(b.Partitions) {
		return p.Engine.AddGroup(g, id, p.Machine(g))
	}
	return p.Engine.JoinGroup(g, id, p.Machine(g))
}

// replaceQuarantined asks meta for a successor of a damaged replica. A successor of the meta
// replica starts at once, because this node receives no map updates without it.
func (m *Member) replaceQuarantined(p *Components, r meta.Replica, why error) {
	err := m.callMeta(func(ctx context.Context) error {
		next, err := p.Calls.ReplaceReplica(ctx, r.Group, r.ID, why.Error())
		if err == nil && r.Group == meta.MetaGroup && next > r.ID {
			err = m.switchMetaReplica(p, next)
		}
		return err
	})
	switch {
	case errors.Is(err, meta.ErrNeededForMajority):
		m.log.Error("replica is damaged and cannot be replaced: its group has no majority of copies without it. Bring the nodes back that have others; "+
			"or stop this node and check what `recover --data-dir DIR` can save, or `restore` a backup",
			"group", r.Group, "partition", m.cfg.View().Cluster.PartitionNumber(r.Group), "replica", r.ID, "why", why)
	case err != nil:
		m.log.Error("quarantined replica is not replaced", "group", r.Group, "replica", r.ID, "why", why, "err", err)
	}
}

// deleteAndReport deletes a replica and reports the deletion to meta.
func (m *Member) deleteAndReport(p *Components, v *meta.View, r meta.Replica) {
	if err := m.deleteReplica(p, v, r); err != nil {
		if m.ctx.Err() == nil {
			m.log.Error("replica is not deleted", "group", r.Group, "replica", r.ID, "err", err)
		}
		return
	}
	if r.State == meta.ReplicaErased {
		return // already reported
	}
	err := m.callMeta(func(ctx context.Context) error { return p.Calls.ReplicaGone(ctx, r.Group, r.ID) })
	if err != nil && m.ctx.Err() == nil {
		m.log.Warn("cannot report a deleted replica to meta", "group", r.Group, "replica", r.ID, "err", err)
	}
}

func (m *Member) deleteReplica(p *Components, v *meta.View, r meta.Replica) error {
	if p.Engine.Status(r.Group).Replica != r.ID {
		live, err := m.isLiveInLog(r)
		if err != nil || !live {
			return err
		}
		// The replica is not running in this process. Start it, so that the engine can delete it
		// cleanly.
		if err := m.startReplica(p, r.Group, r.ID); err != nil && !errors.Is(err, cluster.ErrQuarantined) {
			return err
		}
	}
	if r.Group == meta.MetaGroup {
		return m.deleteMetaReplica(p, v)
	}
	return m.removeFromEngine(p, r.Group)
}

// removeFromEngine deletes a replica after saving the entries that only it has.
func (m *Member) removeFromEngine(p *Components, g storage.RaftGroupID) error {
	if err := m.saveLostEntries(p, g); err != nil {
		return err
	}
	return p.Engine.RemoveGroup(g)
}

// saveLostEntries saves the entries that the local replica of g has but its group has lost.
func (m *Member) saveLostEntries(p *Components, g storage.RaftGroupID) error {
	if err := m.compareWithGroup(p, g); err != nil {
		return err
	}
	return p.SaveLostEntries(g)
}

// deleteMetaReplica deletes the local meta replica and starts its successor in one step, because
// the deletion also discards this node's copy of the map.
func (m *Member) deleteMetaReplica(p *Components, v *meta.View) error {
	next, ok := v.ReplicaOn(meta.MetaGroup, m.cfg.Identity.Node)
	if !ok {
		return nil // the node was removed: it stops and keeps its data
	}
	return m.switchMetaReplica(p, next)
}

// switchMetaReplica replaces the local meta replica with the replica next.
func (m *Member) switchMetaReplica(p *Components, next storage.ReplicaID) error {
	if err := m.saveLostEntries(p, meta.MetaGroup); err != nil {
		return err // do not save the record yet: with it, a restart would delete the old replica
	}
	b := *m.Membership()
	b.Replica = next
	if err := SaveMembership(m.cfg.Log, b); err != nil {
		return err
	}
	m.membership.Store(&b)
	if err := p.Engine.RemoveGroup(meta.MetaGroup); err != nil {
		return err
	}
	return p.Engine.JoinGroup(meta.MetaGroup, next, p.Meta)
}

// isLiveInLog reports whether the log has a live record of the replica.
func (m *Member) isLiveInLog(r meta.Replica) (bool, error) {
	list, err := m.cfg.Log.Replicas()
	if err != nil {
		return false, fmt.Errorf("read replica records: %w", err)
	}
	for _, x := range list {
		if x.Group == r.Group && x.Replica == r.ID {
			return x.State == storage.ReplicaLive, nil
		}
	}
	return false, nil
}
