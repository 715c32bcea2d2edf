package placement

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

// memberNode is a member with what the caller knows of it.
type memberNode struct {
	meta.Node
	lost, unfit bool
	// load is how many partitions' replicas it was given so far.
	load int
}

// eligible says that the node may be given replicas.
func (n *memberNode) eligible() bool { return n.State == meta.NodeActive && !n.lost }

// planner is the work on one step.
type planner struct {
	view         *meta.View
	nodes        []*memberNode // the oldest first
	replication  int
	maxMoves     int
	singleLeader bool
	self         identity.NodeID
	// activeCount is how many nodes nobody activeCount to go, lost ones too; standing are
	// those of them that may be given replicas.
	activeCount   int
	eligibleNodes []*memberNode
	capacity      int

	moving  int
	blocked []Reason
}

func newPlanner(in Input) *planner {
	p := &planner{view: in.View, replication: max(1, in.Replication), maxMoves: max(1, in.MaxMoves), singleLeader: in.Gather, self: in.Self}
	for _, n := range in.View.Nodes {
		p.nodes = append(p.nodes, &memberNode{
			Node: n, lost: slices.Contains(in.Lost, n.ID), unfit: slices.Contains(in.Unfit, n.ID),
		})
	}
	slices.SortFunc(p.nodes, byAge)
	for _, n := range p.nodes {
		if n.State == meta.NodeActive {
			p.activeCount++
		}
		if n.eligible() {
			p.eligibleNodes = append(p.eligibleNodes, n)
		}
	}
	if len(p.eligibleNodes) > 0 {
		replicas := int(p.view.Cluster.Partitions) * min(p.replication, len(p.eligibleNodes))
		p.capacity = (replicas+len(p.eligibleNodes)-1)/len(p.eligibleNodes) + 1
	}
	return p
}

// byAge has the oldest member first.
func byAge(a, b *memberNode) int {
	return cmp.Or(cmp.Compare(a.JoinedMs, b.JoinedMs), bytes.Compare(a.ID[:], b.ID[:]))
}

func (p *planner) node(id identity.NodeID) *memberNode {
	i := slices.IndexFunc(p.nodes, func(n *memberNode) bool { return n.ID == id })
	if i < 0 {
		// Meta places on known nodes only; one that it forgot is gone for good.
		return &memberNode{Node: meta.Node{ID: id, Name: id.String(), State: meta.NodeRemoved}}
	}
	return p.nodes[i]
}

func (p *planner) addBlocked(g storage.GroupID, n *memberNode, why string) {
	p.blocked = append(p.blocked, Reason{Group: g, Node: n.ID, Text: fmt.Sprintf("%s: node %s %s", groupName(g), n.Name, why)})
}

func groupName(g storage.GroupID) string {
	if g == meta.MetaGroup {
		return "meta"
	}
	return fmt.Sprintf("partition %d", g-1)
}

// describe says what a group gains and loses.
func (p *planner) describe(t *groupTarget) string {
	var b strings.Builder
	b.WriteString(groupName(t.group))
	for _, w := range t.desired {
		i := slices.IndexFunc(t.current, func(r meta.Replica) bool { return r.ID == w.Replica })
		switch {
		case i < 0:
			fmt.Fprintf(&b, " +%s", p.node(w.Node).Name)
		case t.current[i].Role != w.Role:
			fmt.Fprintf(&b, " %s=%s", p.node(w.Node).Name, w.Role)
		}
	}
	for _, r := range t.current {
		if !slices.ContainsFunc(t.desired, func(w meta.ReplicaWish) bool { return w.Replica == r.ID }) {
			fmt.Fprintf(&b, " -%s", p.node(r.Node).Name)
		}
	}
	return b.String()
}

// maxReasonBytes is how long a reason may be, with room for what is left out.
const maxReasonBytes = 200

func joinReasons(parts []string) string {
	out := ""
	for i, s := range parts {
		if i > 0 {
			s = "; " + s
		}
		if len(out)+len(s) > maxReasonBytes {
			if rest := len(parts) - i; i > 0 {
				return fmt.Sprintf("%s; and %d more", out, rest)
			}
			return strings.ToValidUTF8(s[:maxReasonBytes], "")
		}
		out += s
	}
	return out
}
