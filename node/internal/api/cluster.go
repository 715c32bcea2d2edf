package api

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// This file has the API calls that Cluster cannot serve alone, because they also need code in Calls.

// OpenProducer returns the next epoch for a producer's name. Packets from the producer's older epochs are then refused.
func (c *Calls) OpenProducer(ctx context.Context, q *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	if err := c.checkNotDraining(); err != nil {
		return nil, err
	}
	if wire.IsSendProducer(q.GetProducer()) {
		return nil, refuse.Invalid("producer", refusedSendProducer.Message)
	}
	return c.cluster.OpenProducer(ctx, q)
}

// The default and maximum duration of a comparison of all replicas.
const (
	defaultVerifyTimeout = 10 * time.Minute
	maxVerifyTimeout     = time.Hour
)

// VerifyCluster compares the replicas of each raft group, and makes each replica read back all its payloads.
func (c *Calls) VerifyCluster(ctx context.Context, q *waystationv1.VerifyClusterRequest) (*waystationv1.VerifyClusterResponse, error) {
	if q.GetLimitMs() == 0 {
		return c.cluster.Verify(ctx, defaultVerifyTimeout)
	}
	return c.cluster.Verify(ctx, min(time.Duration(q.GetLimitMs())*time.Millisecond, maxVerifyTimeout))
}

// exportGroup streams one raft group's state.
func (g *GRPC) exportGroup(_ any, stream grpc.ServerStream) error {
	q := new(waystationv1.ExportGroupRequest)
	if err := receive(stream, q); err != nil {
		return GRPCError(err)
	}
	return GRPCError(g.calls.cluster.Export(stream.Context(), q.GetGroup(), func(r *waystationv1.ExportGroupResponse) error { return stream.SendMsg(r) }))
}
