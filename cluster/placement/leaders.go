package placement

import (
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// assignLeaders chooses the preferred leader of each group. If a single leader is requested and one node can lead every
// group, that node leads them all. Otherwise the leaderships are spread, as evenly as possible: ideally, no candidate
// leads two more groups than another. Current leaders are kept where possible. A moving group counts towards the
// balance, but its leader changes only if a candidate is in a better zone.
func (p *planner) assignLeaders(targets []groupTarget) {
	b := leaderBalancer{leaderCount: map[*memberNode]int{}}
	for i := range targets {
		l := p.leadershipOf(&targets[i])
		if l.leader != nil {
			b.leaderCount[l.leader]++
		}
		b.groups = append(b.groups, l)
	}
	if !p.singleLeader || p.activeCount > p.replication || !b.assignAllToOneNode(p.nodes, p.self) {
		b.spread(p.nodes)
	}
	for _, l := range b.groups {
		l.writeToTarget()
	}
}

// leadershipOf returns a group's candidates for leader: the voters that are able to lead and are in the best
// zones. The result includes the current leader, unless that leader must be replaced.
func (p *planner) leadershipOf(t *groupTarget) groupLeadership {
	l := groupLeadership{target: t, fixed: t.moving && !t.change}
	for _, w := range t.desired {
		n := p.node(w.Node)
		if w.Leader && !slices.Contains(l.candidates, l.leader) {
			l.leader = n
		}
		if w.Role == meta.Voter && n.eligible() && !n.unfitToLead {
			l.candidates = append(l.candidates, n)
		}
	}
	l.candidates = bestZonesOnly(l.candidates)
	if l.leader != nil && len(l.candidates) > 0 && l.candidates[0].zone.rank < l.leader.zone.rank {
		l.fixed = false // change the leader during the move, because the move may be slow or stuck
	}
	if !l.fixed && !slices.Contains(l.candidates, l.leader) {
		l.leader = nil
	}
	return l
}

// groupLeadership is one group's preferred leader and the nodes that could lead it.
type groupLeadership struct {
	target     *groupTarget
	fixed      bool
	leader     *memberNode
	candidates []*memberNode
}

// assignable reports whether the group's leader may be chosen in this step.
func (l *groupLeadership) assignable() bool { return !l.fixed && len(l.candidates) > 0 }

func (l *groupLeadership) writeToTarget() {
	for j, w := range l.target.desired {
		if !l.fixed {
			l.target.desired[j].Leader = l.leader != nil && w.Node == l.leader.ID
		}
	}
}

type leaderBalancer struct {
	groups      []groupLeadership
	leaderCount map[*memberNode]int
	// shiftable lists, for each node, the groups that the node could lead and that have another candidate too. Each
	// list is sorted by group.
	shiftable map[*memberNode][]*groupLeadership
}

// assignAllToOneNode assigns all groups to one node that can lead them all. It prefers self, then the node
// that leads the most groups, then the oldest node. It returns false if there is no such node.
func (b *leaderBalancer) assignAllToOneNode(nodes []*memberNode, self identity.NodeID) bool {
	var one *memberNode
	for _, n := range nodes {
		may := !slices.ContainsFunc(b.groups, func(l groupLeadership) bool { return l.assignable() && !slices.Contains(l.candidates, n) })
		if may && (one == nil || n.ID == self || one.ID != self && b.leaderCount[n] > b.leaderCount[one]) {
			one = n
		}
	}
	if one == nil {
		return false
	}
	for i := range b.groups {
		if l := &b.groups[i]; l.assignable() {
			l.leader = one
		}
	}
	return true
}

func (b *leaderBalancer) spread(nodes []*memberNode) {
	b.shiftable = map[*memberNode][]*groupLeadership{}
	for i := range b.groups {
		l := &b.groups[i]
		if b.assign(l); l.fixed || len(l.candidates) < 2 {
			continue
		}
		for _, n := range l.candidates {
			b.shiftable[n] = append(b.shiftable[n], l)
		}
	}
	for again := true; again; {
		again = false
		fewest := len(b.groups) // the fewest leaderships that any node has; no shift in this round lowers this minimum
		for n := range b.shiftable {
			fewest = min(fewest, b.leaderCount[n])
		}
		for _, n := range nodes {
			again = b.leaderCount[n] >= fewest+2 && b.shiftOneLeadership(n) || again
		}
	}
}

// assign gives a group without a leader to the candidate that leads the fewest groups.
func (b *leaderBalancer) assign(l *groupLeadership) {
	if l.leader != nil || !l.assignable() {
		return
	}
	l.leader = slices.MinFunc(l.candidates, func(x, y *memberNode) int { return b.leaderCount[x] - b.leaderCount[y] })
	b.leaderCount[l.leader]++
}

// shiftOneLeadership moves one leadership from a node to a node that leads at least two fewer
// groups, through intermediate nodes if necessary (a breadth-first search). It reports whether it
// succeeded.
func (b *leaderBalancer) shiftOneLeadership(from *memberNode) bool {
	type pathStep struct {
		via  *groupLeadership
		prev *memberNode
	}
	seen := map[*memberNode]pathStep{from: {}}
	for queue := []*memberNode{from}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if b.leaderCount[n] <= b.leaderCount[from]-2 {
			b.leaderCount[n]++
			b.leaderCount[from]--
			for n != from {
				s := seen[n]
				s.via.leader, n = n, s.prev
			}
			return true
		}
		for _, l := range b.shiftable[n] {
			if l.leader != n {
				continue
			}
			for _, next := range l.candidates {
				if _, been := seen[next]; !been {
					seen[next] = pathStep{l, n}
					queue = append(queue, next)
				}
			}
		}
	}
	return false
}
