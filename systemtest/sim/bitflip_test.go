package sim

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// bitFlip is a record in a partition's log or state that is corrupt on one node's disk. Every read
// of the record fails, and the first such read quarantines the replica. The cluster has at most one
// flip at a time.
type bitFlip struct {
	node     int
	ident    identity.NodeID
	group    storage.RaftGroupID
	store    func(*node) *memstore.Store
	key      []byte
	detected bool
}

// corruptRead is the panic value of a read that hit the flipped bit.
type corruptRead struct{ error }

// flipBit corrupts a record of raft group g on this node, if the group can afford to lose the
// replica.
func (n *node) flipBit(g storage.RaftGroupID, seed uint64) bool {
	w := n.w
	w.clearOverwrittenFlip()
	m := n.logModels[g]
	if g == meta.MetaGroup || w.flip != nil || w.anyDraining() ||
		!n.member || n.removed || m == nil || !w.oracle.groups[g].conf.Votes(m.id) || n.damaged[g] || !n.isExpendable(g) {
		return false
	}
	if x := w.group(n.id, int(g)); n.proc != nil && (x == nil || x.install != nil || x.incoming != nil) {
		return false
	}
	f := &bitFlip{node: n.id, ident: n.ident, group: g, store: func(n *node) *memstore.Store { return n.state }}
	lower, upper := repository.KeyRange(partitionOf(g))
	if seed%2 == 0 {
		const entries = 0x03
		f.store = func(n *node) *memstore.Store { return n.log }
		lower = binary.BigEndian.AppendUint32([]byte{entries}, uint32(g))
		upper = binary.BigEndian.AppendUint32([]byte{entries}, uint32(g+1))
	}
	keys := keysOf(w, f.store(n), lower, upper)
	if len(keys) == 0 {
		return false
	}
	f.key = keys[seed/2%uint64(len(keys))]
	f.store(n).Damage(f.key)
	n.damaged[g], w.flip = true, f
	w.trace("a bit of %d.%d flips: %x", n.id, g, f.key)
	return true
}

func keysOf(w *world, s *memstore.Store, lower, upper []byte) (keys [][]byte) {
	it, err := s.Iter(lower, upper)
	w.must(err)
	for ok := it.First(); ok; ok = it.Next() {
		keys = append(keys, append([]byte(nil), it.Key()...))
	}
	w.must(it.Close())
	return keys
}

// clearOverwrittenFlip clears the flip if its record was overwritten before any read detected it.
func (w *world) clearOverwrittenFlip() {
	if f := w.flip; f != nil && !f.detected && !f.store(w.nodes[f.node]).Damaged(f.key) {
		w.clearFlip()
	}
}

// clearFlip records that the corrupt record no longer exists.
func (w *world) clearFlip() {
	n := w.nodes[w.flip.node]
	n.olderLogs = nil // the older logs may contain the record
	n.damaged[w.flip.group] = false
	w.flip = nil
}

// caused reports whether the flip explains err in node n's replica of g. f may be nil.
func (f *bitFlip) caused(n *node, g storage.RaftGroupID, err error) bool {
	return f != nil && errors.Is(err, storage.ErrCorrupt) && f.node == n.id && f.group == g
}

// isFlipPanic reports whether the flipped bit caused a panic. Raft panics with a plain text when a
// read fails, so for other values it checks the replica's fault.
func (w *world) isFlipPanic(v any) bool {
	switch v.(type) {
	case corruptRead:
		return true
	case violation:
		return false
	}
	if w.flip == nil {
		return false
	}
	g := w.group(w.flip.node, int(w.flip.group))
	return g != nil && g.core != nil && errors.Is(g.core.LastDiskError(), storage.ErrCorrupt)
}

// quarantine permanently stops the replica with the flipped bit, as the engine does.
func (w *world) quarantine() {
	f := w.flip
	n := w.nodes[f.node]
	if n.proc == nil || n.ident != f.ident {
		w.violate("the bit of %d.%d that flipped was met, and the node does not run", f.node, f.group)
	}
	if g := n.proc.group(f.group); g != nil {
		n.proc.close(g)
	}
	n.proc.markQuarantined(f.group, n.logModels[f.group].id)
	f.detected = true
	w.detectedFlips++
	for _, c := range w.clients {
		if c.group == f.group && c.stream.node == n.id {
			c.reconnect(1 + n.id%w.settings.Nodes) // the node refuses its requests
		}
	}
}

// markQuarantined prevents a replica from running, also after restarts.
func (l *process) markQuarantined(g storage.RaftGroupID, id storage.ReplicaID) {
	l.w.trace("%d.%d is quarantined", l.id, g)
	l.w.oracle.rememberDurable(l.node, g)
	l.quarantined[g], l.everQuarantined[g] = id, id
}

// probeForDamage reads the records that the oracle is about to need. If one is corrupt, it panics
// before the oracle has changed its model.
func (o *oracle) probeForDamage(g *raftGroup, m *repository.Machine) {
	if f := o.w.flip; f == nil || f.node != g.proc.id || f.group != g.id {
		return
	}
	for _, repo := range o.w.repos(int(g.id)) {
		_, err := m.Packets([]byte(repo), 0, 1<<20, nil)
		o.w.must(err)
	}
}

// rememberDurable records which entries a replica has synced, just before the replica is lost. Such an entry may still be committed
// after the loss, because the leader still counts the replica's earlier acknowledgement.
func (o *oracle) rememberDurable(n *node, g storage.RaftGroupID) {
	m, t := n.logModels[g], o.groups[g]
	if m == nil {
		return
	}
	t.lostLogs = append(t.lostLogs, *m)
	t.onceDurableTo = max(t.onceDurableTo, m.synced.truncated)
	for i, term := range m.synced.list {
		index := m.synced.truncated + uint64(i) + 1
		if o.onMajority(g, index, term) {
			t.onceDurable[[2]uint64{index, term}] = true
		}
	}
}

var errFlipDetected = fmt.Errorf("a flipped bit was met: %w", storage.ErrCorrupt)
