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

// memberNode is a node's record together with the health that the caller reported.
type memberNode struct {
	meta.Node
	zone              *zoneOfNodes
	lost, unfitToLead bool
	// score is the node's rendezvous score for the partition that is being placed.
	score uint64
	// replicaCount is the number of partition replicas assigned to the node so far. firstCount includes such a replica
	// only if its partition had no replica in the node's zone before.
	replicaCount, firstCount int
}

// eligible reports whether the node may be assigned replicas.
func (n *memberNode) eligible() bool { return n.State == meta.NodeActive && !n.lost }

// planner holds the state of one call of Next.
type planner struct {
	view         *meta.View
	nodes        []*memberNode // oldest first
	byID         map[identity.NodeID]*memberNode
	settings     meta.ZoneSettings
	zones        map[string]*zoneOfNodes
	replication  int
	maxMoves     int
	singleLeader bool
	self         identity.NodeID
	// activeCount is the number of active nodes, including lost ones. eligibleNodes are the active
	// nodes that are not lost.
	activeCount   int
	eligibleNodes []*memberNode
	capacity      int

	moving  int
	blocked []Reason
}

func newPlanner(in Input) *planner {
	p := &planner{view: in.View, replication: max(1, in.Replication), maxMoves: max(1, in.MaxMoves), singleLeader: in.SingleLeader, self: in.Self}
	p.settings, p.zones, p.byID = in.View.Zones(), map[string]*zoneOfNodes{}, map[identity.NodeID]*memberNode{}
	for _, n := range in.View.Nodes {
		p.byID[n.ID] = &memberNode{Node: n, zone: p.zoneNamed(n.Zone)}
		p.nodes = append(p.nodes, p.byID[n.ID])
	}
	for _, id := range in.Lost {
		p.node(id).lost = true
	}
	for _, id := range in.UnfitToLead {
		p.node(id).unfitToLead = true
	}
	slices.SortFunc(p.nodes, byAge)
	for _, n := range p.nodes {
		if n.State == meta.NodeActive {
			p.activeCount++
			n.zone.active++
		}
		if n.eligible() {
			p.eligibleNodes = append(p.eligibleNodes, n)
			n.zone.eligible++
		}
	}
	if len(p.eligibleNodes) > 0 {
		replicas := p.view.Cluster.Layout().Count() * min(p.replication, len(p.eligibleNodes))
		p.capacity = (replicas+len(p.eligibleNodes)-1)/len(p.eligibleNodes) + 1
	}
	return p
}

// byAge orders nodes by join time, oldest first.
func byAge(a, b *memberNode) int {
	return cmp.Or(cmp.Compare(a.JoinedMs, b.JoinedMs), bytes.Compare(a.ID[:], b.ID[:]))
}

func (p *planner) node(id identity.NodeID) *memberNode {
	if n := p.byID[id]; n != nil {
		return n
	}
	// Meta places replicas only on known nodes, so this is a removed node whose record was
	// dropped.
	return &memberNode{Node: meta.Node{ID: id, Name: id.String(), State: meta.NodeRemoved}, zone: p.zoneNamed("")}
}

func (p *planner) addBlocked(g storage.RaftGroupID, n *memberNode, why string) {
	p.blocked = append(p.blocked, Reason{Group: g, Node: n.ID, Text: fmt.Sprintf("%s: node %s %s", p.view.Cluster.RaftGroupName(g), n.Name, why)})
}

// describe lists the replicas that a group gains, loses or changes the role of.
func (p *planner) describe(t *groupTarget) string {
	var b strings.Builder
	b.WriteString(p.view.Cluster.RaftGroupName(t.group))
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
		if !slices.ContainsFunc(t.desired, func(w meta.DesiredReplica) bool { return w.Replica == r.ID }) {
			fmt.Fprintf(&b, " -%s", p.node(r.Node).Name)
		}
	}
	return b.String() + p.survivalWarning(t)
}

// maxReasonBytes limits Result.Why, leaving room for the suffix "; and N more".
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
