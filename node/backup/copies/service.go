package copies

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// Service answers other nodes' requests about this node's replicas. It is a part of peerv1.PeerServer.
type Service struct{ c *Copies }

// Verify implements peerv1.PeerServer.
func (s *Service) Verify(q *peerv1.VerifyRequest, stream grpc.ServerStreamingServer[peerv1.VerifyResponse]) error {
	out, err := s.c.checksumAt(stream.Context(), storage.RaftGroupID(q.GetGroup()), q.GetIndex(), func() error {
		return stream.Send(&peerv1.VerifyResponse{})
	})
	if err != nil {
		return err
	}
	return stream.Send(out)
}

// Advance implements peerv1.PeerServer.
func (s *Service) Advance(ctx context.Context, q *peerv1.AdvanceRequest) (*peerv1.AdvanceResponse, error) {
	if err := s.c.advance(ctx, storage.RaftGroupID(q.GetGroup()), q.GetIndex()); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &peerv1.AdvanceResponse{Applied: s.c.cfg.Engine.Status(storage.RaftGroupID(q.GetGroup())).Applied}, nil
}

// Export implements peerv1.PeerServer.
func (s *Service) Export(q *peerv1.ExportRequest, stream grpc.ServerStreamingServer[peerv1.ExportResponse]) error {
	return exportStatus(s.c.exportLocal(stream.Context(), storage.RaftGroupID(q.GetGroup()), toPeer(stream.Send)))
}

// Cut implements peerv1.PeerServer.
func (s *Service) Cut(stream grpc.BidiStreamingServer[peerv1.CutRequest, peerv1.ExportResponse]) error {
	share, send := &cutShare{c: s.c}, toPeer(stream.Send)
	defer share.close()
	for {
		q, err := stream.Recv()
		if err == nil {
			err = share.step(stream.Context(), q, send)
		}
		if err == nil {
			err = send(&waystationv1.ExportGroupResponse{})
		}
		if err != nil {
			return exportStatus(err)
		}
	}
}

func toPeer(send func(*peerv1.ExportResponse) error) func(*waystationv1.ExportGroupResponse) error {
	return withPatience(func(r *waystationv1.ExportGroupResponse) error {
		return send(&peerv1.ExportResponse{Head: r.GetHead(), Data: r.GetData()})
	})
}

// exportStatus converts the error of an export for the node that has requested it.
func exportStatus(err error) error {
	if errors.Is(err, storage.ErrNoRoom) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

// advance proposes no-op entries until this node has applied index.
func (c *Copies) advance(ctx context.Context, g storage.RaftGroupID, index uint64) error {
	for c.cfg.Engine.Status(g).Applied < index {
		if err := c.proposeNoOp(ctx, g); err != nil {
			return fmt.Errorf("advance group %d: %w", g, err)
		}
	}
	return nil
}

// proposeNoOp proposes one entry and waits until it is applied. The entry changes nothing, except
// that it may expire packets that are due anyway.
func (c *Copies) proposeNoOp(ctx context.Context, g storage.RaftGroupID) error {
	if g == meta.MetaGroup {
		return c.cfg.Calls.RaiseFeature(ctx, c.cfg.Meta.View().Cluster.FeatureLevel)
	}
	p := c.partition(g)
	if p == nil {
		return errNoGroup
	}
	return cadence.Await(ctx, func(done func(error)) {
		p.Command(func(b *repository.EntryBuilder) { b.AddExpire(1) }, func(_ *repository.Results, err error) { done(err) })
	})
}
