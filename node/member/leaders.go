package member

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// leaderRefreshInterval is how often the leaders are looked at, should no change have told.
const leaderRefreshInterval = time.Second

// leaderQueryInterval is how often the others are asked for leaders that this node does not
// hear of itself.
const leaderQueryInterval = 300 * time.Millisecond

// leadership is a leader, zero if none is known, and the term in which it leads.
type leadership struct {
	node identity.NodeID
	term uint64
}

// nodeAddresses is where a node is reached, by nodes and by clients.
type nodeAddresses struct {
	node       identity.NodeID
	peer, grpc string
}

// leaderTable is who leads the partitions and where the nodes are, as far as this node
// knows. Readers take what is there; the follower replaces it.
type leaderTable struct {
	mu         sync.Mutex
	partitions []leadership    // by partition
	nodes      []nodeAddresses // in the order of meta's
	changed    chan struct{}
}

// set says whether anything is new.
func (l *leaderTable) set(partitions []leadership, nodes []nodeAddresses) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Equal(l.partitions, partitions) && slices.Equal(l.nodes, nodes) {
		return false
	}
	l.partitions, l.nodes = slices.Clone(partitions), slices.Clone(nodes)
	if l.changed != nil {
		close(l.changed)
	}
	l.changed = make(chan struct{})
	return true
}

// Leader returns the node that leads a partition.
func (m *Member) Leader(partition uint16) (identity.NodeID, bool) {
	n, _, ok := m.LeaderIn(partition)
	return n, ok
}

// LeaderIn is Leader with the term in which the node leads.
func (m *Member) LeaderIn(partition uint16) (n identity.NodeID, term uint64, ok bool) {
	l := &m.leaders
	l.mu.Lock()
	defer l.mu.Unlock()
	if int(partition) >= len(l.partitions) || l.partitions[partition].node.IsZero() {
		return n, 0, false
	}
	return l.partitions[partition].node, l.partitions[partition].term, true
}

// LeadersChanged is closed when a partition has another leader than now, or a node is
// reached elsewhere: one that comes back can lead again before its new address is heard of.
func (m *Member) LeadersChanged() <-chan struct{} {
	l := &m.leaders
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

// leaderTableLoop keeps the table of leaders. Of groups without a replica here the others
// are asked.
func (m *Member) leaderTableLoop() {
	p := m.parts.Load()
	timer := time.NewTimer(leaderRefreshInterval)
	defer timer.Stop()
	var partitions []leadership
	var nodes []nodeAddresses
	reported := map[storage.GroupID]leadership{}
	queriedAt, throttle := time.Now(), &summaryThrottle{}
	for {
		v, hasRemoteGroups := p.Meta.View(), false
		partitions = partitions[:0]
		for i := range v.Cluster.Partitions {
			g := meta.PartitionGroup(i)
			n, here := m.leaderOf(p, v, g)
			if !here {
				n, hasRemoteGroups = reported[g], true
			}
			partitions = append(partitions, n)
		}
		nodes = m.appendNodeAddresses(v, nodes[:0])
		m.leaders.set(partitions, nodes)
		m.logSummary(throttle, p, v)
		if hasRemoteGroups && time.Since(queriedAt) > leaderQueryInterval {
			reported = m.queryLeaders(v)
			queriedAt = time.Now()
		}
		wait := cadence.Until(time.Now(), leaderRefreshInterval)
		if hasRemoteGroups {
			wait = leaderQueryInterval
		}
		timer.Reset(wait)
		select {
		case <-m.leaderChanged:
		case <-timer.C:
		case <-m.ctx.Done():
			return
		}
	}
}

// appendNodeAddresses appends where each node is reached.
func (m *Member) appendNodeAddresses(v *meta.View, to []nodeAddresses) []nodeAddresses {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		addr, _ := m.PeerAddress(n.ID)
		to = append(to, nodeAddresses{n.ID, addr, n.Addresses.GRPC})
	}
	return to
}

// Changed has the leaders looked at: a group has another one. It does not block.
func (m *Member) Changed(storage.GroupID) {
	select {
	case m.leaderChanged <- struct{}{}:
	default:
	}
}

// leaderOf says who leads a group of which this node has a replica.
func (m *Member) leaderOf(p *Parts, v *meta.View, g storage.GroupID) (l leadership, here bool) {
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

// queryLeaders asks all nodes what they lead.
func (m *Member) queryLeaders(v *meta.View) map[storage.GroupID]leadership {
	ctx, cancel := context.WithTimeout(m.ctx, leaderQueryInterval)
	defer cancel()
	return newestLeaders(v, m.Reports(ctx))
}

// newestLeaders are the groups' leaders by what nodes report. Of several terms the newest counts: a former leader may not know
// yet that there is another one.
func newestLeaders(v *meta.View, reports map[identity.NodeID]*peerv1.ReportResponse) map[storage.GroupID]leadership {
	reported := map[storage.GroupID]leadership{}
	for _, r := range reports {
		for _, x := range r.GetGroups() {
			g := storage.GroupID(x.GetGroup())
			if n, ok := v.NodeOf(g, storage.ReplicaID(x.GetLeader())); ok && x.GetTerm() >= reported[g].term {
				reported[g] = leadership{n, x.GetTerm()}
			}
		}
	}
	return reported
}
