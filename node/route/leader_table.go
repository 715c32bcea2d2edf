package route

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// leaderTable is who leads what, as the router goes by it. It does not change.
type leaderTable struct {
	targets []partitionTarget // by partition
	// allLocal says that this node leads all partitions: nothing is to be routed.
	allLocal bool
	// anyRemote says that another node leads one.
	anyRemote bool
	nodes     map[string]Node // but for this one
	self      Node
}

// partitionTarget is where a partition's packets go.
type partitionTarget struct {
	node             string
	term             uint64
	local, hasLeader bool
	link             *forwardLink   // nil if local or not ok
	formerLinks      []*forwardLink // that had packets in flight when they were targets
}

// formerLinksDrained says that nothing is in flight to a former target.
func (t *partitionTarget) formerLinksDrained(p repository.PartitionID) bool {
	for _, l := range t.formerLinks {
		if l != t.link && l.packetsInFlight(p) > 0 {
			return false
		}
	}
	return true
}

// watchCluster keeps the table up to date, and gives former leaders their time.
func (r *Router) watchCluster() {
	for {
		changed := r.cluster.Changed() // asked first: what changes after it is seen next
		r.rebuildTable()
		select {
		case <-changed:
		case <-r.stopping:
			return
		}
	}
}

// watchTable has told called after each new table, until forget is called.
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

// rebuildTable makes the next table.
func (r *Router) rebuildTable() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	old := r.table.Load()
	next := &leaderTable{targets: make([]partitionTarget, r.cfg.Partitions), allLocal: true, nodes: map[string]Node{}, self: r.cluster.Self()}
	for _, n := range r.cluster.Nodes() {
		next.nodes[n.ID] = n
	}
	for i := range next.targets {
		p := repository.PartitionID(i)
		t := &next.targets[i]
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
			t.formerLinks = r.formerLinks(&old.targets[i], t, p)
		}
	}
	r.table.Store(next)
	r.publishRoutes(next)
	r.closeUnusedLinks(next)
	for _, onChange := range r.tableWatchers {
		onChange()
	}
}

// formerLinks lists what may still have packets of p in flight besides the new target.
func (r *Router) formerLinks(old, next *partitionTarget, p repository.PartitionID) (list []*forwardLink) {
	candidates := old.formerLinks
	if old.link != nil && old.link != next.link {
		candidates = append(candidates[:len(candidates):len(candidates)], old.link)
		r.scheduleAbandon(old.link, p)
	}
	for _, l := range candidates {
		if l != next.link && (l == old.link || l.packetsInFlight(p) > 0) {
			list = append(list, l)
		}
	}
	return list
}

// scheduleAbandon abandons what a former leader has not answered when its time is over,
// unless it leads again. The caller holds r.mu.
func (r *Router) scheduleAbandon(l *forwardLink, p repository.PartitionID) {
	r.spawn(func() {
		timer := time.NewTimer(r.cfg.FormerLeaderTimeout)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-r.stopping:
			return
		}
		if r.table.Load().targets[p].link != l {
			l.abandon(p)
		}
	})
}

// leaderHint is the public address of a partition's leader, if that is known and is
// not the node that refused a packet of it.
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

// linkTo returns the link to a node, made if need be. The caller holds r.mu.
func (r *Router) linkTo(n Node) *forwardLink {
	if l := r.links[n.ID]; l != nil && l.node.PeerAddr == n.PeerAddr {
		return l
	} else if l != nil {
		r.retireLink(l)
	}
	l := r.newLink(n)
	r.links[n.ID] = l
	return l
}

// closeUnusedLinks closes the links to nodes that are gone. The caller holds r.mu.
func (r *Router) closeUnusedLinks(t *leaderTable) {
	for id, l := range r.links {
		if n, ok := t.nodes[id]; !ok || n.PeerAddr != l.node.PeerAddr {
			delete(r.links, id)
			r.retireLink(l)
		}
	}
}

// retireLink closes a link without waiting for it. The caller holds r.mu.
func (r *Router) retireLink(l *forwardLink) {
	r.spawn(l.close)
}
