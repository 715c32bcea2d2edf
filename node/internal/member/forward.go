package member

import (
	"context"
	"errors"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

var errNoLeader = errors.New("the meta group has no leader that this node knows of")

// Forward implements meta.Forwarder. It sends a command to the node that this node believes to lead
// meta.
func (m *Member) Forward(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	n, err := m.MetaLeader()
	if err != nil {
		return nil, err
	}
	peer, err := m.Client(n)
	if err != nil {
		return nil, err
	}
	response, err := peer.Propose(ctx, &peerv1.ProposeRequest{Kind: uint32(kind), Body: body})
	return response.GetResult(), err
}

// MetaLeader returns the node that leads meta, as far as this node knows.
func (m *Member) MetaLeader() (n identity.NodeID, err error) {
	p := m.components.Load()
	if p == nil {
		return n, errStarting
	}
	st := p.Engine.Status(meta.MetaGroup)
	if st.Err != nil || st.Leader == 0 && !m.metaLeaderSeen.Load() {
		return m.anyMetaVoter(p) // the local replica may never see a leader: see replaceStaleMetaReplica
	}
	if st.Leader == 0 {
		return n, errNoLeader
	}
	n, ok := p.Meta.View().NodeOf(meta.MetaGroup, st.Leader)
	if !ok || n == m.cfg.Identity.Node {
		return n, errNoLeader
	}
	return n, nil
}

// anyMetaVoter returns the nodes that may be voters of meta, in turn. It is used when the local meta
// replica has stopped or has not seen a leader. Its view may then be of any age, so the cluster's
// members in gossip are asked too.
func (m *Member) anyMetaVoter(p *Components) (n identity.NodeID, err error) {
	var nodes []identity.NodeID
	for _, r := range p.Meta.View().DesiredReplicas(meta.MetaGroup) {
		if r.Role == meta.Voter && r.Node != m.cfg.Identity.Node {
			nodes = append(nodes, r.Node)
		}
	}
	if b := m.Membership(); b != nil {
		for _, x := range m.gossip.Members() {
			if !x.Self && x.Cluster == b.Cluster && !slices.Contains(nodes, x.Node) {
				nodes = append(nodes, x.Node)
			}
		}
	}
	if len(nodes) == 0 {
		return n, errNoLeader
	}
	return nodes[int(m.nextMetaVoter.Add(1))%len(nodes)], nil
}
