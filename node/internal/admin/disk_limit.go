package admin

import (
	"context"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/admin/disklimit"
	"github.com/waystation/waystation/node/internal/api"
)

// exchangeDiskUsage runs the node's part in enforcing the namespaces' disk limits, until ctx ends.
func (a *Admin) exchangeDiskUsage(ctx context.Context) {
	exchange := disklimit.NewExchange(a.Relay.Layout, func(id repository.PartitionID) disklimit.Partition { return a.Relay.Partition(id) }, a.fetchStoredBytes)
	for cadence.Next(ctx, disklimit.Interval, nil) {
		if err := exchange.Round(ctx); err != nil { // usual while a leader changes
			a.Logger.Debug("the namespaces' disk usage is not up to date", "error", err)
		}
	}
}

func (a *Admin) fetchStoredBytes(ctx context.Context, q *peerv1.StoredBytesRequest) (*peerv1.StoredBytesResponse, error) {
	resp := &peerv1.StoredBytesResponse{}
	local, err := a.router.CallLeader(ctx, repository.PartitionID(q.GetPartition()), peerv1.Peer_StoredBytes_FullMethodName, q, resp)
	if local {
		return nil, refuse.NotLeader // it is not serving yet
	}
	return resp, err
}

// StoredBytes implements peerv1.PeerServer.
func (s *PeerService) StoredBytes(_ context.Context, q *peerv1.StoredBytesRequest) (*peerv1.StoredBytesResponse, error) {
	p, ok := s.admin.ledPartition(q.GetPartition())
	if !ok {
		return nil, api.GRPCError(refuse.NotLeader)
	}
	resp, err := disklimit.Report(p, q.GetKnownIndex())
	return resp, api.GRPCError(err)
}
