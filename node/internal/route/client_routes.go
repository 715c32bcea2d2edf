package route

import (
	"bytes"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// clientRoutes is the leader table in the form that clients receive. changed is closed when a newer
// one replaces it.
type clientRoutes struct {
	message []byte // an encoded PublishStreamResponse
	changed chan struct{}
}

// ClusterID returns the id that the routes carry.
func (r *Router) ClusterID() string { return r.cfg.ClusterID }

// publishRoutes updates the routes that clients receive, if t changes them. The caller holds r.mu.
func (r *Router) publishRoutes(t *leaderTable) {
	message, err := proto.MarshalOptions{Deterministic: true}.Marshal(&waystationv1.PublishStreamResponse{Routes: r.routesProto(t)})
	old := r.clientRoutes.Load()
	if err != nil || old != nil && bytes.Equal(old.message, message) {
		return // err: an id or address is not UTF-8; clients work without the new routes
	}
	r.clientRoutes.Store(&clientRoutes{message: message, changed: make(chan struct{})})
	if old != nil {
		close(old.changed)
	}
}

func (r *Router) routesProto(t *leaderTable) *waystationv1.Routes {
	out := &waystationv1.Routes{ClusterId: r.cfg.ClusterID, NodeId: t.self.ID, HashSeed: r.cfg.HashSeed}
	nodes := maps.Clone(t.nodes)
	nodes[t.self.ID] = t.self
	nodeNumbers := map[string]uint32{}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		out.Nodes = append(out.Nodes, &waystationv1.RouteNode{Id: id, Grpc: nodes[id].GRPCAddr, Http: nodes[id].HTTPAddr})
		nodeNumbers[id] = uint32(len(out.Nodes))
	}
	for number := range t.layout.Numbers() {
		p, id := new(waystationv1.RoutePartition), t.layout.At(number)
		if to := &t.targets[id]; to.hasLeader {
			p.Leader, p.Term = nodeNumbers[to.node], clientTerm(t.layout, id, to.term)
		}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

// clientTerm returns the term that clients see. For each number they keep the leader with the highest term, so a child's terms must be
// above all terms of its parent. Raft's terms do not ensure that, because a sealed parent can still hold elections.
func clientTerm(l partition.Layout, id partition.ID, term uint64) uint64 {
	return term + uint64(l.Divisor(id)/l.Initial-1)<<32 // below 2^53, so JavaScript reads it exactly
}

// Routes implements api.RoutedRelay.
func (r *Router) Routes() (message []byte, changed <-chan struct{}) {
	if t := r.clientRoutes.Load(); t != nil {
		return t.message, t.changed
	}
	return nil, nil
}
