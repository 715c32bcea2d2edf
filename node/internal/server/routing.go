package server

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/internal/route"
)

// routingView implements route.Cluster.
type routingView struct{ *node }

// Layout implements route.Cluster.
func (r routingView) Layout() partition.Layout { return r.relay.Layout() }

// Leader implements route.Cluster.
func (r routingView) Leader(p repository.PartitionID) (route.Leader, bool) {
	n, term, ok := r.member.LeaderIn(uint16(p))
	if !ok {
		return route.Leader{}, false
	}
	return route.Leader{Node: n.String(), Term: term, Local: n == r.stores.id.Node}, true
}

// OnlyCopyDamaged implements route.Cluster.
func (r routingView) OnlyCopyDamaged(p repository.PartitionID) bool {
	return r.unrecoverable(r.relay.Partition(p))
}

// Self implements route.Cluster.
func (r routingView) Self() route.Node {
	self, _ := r.meta.View().Node(r.stores.id.Node)
	return route.Node{ID: r.stores.id.Node.String(), PeerAddr: self.Addresses.Peer, GRPCAddr: self.Addresses.GRPC, HTTPAddr: protobufAddress(self)}
}

// Nodes implements route.Cluster.
func (r routingView) Nodes() (others []route.Node) {
	for _, n := range r.meta.View().Members() {
		if addr, ok := r.member.PeerAddress(n.ID); ok && n.ID != r.stores.id.Node {
			others = append(others, route.Node{ID: n.ID.String(), PeerAddr: addr, GRPCAddr: n.Addresses.GRPC, HTTPAddr: protobufAddress(n)})
		}
	}
	return others
}

// protobufAddress returns the HTTP address to which clients may publish protobuf directly. It returns "" if the node runs another version,
// because that version may not accept protobuf over HTTP.
func protobufAddress(n meta.Node) string {
	if n.Version != version.String() {
		return ""
	}
	return n.Addresses.HTTP
}

// Changed implements route.Cluster.
func (r routingView) Changed() <-chan struct{} { return r.member.LeadersChanged() }
