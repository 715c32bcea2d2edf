package placement

import (
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// assignLeaders says who should lead each group: one node, if they are to be gathered and
// one may lead them all, else every node that may as many as the others, one more or
// less. Who leads already goes on where it can. A group that moves is counted and left
// as it is.
func (p *planner) assignLeaders(targets []groupTarget) {
	b := leaderBalancer{leaderCount: map[*memberNode]int{}}
	for i := range targets {
		t := &targets[i]
		l := groupLeadership{target: t, fixed: t.moving && !t.change}
		for j, w := range t.desired {
			n := p.node(w.Node)
			fit := w.Role == meta.Voter && n.eligible() && !n.unfit
			if w.Leader && (fit || l.fixed) && l.leader == nil {
				l.leader = n
			} else {
				t.desired[j].Leader = t.desired[j].Leader && l.fixed
			}
			if fit {
				l.candidates = append(l.candidates, n)
			}
		}
		if l.leader != nil {
			b.leaderCount[l.leader]++
		}
		b.groups = append(b.groups, l)
	}
	if !p.singleLeader || p.activeCount > p.replication || !b.concentrate(p.nodes, p.self) {
		b.spread(p.nodes)
	}
	for _, l := range b.groups {
		l.writeToTarget()
	}
}

// groupLeadership is one group with who leads it and who could.
type groupLeadership struct {
	target     *groupTarget
	fixed      bool
	leader     *memberNode
	candidates []*memberNode
}

// assignable says that a leader may be chosen.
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
}

// concentrate has one node lead all groups: self if that may, else the one that leads most of
// them, and of equal ones the first. It answers false if there is none.
func (b *leaderBalancer) concentrate(nodes []*memberNode, self identity.NodeID) bool {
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
	for i := range b.groups {
		b.assign(&b.groups[i])
	}
	for again := true; again; {
		again = false
		for _, n := range nodes {
			again = b.shiftOneLeadership(n) || again
		}
	}
}

// assign finds a leader for a group that has none.
func (b *leaderBalancer) assign(l *groupLeadership) {
	if l.leader != nil || !l.assignable() {
		return
	}
	l.leader = slices.MinFunc(l.candidates, func(x, y *memberNode) int { return b.leaderCount[x] - b.leaderCount[y] })
	b.leaderCount[l.leader]++
}

// shiftOneLeadership hands one leadership on from a node to one that leads at least two
// fewer, over others in between if it must, and says whether it could.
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
		for i := range b.groups {
			l := &b.groups[i]
			if l.leader != n || l.fixed {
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
