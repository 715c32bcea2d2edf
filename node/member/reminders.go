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
	"github.com/waystation/waystation/storage"
)

// A data folder may be older than what its node acknowledged: a virtual machine went
// back to a snapshot, a disk image was restored. Its replicas would vote and count as
// copies without what they have forgotten. So nodes remember what each other's replicas
// acknowledged (cluster.Engine.Acked), and say it in the hello of each connection; a node
// that starts lets its replicas take part only once it has a hello of each other node,
// or that one could not be reached for askLimit.

const (
	// helloWait is how long a node that starts waits for those that it cannot reach.
	helloWait = 2 * time.Second
	// helloPollInterval is how often it looks.
	helloPollInterval = 10 * time.Millisecond
)

// peerAcks are what other nodes know of this one's replicas.
type peerAcks struct {
	mu        sync.Mutex
	helloFrom map[identity.NodeID]bool
	pending   []replica.Acked // until there is an engine
	engine    *cluster.Engine
}

// onHello takes what a peer knows.
func (m *Member) onHello(h transport.Hello) {
	var known []replica.Acked
	if h.Acked != "" { // older builds do not say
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
		e.Remind(known)
	}
}

// forwardPendingAcks hands on to the engine what was said before there was one.
func (m *Member) forwardPendingAcks(e *cluster.Engine) {
	r := &m.peerAcks
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Remind(r.pending)
	r.engine, r.pending = e, nil
}

// ackedForHello is what this node tells another one in its hello: what it knows of the replicas on that node. A hello has room for those
// of all partitions that a cluster may have, but not for the replicas of all nodes.
func (m *Member) ackedForHello(of identity.NodeID) string {
	m.peerAcks.mu.Lock()
	e := m.peerAcks.engine
	m.peerAcks.mu.Unlock()
	var all []replica.Acked
	if e != nil {
		all = e.Acked()
	} else if b := m.membership.Load(); b != nil {
		for g := range b.Partitions + 1 {
			list, err := cluster.StoredAcked(m.cfg.Log, storage.GroupID(g))
			if err != nil {
				m.log.Warn("cannot read what other nodes' replicas acknowledged", "group", g, "err", err)
			}
			all = append(all, list...)
		}
	}
	list := ackedBy(m.view(), of, all)
	text := cluster.AppendAcked(nil, list)
	if n := len(list); len(text) > transport.MaxAcked {
		for ; len(text) > transport.MaxAcked; text = cluster.AppendAcked(nil, list[:n]) {
			n = n * transport.MaxAcked / len(text)
		}
		m.log.Warn("a node is not told of all that its replicas may have acknowledged: there are too many", "node", of, "replicas", len(list), "told", n)
	}
	if len(list) == 0 {
		return ""
	}
	return string(text)
}

// ackedBy returns what was acknowledged by the replicas on a node, and behind it, what was by replicas that v does not know yet: they may
// be on any node.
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

// view is the cluster as this node knows it.
func (m *Member) view() *meta.View {
	if m.cfg.View == nil {
		return &meta.View{}
	}
	return m.cfg.View()
}

// admitReplicas asks the other nodes, and then lets the replicas take part.
func (m *Member) admitReplicas(e *cluster.Engine, store *meta.Store) {
	tick := time.NewTicker(helloPollInterval)
	defer tick.Stop()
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
		select {
		case <-tick.C:
		case <-m.ctx.Done():
			return
		}
	}
	e.Admit()
	m.admitted.Store(true)
	m.notifyMapChanged()
}

// nodesWithoutHello lists the nodes that have not said hello yet. known is false while the
// state of the cluster is not as new as this node's log. called are those to which a
// connection was asked for.
func (m *Member) nodesWithoutHello(e *cluster.Engine, store *meta.Store, called map[identity.NodeID]bool) (names []string, known bool) {
	if st := e.Status(meta.MetaGroup); st.Err == nil && st.Applied < st.Commit {
		return nil, false
	}
	for _, n := range store.View().NodesIn(meta.NodeJoining, meta.NodeActive, meta.NodeDraining) {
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
