package member

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// Client returns the client for another node's peer port. It does not wait for a connection.
func (m *Member) Client(n identity.NodeID) (peerv1.PeerClient, error) {
	addr, ok := m.PeerAddress(n)
	if !ok {
		return nil, fmt.Errorf("%w: %s", peers.ErrNoAddress, n)
	}
	return m.pool.Peer(n.String(), addr)
}

// Select returns the given nodes, without duplicates, as the recipients of a request to several nodes (peers.Ask).
func (m *Member) Select(ids ...identity.NodeID) peers.Nodes {
	nodes := peers.Nodes{Self: m.cfg.Identity.Node, Client: m.Client, OnFailure: func(n identity.NodeID, err error) {
		m.log.Debug("no answer", "node", m.NameOf(n), "err", err)
	}}
	for _, id := range ids {
		if !slices.Contains(nodes.IDs, id) {
			nodes.IDs = append(nodes.IDs, id)
		}
	}
	return nodes
}

// All returns this node and every other node in meta that is not removed.
func (m *Member) All() peers.Nodes {
	ids := []identity.NodeID{m.cfg.Identity.Node}
	for _, n := range m.components.Load().Meta.View().Members() {
		ids = append(ids, n.ID)
	}
	return m.Select(ids...)
}

// OthersRunning selects the other members from which a heartbeat has arrived recently.
func (m *Member) OthersRunning() peers.Nodes {
	nodes := m.All()
	nodes.IDs = slices.DeleteFunc(nodes.IDs, func(n identity.NodeID) bool {
		_, heard := m.Headroom(n)
		return !heard || n == nodes.Self
	})
	return nodes
}

// Leaders returns this node and every other node that leads a partition.
func (m *Member) Leaders() peers.Nodes {
	ids := []identity.NodeID{m.cfg.Identity.Node}
	for p := range m.components.Load().Meta.View().Cluster.Layout().Live() {
		if n, ok := m.Leader(uint16(p)); ok {
			ids = append(ids, n)
		}
	}
	return m.Select(ids...)
}
