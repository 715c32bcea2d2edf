package client

import (
	"maps"

	"github.com/waystation/waystation/messages/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// leaderMap is who leads what, put together from what nodes said. It does not change.
type leaderMap struct {
	cluster string
	seed    uint64
	leaders []partitionLeader // by partition
	addrs   map[string]string // of nodes, as they are advertised, where that is an address
}

// partitionLeader is a partition's, "" while none is known.
type partitionLeader struct {
	node string
	term uint64
}

// maxPartitions is the most that a cluster may have.
const maxPartitions = 1 << 16

// validRoutes says whether a node's word makes sense.
func validRoutes(r *waystationv1.Routes) bool {
	for _, p := range r.GetPartitions() {
		if int(p.GetLeader()) > len(r.GetNodes()) {
			return false
		}
	}
	n := len(r.GetPartitions())
	return r.GetClusterId() != "" && r.GetNodeId() != "" && n > 0 && n <= maxPartitions
}

// merge returns a with a node's word in it. Of a partition's leaders that of the
// higher term counts: a node that slept says what was true when it fell asleep.
// It returns a itself where nothing is new.
func (m *leaderMap) merge(r *waystationv1.Routes) *leaderMap {
	next := &leaderMap{cluster: r.GetClusterId(), seed: r.GetHashSeed(), addrs: make(map[string]string)}
	for _, n := range r.GetNodes() {
		if isDialable(n.GetGrpc()) && len(next.addrs) < maxTargets {
			next.addrs[n.GetId()] = n.GetGrpc()
		}
	}
	next.leaders = make([]partitionLeader, len(r.GetPartitions()))
	fresh := m == nil || m.cluster != next.cluster || m.seed != next.seed || len(m.leaders) != len(next.leaders)
	if !fresh {
		copy(next.leaders, m.leaders)
	}
	changed := fresh || !maps.Equal(m.addrs, next.addrs)
	for i, p := range r.GetPartitions() {
		l := &next.leaders[i]
		if p.GetLeader() == 0 || l.node != "" && p.GetTerm() <= l.term {
			continue
		}
		*l = partitionLeader{node: r.GetNodes()[p.GetLeader()-1].GetId(), term: p.GetTerm()}
		changed = true
	}
	if !changed {
		return m
	}
	return next
}

// partitionOf is where a lane's repository lies. The hash is kept in the lane.
func (m *leaderMap) partitionOf(l *publishLane) int {
	if !l.hashed || l.hashSeed != m.seed {
		l.partitionHash, l.hashSeed, l.hashed = partition.HashString(m.seed, l.repo), m.seed, true
	}
	return partition.At(l.partitionHash, len(m.leaders))
}

// mergeRoutes takes a node's word in. A node at an address that the caller gave is
// believed about which cluster this is; one that was only heard of is not. It says
// whether the node belongs to the cluster.
func (c *Client) mergeRoutes(r *waystationv1.Routes, fromSeed bool) bool {
	c.leaderMapMu.Lock()
	old := c.leaderMap.Load()
	if old != nil && old.cluster != r.GetClusterId() && !fromSeed {
		c.leaderMapMu.Unlock()
		return false
	}
	next := old.merge(r)
	c.leaderMap.Store(next)
	c.leaderMapMu.Unlock()
	if next == old {
		return true
	}
	for _, addr := range next.addrs {
		for _, cs := range c.connSets {
			cs.addTarget(addr)
		}
	}
	for _, p := range c.publishers {
		p.updateLeaderMap()
	}
	return true
}
