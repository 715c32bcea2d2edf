package peers

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// addresseeKey is the gRPC metadata key that names the node that a call is meant for. A new node
// may have taken over a lost node's address, and would otherwise answer in its place.
const addresseeKey = "waystation-node"

// withAddressee returns dial options that add the node's id to every call.
func withAddressee(node string) []grpc.DialOption {
	return beforeCalls(func(ctx context.Context, method string) (context.Context, string) {
		return metadata.AppendToOutgoingContext(ctx, addresseeKey, node), method
	})
}

// ForNode returns server options that refuse calls meant for another node with UNAVAILABLE. Calls
// without an addressee are served; they come from joining nodes.
func ForNode(self string) []grpc.ServerOption {
	check := func(ctx context.Context) error {
		for _, node := range metadata.ValueFromIncomingContext(ctx, addresseeKey) {
			if node != self {
				return status.Errorf(codes.Unavailable, "node %s is no longer at this address: this is node %s", node, self)
			}
		}
		return nil
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			if err := check(ctx); err != nil {
				return nil, err
			}
			return handle(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			if err := check(stream.Context()); err != nil {
				return err
			}
			return handle(srv, stream)
		}),
	}
}
