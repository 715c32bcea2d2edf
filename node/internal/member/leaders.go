package member

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// leaderRefreshInterval is how often the leader table is refreshed without a notification.
const leaderRefreshInterval = time.Second

// leadership is a leader's node and term. The node is zero if the leader is unknown.
type leadership struct {
	node identity.NodeID
	term uint64
}

// nodeAddresses holds a node's addresses for other nodes (peer) and for clients (grpc).
type nodeAddresses struct {
	node       identity.NodeID
	peer, grpc string
}

// leaderTable holds the known partition leaders and node addresses. leaderTableLoop is its only
// writer.
type leaderTable struct {
	mu         sync.Mutex
	partitions []leadership    // indexed by partition id; every split makes it longer
	nodes      []nodeAddresses // in the order of meta's view
	changed    chan struct{}
}

func (l *leaderTable) set(partitions []leadership, nodes []nodeAddresses) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Equal(l.partitions, partitions) && slices.Equal(l.nodes, nodes) {
		return
	}
	l.partitions, l.nodes = slices.Clone(partitions), slices.Clone(nodes)
	if l.changed != nil {
		close(l.changed)
	}
	l.changed = make(chan struct{})
}

// Leader returns the node that leads a partition. A partition that has been split has no leader.
func (m *Member) Leader(partition uint16) (identity.NodeID, bool) {
	n, _, ok := m.LeaderIn(partition)
	return n, ok
}

// LeaderIn is like Leader, but also returns the leader's term.
func (m *Member) LeaderIn(partition uint16) (n identity.NodeID, term uint64, ok bool) {
	l := &m.leaders
	l.mu.Lock()
	defer l.mu.Unlock()
	if int(partition) >= len(l.partitions) || l.partitions[partition].node.IsZero() {
		return n, 0, false
	}
	return l.partitions[partition].node, l.partitions[partition].term, true
}

// LeadersChanged returns a channel that is closed when the layout, a partition's leader or a node's address
// changes. Addresses count because a restarted node can become leader before its new address is
// known.
func (m *Member) LeadersChanged() <-chan struct{} {
	l := &m.leaders
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

// leaderTableLoop keeps the leader table current. For a partition without a local replica, it watches the nodes that have one.
func (m *Member) leaderTableLoop() {
	p := m.components.Load()
	var partitions []leadership
	var nodes []nodeAddresses
	watches, last, throttle := leaderWatches{}, lastLeaders{}, &summaryThrottle{}
	for {
		m.ownLeaders.set(leadersOfReplicas(p.Engine))
		v := p.Meta.View()
		reported, ignored := m.reportedLeaders(v, watches)
		var sources map[identity.NodeID]bool
		partitions, sources = m.appendLeaders(p, v, reported, partitions[:0])
		nodes = m.appendNodeAddresses(v, nodes[:0])
		m.leaders.set(partitions, nodes)
		m.updateWatches(watches, sources, nodes)
		ofMeta, _ := m.leaderOf(p, v, meta.MetaGroup)
		for n := range last.update(ofMeta, partitions) {
			m.tasks.Go(func() { m.giveUpIfSilent(n) })
		}
		m.logSummary(throttle, p, v)
		wait := cadence.Until(time.Now(), leaderRefreshInterval)
		if ignored {
			wait = silenceCheckInterval
		}
		if !cadence.SleepOrWake(m.ctx, wait, m.leaderChanged) {
			return
		}
	}
}

// appendLeaders appends the leader of each partition id. It also returns the nodes to watch: those that run a replica of a
// partition of which this node has none.
func (m *Member) appendLeaders(p *Components, v *meta.View, reported map[storage.RaftGroupID]leadership, to []leadership) ([]leadership, map[identity.NodeID]bool) {
	layout, sources := v.Cluster.Layout(), map[identity.NodeID]bool{}
	for id := range layout.End() {
		if layout.IsRetired(id) { // its raft group may still run, but serves nothing
			to = append(to, leadership{})
			continue
		}
		g := meta.RaftGroupOf(id)
		leader, here := m.leaderOf(p, v, g)
		if !here {
			leader = reported[g]
			for _, r := range v.RaftGroupReplicas(g) {
				if n, _ := v.Node(r.Node); r.State.Runs() && n.State != meta.NodeRemoved && r.Node != m.cfg.Identity.Node {
					sources[r.Node] = true
				}
			}
		}
		to = append(to, leader)
	}
	return to, sources
}

// appendNodeAddresses appends the addresses of each node.
func (m *Member) appendNodeAddresses(v *meta.View, to []nodeAddresses) []nodeAddresses {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		addr, _ := m.PeerAddress(n.ID)
		to = append(to, nodeAddresses{n.ID, addr, n.Addresses.GRPC})
	}
	return to
}

// NotifyLeaderChanged signals that a group has a new leader, and triggers a refresh of the leader table. It
// does not block.
func (m *Member) NotifyLeaderChanged(storage.RaftGroupID) {
	cadence.Wake(m.leaderChanged)
}

// leaderOf returns a group's leader according to the local replica. here is false if there is no
// working local replica.
func (m *Member) leaderOf(p *Components, v *meta.View, g storage.RaftGroupID) (l leadership, here bool) {
	st := p.Engine.Status(g)
	if st.Err != nil || st.Conf.Empty() {
		return l, false
	}
	if st.Leader != 0 {
		l.node, _ = v.NodeOf(g, st.Leader)
		l.term = st.Term
	}
	return l, true
}

// newestLeaders returns each group's leader according to the reports. The highest term wins,
// because a former leader may not know yet that it was replaced.
func newestLeaders(v *meta.View, reports [][]*peerv1.GroupReport) map[storage.RaftGroupID]leadership {
	reported := map[storage.RaftGroupID]leadership{}
	for _, r := range reports {
		for _, x := range r {
			g := storage.RaftGroupID(x.GetGroup())
			if n, ok := v.NodeOf(g, storage.ReplicaID(x.GetLeader())); ok && x.GetTerm() >= reported[g].term {
				reported[g] = leadership{n, x.GetTerm()}
			}
		}
	}
	return reported
}
