package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

// Service answers other nodes' requests about membership. It is a part of peerv1.PeerServer.
type Service struct{ m *Member }

// Service returns the handlers for other nodes' requests about membership.
func (m *Member) Service() *Service { return &Service{m} }

func (m *Member) registerAlone(s *grpc.Server) {
	peers.Register(s, struct {
		*Service
		peers.Unimplemented
	}{Service: m.Service()})
}

// attachedComponents returns the Components, or UNAVAILABLE before Attach.
func (s *Service) attachedComponents() (*Components, error) {
	if p := s.m.components.Load(); p != nil {
		return p, nil
	}
	return nil, status.Error(codes.Unavailable, errStarting.Error())
}

// Info implements peerv1.PeerServer.
func (s *Service) Info(context.Context, *peerv1.InfoRequest) (*peerv1.InfoResponse, error) {
	id := s.m.cfg.Identity.Node
	out := &peerv1.InfoResponse{
		NodeId: id[:], NodeName: s.m.cfg.Settings.Name, Version: version.String(), Format: s.m.cfg.Format,
		ClusterName: s.m.cfg.Settings.ClusterName,
	}
	if b := s.m.Membership(); b != nil {
		out.ClusterId, out.ClusterName, out.Partitions = b.Cluster[:], b.Name, uint32(b.Partitions)
	}
	return out, nil
}

// Join implements peerv1.PeerServer.
func (s *Service) Join(ctx context.Context, q *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	p, err := s.attachedComponents()
	if err != nil {
		return nil, err
	}
	b := s.m.Membership()
	n, err := nodeFromProto(q.GetNode())
	switch {
	case err != nil:
		return nil, status.Error(codes.InvalidArgument, err.Error())
	case q.GetClusterName() != b.Name:
		return nil, status.Errorf(codes.FailedPrecondition, "this is cluster %q, not %q: check --cluster-name and --join", b.Name, q.GetClusterName())
	case len(q.GetClusterId()) > 0 && !slices.Equal(q.GetClusterId(), b.Cluster[:]):
		return nil, status.Errorf(codes.FailedPrecondition, "this is cluster %s, and the data folder belongs to another: clusters never merge", b.Cluster)
	case q.GetNode().GetFormat() != s.m.cfg.Format:
		return nil, status.Errorf(codes.FailedPrecondition, "storage format %d is not compatible with %d here: update the older build", q.GetNode().GetFormat(), s.m.cfg.Format)
	}
	if err := s.m.verifyNodeRecord(callerCertificate(ctx), n, true); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	if err := s.m.checkJoinSecret(ctx, n.ID, q.GetAdminKeyProof()); err != nil {
		return nil, err
	}
	var replica storage.ReplicaID
	if old, taken := p.Meta.View().NodeByName(n.Name); taken && old.ID != n.ID && q.GetReplace() {
		replica, err = p.Replace(ctx, old, n)
	} else {
		replica, err = p.Calls.JoinNode(ctx, n)
	}
	if err != nil {
		return nil, joinStatus(err)
	}
	return &peerv1.JoinResponse{
		ClusterId: b.Cluster[:], ClusterName: b.Name, Partitions: uint32(b.Partitions), HashSeed: b.HashSeed, MetaReplica: uint64(replica),
	}, nil
}

// joinStatus maps a join error to a gRPC status. A temporary failure is UNAVAILABLE.
func joinStatus(err error) error {
	refused := permanentRefusal(err)
	switch {
	case refused == nil:
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(refused, meta.ErrNameTaken):
		return status.Error(codes.AlreadyExists, refused.Error())
	}
	return status.Error(codes.FailedPrecondition, refused.Error())
}

// permanentRefusal returns err with advice if meta will never accept this node as it is configured.
// Otherwise it returns nil.
func permanentRefusal(err error) error {
	for cause, remedy := range map[error]string{
		meta.ErrNameTaken: "first check that --data-dir is the folder that belongs to this --name. " +
			"If that node's data is lost, add --replace to take its place; otherwise give this one another --name",
		meta.ErrRemoved: removedRemedy,
		meta.ErrCopy: "a copy of this --data-dir was started in its place. If this is the original, stop the copy for good and start this one again: " +
			"what it lacks is taken from the other nodes. If this is the copy, start it on a new --data-dir",
		meta.ErrFeature: "update the older build",
		meta.ErrTooMany: "remove nodes that are gone",
	} {
		if errors.Is(err, cause) {
			return fmt.Errorf("%w: %s", err, remedy)
		}
	}
	if errors.Is(err, meta.ErrInvalid) || errors.Is(err, ErrNotReplaceable) {
		return err
	}
	return nil
}

// Propose implements peerv1.PeerServer.
func (s *Service) Propose(ctx context.Context, q *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	p, err := s.attachedComponents()
	if err != nil {
		return nil, err
	}
	result, err := p.Calls.HandleForwarded(ctx, uint8(q.GetKind()), q.GetBody(), func(n meta.Node, fromSelf bool) error {
		return s.m.verifyNodeRecord(callerCertificate(ctx), n, fromSelf)
	})
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &peerv1.ProposeResponse{Result: result}, nil
}

// Report implements peerv1.PeerServer.
func (s *Service) Report(_ context.Context, q *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	p, err := s.attachedComponents()
	if err != nil {
		return nil, err
	}
	out := s.m.localReport()
	if q.GetEvents() && p.Events != nil {
		out.Events = p.Events()
	}
	if q.GetEvents() {
		out.RoundTrips = s.m.reportRoundTrips()
	}
	if q.GetTerms() {
		for _, r := range out.GetGroups() {
			if st := p.Engine.Status(storage.RaftGroupID(r.GetGroup())); st.Err == nil {
				r.Terms, r.TermsTo = st.Terms.Marshal(), st.Commit
			}
		}
	}
	return out, nil
}

// WatchLeaders implements peerv1.PeerServer.
func (s *Service) WatchLeaders(_ *peerv1.WatchLeadersRequest, stream grpc.ServerStreamingServer[peerv1.WatchLeadersResponse]) error {
	for {
		groups, changed := s.m.ownLeaders.current()
		if err := stream.Send(&peerv1.WatchLeadersResponse{Groups: groups}); err != nil {
			return err
		}
		if !cadence.Receive(stream.Context(), changed) {
			return nil
		}
	}
}
