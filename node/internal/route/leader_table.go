package route

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// leaderTable is the router's immutable view of the partition leaders.
type leaderTable struct {
	layout  partition.Layout
	seed    uint64
	targets []partitionTarget // by id; a retired partition's target is zero
	// allLocal is true if this node leads all partitions, so that nothing is forwarded.
	allLocal bool
	// anyRemote is true if another node leads at least one partition.
	anyRemote bool
	nodes     map[string]Node // without this node
	self      Node
}

// partitionOf returns the partition of a repository's plain name.
func (t *leaderTable) partitionOf(ns namespace.ID, repo []byte) repository.PartitionID {
	return t.layout.Of(partition.Hash(partition.Seed(t.seed, ns), repo))
}

// targetOf returns the target of a repository's partition.
func (t *leaderTable) targetOf(ns namespace.ID, repo string) *partitionTarget {
	return &t.targets[t.partitionOf(ns, []byte(repo))]
}

// live returns the targets of the live partitions.
func (t *leaderTable) live() []partitionTarget { return t.targets[t.layout.NextParent():] }

// partitionTarget is the destination of one partition's packets.
type partitionTarget struct {
	node             string
	term             uint64
	local, hasLeader bool
	link             *forwardLink // nil if the leader is local or unknown
	formerLinks      []formerLink
}

// formerLink is a link to a former leader that may have packets in flight. After a split, the link has counted them for an ancestor.
type formerLink struct {
	link      *forwardLink
	partition repository.PartitionID
}

func (f formerLink) drained() bool { return f.link.packetsInFlight(f.partition) == 0 }

// formerLinksDrained reports whether the former leaders have answered all packets of the partition.
func (t *partitionTarget) formerLinksDrained() bool {
	return !slices.ContainsFunc(t.formerLinks, func(f formerLink) bool { return f.link != t.link && !f.drained() })
}

// watchCluster rebuilds the table after each change in the cluster, until the router stops.
func (r *Router) watchCluster() {
	for {
		changed := r.cluster.Changed() // before the rebuild, so that no change is missed
		r.rebuildTable()
		if !cadence.Receive(r.ctx, changed) {
			return
		}
	}
}

// watchTable calls onChange after each rebuild of the table, until unwatch is called.
func (r *Router) watchTable(onChange func()) (unwatch func()) {
	key := &onChange
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tableWatchers[key] = onChange
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.tableWatchers, key)
	}
}

// rebuildTable builds a new table from the cluster's state, stores it and notifies the watchers.
func (r *Router) rebuildTable() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	old, layout := r.table.Load(), r.cluster.Layout()
	next := &leaderTable{
		layout: layout, seed: r.cfg.HashSeed, targets: make([]partitionTarget, layout.End()), allLocal: true, nodes: map[string]Node{}, self: r.cluster.Self(),
	}
	for _, n := range r.cluster.Nodes() {
		next.nodes[n.ID] = n
	}
	for p := range layout.Live() {
		t := &next.targets[p]
		leader, ok := r.cluster.Leader(p)
		t.node, t.term, t.local, t.hasLeader = leader.Node, leader.Term, leader.Local, ok
		if t.hasLeader && !t.local {
			n, known := next.nodes[t.node]
			if t.hasLeader = known; known {
				t.link = r.linkTo(n)
			}
			next.anyRemote = true
		}
		next.allLocal = next.allLocal && t.hasLeader && t.local
		if old != nil {
			t.formerLinks = r.formerLinks(old, formerLink{t.link, p})
		}
	}
	r.table.Store(next)
	r.publishRoutes(next)
	r.closeUnusedLinks(next)
	for _, onChange := range r.tableWatchers {
		onChange()
	}
}

// formerLinks returns the links, other than the current one, that may still have packets of its partition in flight. It
// also starts the timeout for a leader that has just been replaced.
func (r *Router) formerLinks(old *leaderTable, current formerLink) (list []formerLink) {
	p := current.partition.AncestorIn(old.layout)
	for _, f := range old.targets[p].formerLinks {
		if f != current && !f.drained() {
			list = append(list, f)
		}
	}
	if last := (formerLink{old.targets[p].link, p}); last.link != nil && last != current {
		list = append(list, last)
		r.scheduleAbandon(last.link, p)
	}
	return list
}

// scheduleAbandon abandons the packets of p that a former leader has not answered after
// Config.FormerLeaderTimeout, unless that node leads p again. The caller holds r.mu.
func (r *Router) scheduleAbandon(l *forwardLink, p repository.PartitionID) {
	r.spawn(func() {
		if cadence.Sleep(r.ctx, r.cfg.FormerLeaderTimeout) && r.table.Load().targets[p].link != l {
			l.abandon(p)
		}
	})
}

// leaderHint returns the public address of a partition's leader. It returns "" if the leader is
// unknown or is the node that has just refused the packet.
func (r *Router) leaderHint(p repository.PartitionID, refused string) string {
	t := r.table.Load()
	switch to := &t.targets[p]; {
	case !to.hasLeader || to.node == refused:
		return ""
	case to.local:
		return t.self.GRPCAddr
	default:
		return to.link.node.GRPCAddr
	}
}

// linkTo returns the link to a node, and creates it if necessary. The caller holds r.mu.
func (r *Router) linkTo(n Node) *forwardLink {
	if l := r.links[n.ID]; l != nil && l.node.PeerAddr == n.PeerAddr {
		return l
	} else if l != nil {
		r.spawn(l.close)
	}
	l := r.newLink(n)
	r.links[n.ID] = l
	return l
}

// closeUnusedLinks closes the links to nodes that have left or changed their address. The caller
// holds r.mu.
func (r *Router) closeUnusedLinks(t *leaderTable) {
	for id, l := range r.links {
		if n, ok := t.nodes[id]; !ok || n.PeerAddr != l.node.PeerAddr {
			delete(r.links, id)
			r.spawn(l.close)
		}
	}
}
