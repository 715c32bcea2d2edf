package placement

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// assignment is a node that is to hold a replica.
type assignment struct {
	node *memberNode
	role meta.Role
}

// voterCount is the most voters that n nodes can be: 1, 3 or 5; 0 for none.
func voterCount(n int) int {
	if n < 1 {
		return 0
	}
	return min(n-1+n%2, meta.MaxVoters)
}

func desiredVoters(wish []meta.ReplicaWish) (n int) {
	for _, w := range wish {
		if w.Role == meta.Voter {
			n++
		}
	}
	return n
}

func currentVoters(current []meta.Replica) (n int) {
	for _, r := range current {
		if r.Role == meta.Voter {
			n++
		}
	}
	return n
}

// placePartition returns who should hold a partition.
func (p *planner) placePartition(g storage.GroupID, current []meta.Replica) []assignment {
	if len(p.eligibleNodes) == 0 {
		return p.keepInPlace(g, current)
	}
	copies := min(p.replication, p.activeCount)
	want := voterCount(copies)
	picks := p.pickNodes(g, copies)
	for _, n := range picks {
		n.load++
	}
	picks = p.fillWithCurrentNodes(g, current, picks, copies, want)
	return p.assignRoles(current, picks, want)
}

// placeMeta returns who should hold meta: every member, of whom some vote.
func (p *planner) placeMeta(current []meta.Replica) []assignment {
	var out []assignment
	if len(p.eligibleNodes) == 0 {
		out = p.keepInPlace(meta.MetaGroup, current)
	} else {
		copies := min(meta.MaxVoters, p.activeCount)
		want := voterCount(copies)
		picks := p.fillWithCurrentNodes(meta.MetaGroup, current, slices.Clone(p.eligibleNodes), copies, want)
		out = p.assignRoles(current, picks, want)
	}
	for _, n := range p.nodes {
		if n.State != meta.NodeRemoved && !slices.ContainsFunc(out, func(c assignment) bool { return c.node == n }) {
			out = append(out, assignment{n, meta.Learner})
		}
	}
	return out
}

// keepInPlace leaves a group where it is, because there is no node to move it to.
func (p *planner) keepInPlace(g storage.GroupID, current []meta.Replica) []assignment {
	out := make([]assignment, len(current))
	for i, r := range current {
		out[i] = assignment{p.node(r.Node), r.Role}
		p.addBlocked(g, out[i].node, "keeps its replica: no node stands that could take it")
	}
	return out
}

// pickNodes returns the n nodes that rank first for a group, with its zones pickNodes
// and without any that has its share, as far as there are others.
func (p *planner) pickNodes(g storage.GroupID, n int) []*memberNode {
	rank := make(map[*memberNode]uint64, len(p.eligibleNodes))
	for _, x := range p.eligibleNodes {
		rank[x] = rendezvousScore(x, g)
	}
	left, zones := slices.Clone(p.eligibleNodes), map[string]int{}
	var picks []*memberNode
	for len(picks) < n && len(left) > 0 {
		best := slices.MinFunc(left, func(a, b *memberNode) int {
			return cmp.Or(
				cmp.Compare(zones[a.Zone], zones[b.Zone]),
				cmp.Compare(p.overload(a), p.overload(b)),
				-cmp.Compare(rank[a], rank[b]),
			)
		})
		picks = append(picks, best)
		zones[best.Zone]++
		left = slices.DeleteFunc(left, func(x *memberNode) bool { return x == best })
	}
	return picks
}

// overload is by how much a node would be over its share with one more.
func (p *planner) overload(n *memberNode) int { return max(0, n.load+1-p.capacity) }

// rendezvousScore is a node's rank for a group: the highest comes first.
func rendezvousScore(n *memberNode, g storage.GroupID) uint64 {
	var b [20]byte
	copy(b[:], n.ID[:])
	binary.BigEndian.PutUint32(b[16:], uint32(g))
	return xxhash.Sum64(b[:])
}

// fillWithCurrentNodes adds those that hold the group now, where standing nodes are too few:
// lost ones up to the copies, and up to the voters also those that should go.
func (p *planner) fillWithCurrentNodes(g storage.GroupID, current []meta.Replica, picks []*memberNode, copies, want int) []*memberNode {
	add := func(limit int, why string, is func(n *memberNode, r meta.Replica) bool) {
		for _, voter := range []bool{true, false} {
			for _, r := range current {
				n := p.node(r.Node)
				if len(picks) >= limit || (r.Role == meta.Voter) != voter || slices.Contains(picks, n) || !is(n, r) {
					continue
				}
				picks = append(picks, n)
				p.addBlocked(g, n, why)
			}
		}
	}
	add(copies, "is lost, and no other could take its replica", func(n *memberNode, _ meta.Replica) bool {
		return n.State == meta.NodeActive && n.lost
	})
	add(want, "drains, and no other could take its replica", func(n *memberNode, _ meta.Replica) bool {
		return n.State == meta.NodeDraining
	})
	add(min(want, currentVoters(current)), "was removed, and no other could take its replica", func(n *memberNode, r meta.Replica) bool {
		return n.State == meta.NodeRemoved && r.Role == meta.Voter
	})
	if len(picks) < copies {
		p.blocked = append(p.blocked, Reason{
			Group: g, Text: fmt.Sprintf("%s: no node stands that could take copy %d of %d", groupName(g), len(picks)+1, copies),
		})
	}
	return picks
}

// assignRoles says who of the picks votes.
func (p *planner) assignRoles(current []meta.Replica, picks []*memberNode, want int) []assignment {
	want = voterCount(min(max(want, 1), len(picks)))
	votes := func(n *memberNode) bool {
		return slices.ContainsFunc(current, func(r meta.Replica) bool { return r.Node == n.ID && r.Role == meta.Voter })
	}
	slices.SortFunc(picks, byAge)
	left, zones := slices.Clone(picks), map[string]int{}
	chosen := map[*memberNode]bool{}
	for len(chosen) < want {
		best := slices.MinFunc(left, func(a, b *memberNode) int {
			if want == 1 {
				// The only voter has to be asked before it can be replaced. Of several
				// that vote, one is left that is there now.
				keeps := func(n *memberNode) bool { return votes(n) && n.State == meta.NodeActive }
				several := currentVoters(current) > 1
				if c := cmp.Or(boolCompare(several && a.unfit, several && b.unfit), boolCompare(keeps(b), keeps(a))); c != 0 {
					return c
				}
			}
			return cmp.Or(
				boolCompare(!a.eligible(), !b.eligible()),
				cmp.Compare(zones[a.Zone], zones[b.Zone]),
				boolCompare(votes(b), votes(a)),
				byAge(a, b),
			)
		})
		chosen[best] = true
		zones[best.Zone]++
		left = slices.DeleteFunc(left, func(x *memberNode) bool { return x == best })
	}
	out := make([]assignment, len(picks))
	for i, n := range picks {
		out[i] = assignment{n, meta.Learner}
		if chosen[n] {
			out[i].role = meta.Voter
		}
	}
	return out
}

func boolCompare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	default:
		return -1
	}
}
