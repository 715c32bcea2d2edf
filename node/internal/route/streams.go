package route

import (
	"context"
	"errors"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// Streams returns the list of this node's HTTP work streams. The list forwards a message if its stream is on another node.
func (r *Router) Streams() *api.Streams { return r.streams }

// forwardToStream implements api.StreamForwarder.
func (r *Router) forwardToStream(ctx context.Context, node string, q *peerv1.SendToStreamRequest) error {
	n, known := r.table.Load().nodes[node]
	if !known {
		return api.ErrStreamEnded
	}
	err := r.invoke(ctx, leaderAddr{n.ID, n.PeerAddr}, peerv1.Peer_SendToStream_FullMethodName, q, &peerv1.SendToStreamResponse{})
	if errors.Is(err, refusedUnsent) || errors.Is(err, refusedNoAnswer) {
		return refusedStreamNode
	}
	return err
}

// SendToStream implements peerv1.PeerServer.
func (v *Service) SendToStream(ctx context.Context, q *peerv1.SendToStreamRequest) (*peerv1.SendToStreamResponse, error) {
	return &peerv1.SendToStreamResponse{}, api.GRPCError(v.r.streams.SendLocal(ctx, q))
}
