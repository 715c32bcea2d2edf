package server

import (
	"context"

	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/protocol/clusterid"
	"github.com/waystation/waystation/node/internal/api"
)

// ownClusterID returns the id of the node's cluster, or "" while a starting node does not know it.
func (bs *bootstrapper) ownClusterID() string {
	if m := bs.member.Load(); m != nil && m.Membership() != nil {
		return m.Membership().Cluster.String()
	}
	return ""
}

// checkCluster refuses a gRPC call that expects another cluster.
func (s *apiServers) checkCluster(ctx context.Context) error {
	return api.GRPCError(api.CheckCluster(s.clusterID(), metadata.ValueFromIncomingContext(ctx, clusterid.MetadataKey)))
}

// stateCluster adds the cluster's id to a call's trailer.
func (s *apiServers) stateCluster(ctx context.Context) {
	if id := s.clusterID(); id != "" {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(clusterid.MetadataKey, id)) // fails only if the call has ended
	}
}

// keepClusterUnary tells the clients of another cluster that this node is not ready. The health check is the only unary call.
func (s *apiServers) keepClusterUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	defer s.stateCluster(ctx)
	if ours := s.checkCluster(ctx) == nil; !ours && info.FullMethod == healthv1.Health_Check_FullMethodName {
		return &healthv1.HealthCheckResponse{Status: healthv1.HealthCheckResponse_NOT_SERVING}, nil
	}
	return handle(ctx, req)
}

// keepClusterStream refuses the clients of another cluster. It must follow the startGate, because a starting node may not know its cluster yet.
func (s *apiServers) keepClusterStream(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	defer s.stateCluster(stream.Context())
	if err := s.checkCluster(stream.Context()); err != nil {
		return err
	}
	return handle(srv, stream)
}
