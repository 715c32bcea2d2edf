package placement

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
)

// assignment is a node that should host a replica, and the replica's role.
type assignment struct {
	node *memberNode
	role meta.Role
}

// voterCount returns the largest number of voters for n nodes: 1, 3 or 5, or 0 without nodes.
func voterCount(n int) int {
	if n < 1 {
		return 0
	}
	return min(n-1+n%2, meta.MaxVoters)
}

func desiredVoters(wish []meta.DesiredReplica) (n int) {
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

// place returns the nodes that should host a group. Call it for the groups in ascending order.
func (p *planner) place(g storage.RaftGroupID, current []meta.Replica) []assignment {
	if g == meta.MetaGroup {
		return p.placeMeta(current)
	}
	return p.placePartition(g, current)
}

// placePartition returns the nodes that should host a partition.
func (p *planner) placePartition(g storage.RaftGroupID, current []meta.Replica) []assignment {
	if len(p.eligibleNodes) == 0 {
		return p.keepInPlace(g, current)
	}
	copies := min(p.replication, p.activeCount)
	want := voterCount(copies)
	picks := p.pickNodes(g, copies)
	for i, n := range picks {
		n.replicaCount++
		if !slices.ContainsFunc(picks[:i], func(x *memberNode) bool { return x.zone == n.zone }) {
			n.firstCount++
		}
	}
	picks = p.fillWithCurrentNodes(g, current, picks, copies, want)
	return p.assignRoles(current, picks, want)
}

// placeMeta returns the nodes that should host meta: every member, some as voters.
func (p *planner) placeMeta(current []meta.Replica) []assignment {
	var out []assignment
	if len(p.eligibleNodes) == 0 {
		out = p.keepInPlace(meta.MetaGroup, current)
	} else {
		copies := p.metaVoterCount()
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

// keepInPlace leaves a group on its current nodes, because no node is eligible.
func (p *planner) keepInPlace(g storage.RaftGroupID, current []meta.Replica) []assignment {
	out := make([]assignment, len(current))
	for i, r := range current {
		out[i] = assignment{p.node(r.Node), r.Role}
		p.addBlocked(g, out[i].node, "keeps its replica: no node is available to take it")
	}
	return out
}

// pickNodes returns the best n eligible nodes for a group. Its first goal is to spread the nodes over the zones. Next
// it prefers nodes that are within their capacity. The highest rendezvous score decides among the rest.
func (p *planner) pickNodes(g storage.RaftGroupID, n int) []*memberNode {
	for _, x := range p.eligibleNodes {
		x.score = rendezvousScore(x, g)
	}
	return choose(p.eligibleNodes, n, func(a, b *memberNode) int {
		if c := byZoneShare(a, b); c != 0 {
			return c
		}
		return cmp.Or(cmp.Compare(p.overload(a), p.overload(b)), cmp.Compare(b.score, a.score))
	})
}

// overload returns by how much one more replica would exceed the node's capacity.
func (p *planner) overload(n *memberNode) int {
	if overload, ok := p.leadingOverload(n); ok {
		return overload
	}
	return max(0, n.replicaCount+1-p.capacity)
}

// rendezvousScore ranks a node for a group. The highest score wins.
func rendezvousScore(n *memberNode, g storage.RaftGroupID) uint64 {
	var b [20]byte
	copy(b[:], n.ID[:])
	binary.BigEndian.PutUint32(b[16:], uint32(g))
	return xxhash.Sum64(b[:])
}

// fillWithCurrentNodes adds the group's current nodes to picks if there are too few eligible nodes:
// first lost nodes, up to the number of replicas (copies), then draining and removed nodes, up to
// the number of voters (want).
func (p *planner) fillWithCurrentNodes(g storage.RaftGroupID, current []meta.Replica, picks []*memberNode, copies, want int) []*memberNode {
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
			Group: g, Text: fmt.Sprintf("%s: no node is available to take copy %d of %d", p.view.Cluster.RaftGroupName(g), len(picks)+1, copies),
		})
	}
	return picks
}

// assignRoles chooses the voters among picks.
func (p *planner) assignRoles(current []meta.Replica, picks []*memberNode, want int) []assignment {
	want = voterCount(min(max(want, 1), len(picks)))
	votes := func(n *memberNode) bool {
		return slices.ContainsFunc(current, func(r meta.Replica) bool { return r.Node == n.ID && r.Role == meta.Voter })
	}
	slices.SortFunc(picks, byAge)
	// Prefer to keep a sole voter, because it cannot be replaced without its own vote. When several voters are reduced
	// to one, prefer a voter that is healthy now.
	keeps := func(n *memberNode) bool { return votes(n) && n.State == meta.NodeActive }
	several := currentVoters(current) > 1
	voters := choose(picks, want, func(a, b *memberNode) int {
		if want == 1 {
			health := enum.CompareBool(several && a.unfitToLead, several && b.unfitToLead)
			if c := cmp.Or(health, p.bySoleVoterZone(a, b, votes), enum.CompareBool(keeps(b), keeps(a))); c != 0 {
				return c
			}
		}
		return cmp.Or(enum.CompareBool(!a.eligible(), !b.eligible()), byZoneShare(a, b), enum.CompareBool(votes(b), votes(a)), byAge(a, b))
	})
	out := make([]assignment, len(picks))
	for i, n := range picks {
		out[i] = assignment{n, meta.Learner}
		if slices.Contains(voters, n) {
			out[i].role = meta.Voter
		}
	}
	return out
}
