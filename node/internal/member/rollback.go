package member

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// This file detects a data folder that was rolled back, for example by restoring a VM snapshot or a
// disk image. Its replicas would vote and count as copies although they have lost acknowledged
// entries. So each node remembers what the other nodes' replicas have acknowledged
// (cluster.Engine.Acked), and sends that in the hello of each connection. A starting node admits
// its replicas only after it has a hello from every other node, or after helloWait.

const (
	// helloWait is how long a starting node waits for hellos from unreachable nodes.
	helloWait = 2 * time.Second
	// helloPollInterval is how often it checks for them.
	helloPollInterval = 10 * time.Millisecond
)

// peerAcks collects what other nodes know about the acknowledgements of this node's replicas.
type peerAcks struct {
	mu        sync.Mutex
	helloFrom map[identity.NodeID]bool
	pending   []replica.Acked // buffered until Attach sets engine
	engine    *cluster.Engine
}

// onHello passes the acknowledgements in a peer's hello to the engine, or buffers them.
func (m *Member) onHello(h transport.Hello) {
	var known []replica.Acked
	if h.Acked != "" {
		var err error
		if known, err = cluster.ParseAcked([]byte(h.Acked)); err != nil {
			m.log.Warn("unreadable message from a peer about what this node's replicas acknowledged: update the older build", "peer", h.Name, "err", err)
		}
	}
	r := &m.peerAcks
	r.mu.Lock()
	if r.helloFrom == nil {
		r.helloFrom = map[identity.NodeID]bool{}
	}
	r.helloFrom[h.Node] = true
	e := r.engine
	if e == nil {
		for _, a := range known {
			r.pending, _ = replica.MergeAcked(r.pending, a)
		}
	}
	r.mu.Unlock()
	if e != nil {
		e.CheckAcked(known)
	}
}

// forwardPendingAcks passes the buffered acknowledgements to the engine.
func (m *Member) forwardPendingAcks(e *cluster.Engine) {
	r := &m.peerAcks
	r.mu.Lock()
	defer r.mu.Unlock()
	e.CheckAcked(r.pending)
	r.engine, r.pending = e, nil
}

// ackedForHello encodes the known acknowledgements of the replicas on one node, for the hello to
// that node. A hello has room for one replica of each possible partition, but not for the replicas
// of all nodes.
func (m *Member) ackedForHello(of identity.NodeID) string {
	m.peerAcks.mu.Lock()
	e := m.peerAcks.engine
	m.peerAcks.mu.Unlock()
	var all []replica.Acked
	if e != nil {
		all = e.Acked()
	} else if b := m.membership.Load(); b != nil {
		for _, g := range m.storedGroups(b) {
			list, err := cluster.StoredAcked(m.cfg.Log, g)
			if err != nil {
				m.log.Warn("cannot read what other nodes' replicas acknowledged", "group", g, "err", err)
			}
			all = append(all, list...)
		}
	}
	list := ackedBy(m.cfg.View(), of, all)
	text := cluster.AppendAcked(nil, list)
	if n := len(list); len(text) > transport.MaxAcked {
		for ; len(text) > transport.MaxAcked; text = cluster.AppendAcked(nil, list[:n]) {
			n = n * transport.MaxAcked / len(text)
		}
		m.log.Warn("too many replicas for one hello: the node receives only some of their acknowledgements", "node", of, "replicas", len(list), "told", n)
	}
	if len(list) == 0 {
		return ""
	}
	return string(text)
}

// storedGroups returns the raft groups about which the data folder may have records. It does not need meta's view, which may be behind.
func (m *Member) storedGroups(b *Membership) (groups []storage.RaftGroupID) {
	for g := range storage.RaftGroupID(b.Partitions) + 1 {
		groups = append(groups, g)
	}
	records, _ := m.cfg.Log.Replicas() // reconcile reports the error
	for _, r := range records {
		if r.Group > storage.RaftGroupID(b.Partitions) && r.State == storage.ReplicaLive {
			groups = append(groups, r.Group)
		}
	}
	return groups
}

// ackedBy returns the acknowledgements of the replicas on node n. It appends those of replicas that
// v does not know yet, because they may be on any node.
func ackedBy(v *meta.View, n identity.NodeID, all []replica.Acked) []replica.Acked {
	nodes := make(map[storage.ReplicaID]identity.NodeID, len(v.Replicas))
	for _, r := range v.Replicas {
		nodes[r.ID] = r.Node
	}
	var list, unknown []replica.Acked
	for _, a := range all {
		if on, known := nodes[a.Replica]; !known {
			unknown = append(unknown, a)
		} else if on == n {
			list = append(list, a)
		}
	}
	return append(list, unknown...)
}

// endStartupHold waits for the other nodes' hellos, and then lets the local replicas take part in
// raft.
func (m *Member) endStartupHold(e *cluster.Engine, store *meta.Store) {
	begin, called := time.Now(), map[identity.NodeID]bool{}
	for {
		missing, known := m.nodesWithoutHello(e, store, called)
		if known && len(missing) == 0 {
			break
		}
		if time.Since(begin) > helloWait {
			m.log.Warn("these nodes cannot be asked whether this data folder was rolled back: its replicas start without their answer", "nodes", missing)
			break
		}
		if !cadence.Sleep(m.ctx, helloPollInterval) {
			return
		}
	}
	e.EndStartupHold()
	m.startupHoldEnded.Store(true)
	cadence.Wake(m.mapChanged)
}

// nodesWithoutHello returns the names of the members that have not sent a hello yet. known is false
// while the local meta replica has not applied all committed entries. It connects to each member
// once, and records that in called.
func (m *Member) nodesWithoutHello(e *cluster.Engine, store *meta.Store, called map[identity.NodeID]bool) (names []string, known bool) {
	if st := e.Status(meta.MetaGroup); st.Err == nil && st.Applied < st.Commit {
		return nil, false
	}
	for _, n := range store.View().Members() {
		if n.ID == m.cfg.Identity.Node {
			continue
		}
		if !called[n.ID] {
			called[n.ID] = true
			m.transport.Connect(n.ID)
		}
		m.peerAcks.mu.Lock()
		met := m.peerAcks.helloFrom[n.ID]
		m.peerAcks.mu.Unlock()
		if !met {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names, true
}
