package member

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

// peerService serves the calls of other nodes.
type peerService struct {
	peerv1.UnimplementedPeerServer
	m *Member
}

func versionText() string { return config.Version() }

// attachedParts returns the Parts, or UNAVAILABLE before Attach.
func (s *peerService) attachedParts() (*Parts, error) {
	if p := s.m.parts.Load(); p != nil {
		return p, nil
	}
	return nil, status.Error(codes.Unavailable, errStarting.Error())
}

// Info implements peerv1.PeerServer.
func (s *peerService) Info(context.Context, *peerv1.InfoRequest) (*peerv1.InfoResponse, error) {
	id := s.m.cfg.Identity.Node
	out := &peerv1.InfoResponse{
		NodeId: id[:], NodeName: s.m.cfg.Settings.Name, Version: config.Version(), Format: s.m.cfg.Format,
		ClusterName: s.m.cfg.Settings.ClusterName,
	}
	if b := s.m.Belonging(); b != nil {
		out.ClusterId, out.ClusterName, out.Partitions = b.Cluster[:], b.Name, uint32(b.Partitions)
	}
	return out, nil
}

// Join implements peerv1.PeerServer.
func (s *peerService) Join(ctx context.Context, q *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	p, err := s.attachedParts()
	if err != nil {
		return nil, err
	}
	b := s.m.Belonging()
	n, err := nodeFromProto(q.GetNode())
	switch {
	case err != nil:
		return nil, status.Error(codes.InvalidArgument, err.Error())
	case q.GetClusterName() != b.Name:
		return nil, status.Errorf(codes.FailedPrecondition, "this is cluster %q, not %q: check --cluster-name and --join", b.Name, q.GetClusterName())
	case len(q.GetClusterId()) > 0 && !slices.Equal(q.GetClusterId(), b.Cluster[:]):
		return nil, status.Errorf(codes.FailedPrecondition, "this is cluster %s, and the data folder belongs to another: clusters never merge", b.Cluster)
	case q.GetNode().GetFormat() != s.m.cfg.Format:
		return nil, status.Errorf(codes.FailedPrecondition, "storage format %d does not go with %d here: update the older build", q.GetNode().GetFormat(), s.m.cfg.Format)
	}
	if err := s.m.verifyNodeRecord(callerCertificate(ctx), n, true); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	replica, err := p.Calls.JoinNode(ctx, n)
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
		meta.ErrNameTaken: "give this one another --name",
		meta.ErrRemoved:   "start it on an empty --data-dir",
		meta.ErrCopy: "a copy of this --data-dir was started in its place. If this is the original, stop the copy for good and start this one again: " +
			"what it lacks is taken from the other nodes. If this is the copy, start it on an empty --data-dir",
		meta.ErrFeature: "update the older build",
		meta.ErrTooMany: "remove nodes that are gone",
	} {
		if errors.Is(err, cause) {
			return fmt.Errorf("%w: %s", err, remedy)
		}
	}
	if errors.Is(err, meta.ErrInvalid) {
		return err
	}
	return nil
}

// Propose implements peerv1.PeerServer.
func (s *peerService) Propose(ctx context.Context, q *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	p, err := s.attachedParts()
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

// Spread implements peerv1.PeerServer.
func (s *peerService) Spread(ctx context.Context, q *peerv1.SpreadRequest) (*peerv1.SpreadResponse, error) {
	p, err := s.attachedParts()
	if err != nil {
		return nil, err
	}
	done, err := p.Spread(ctx, q)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &peerv1.SpreadResponse{Done: done}, nil
}

// Workers implements peerv1.PeerServer.
func (s *peerService) Workers(_ context.Context, q *peerv1.WorkersRequest) (*peerv1.WorkersResponse, error) {
	p, err := s.attachedParts()
	if err != nil {
		return nil, err
	}
	return p.Workers(q), nil
}

// Report implements peerv1.PeerServer.
func (s *peerService) Report(_ context.Context, q *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	p, err := s.attachedParts()
	if err != nil {
		return nil, err
	}
	out := s.m.localReport()
	if q.GetEvents() {
		out.Events = p.events()
	}
	if q.GetTerms() {
		for _, r := range out.GetGroups() {
			if st := p.Engine.Status(storage.GroupID(r.GetGroup())); st.Err == nil {
				r.Terms, r.TermsTo = st.Terms.Marshal(), st.Commit
			}
		}
	}
	return out, nil
}

// localReport returns the status of this node's replicas.
func (m *Member) localReport() *peerv1.ReportResponse {
	p := m.parts.Load()
	out := &peerv1.ReportResponse{State: gossip.State(m.state.Load()).String()}
	if p.Trouble != nil && out.State == gossip.Serving.String() {
		if t := p.Trouble(); t != "" {
			out.State = t
		}
	}
	if p.DiskFree != nil {
		out.DiskFreeBytes = p.DiskFree()
	}
	for _, g := range p.Engine.Groups() {
		st := p.Engine.Status(g)
		r := &peerv1.GroupReport{
			Group: uint32(g), Replica: uint64(st.Replica), Leader: uint64(st.Leader), Term: st.Term,
			Commit: m.commits.expectedIndex(g, st.Term, st.Commit), Applied: st.Applied,
			Voters: replicaIDsToProto(allVoters(&st.Conf)), Learners: replicaIDsToProto(st.Conf.Learners), Moves: m.moveStatus(g),
			BusyMs: uint32(min(st.Busy.Milliseconds(), math.MaxUint32)),
		}
		if st.Leads && !st.Opened {
			r.Commit = max(r.Commit, st.Last) // a new leader does not know its predecessor's commit index yet
		}
		if st.Err != nil {
			r.Error = st.Err.Error()
		}
		for _, x := range st.Progress {
			r.Progress = append(r.Progress, &peerv1.ReplicaProgress{Replica: uint64(x.Replica), Match: x.Match, Active: x.Active, Learner: x.Learner})
		}
		out.Groups = append(out.Groups, r)
	}
	return out
}

// allVoters returns the voters, including the outgoing voters of a joint configuration.
func allVoters(c *replica.Conf) []storage.ReplicaID {
	all := slices.Concat(c.Voters, c.Outgoing)
	slices.Sort(all)
	return slices.Compact(all)
}

func replicaIDsToProto(ids []storage.ReplicaID) []uint64 {
	out := make([]uint64, len(ids))
	for i, id := range ids {
		out[i] = uint64(id)
	}
	return out
}

// Forward implements meta.Forwarder. It sends a command to the node that this node believes to lead
// meta.
func (m *Member) Forward(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	p := m.parts.Load()
	if p == nil {
		return nil, errStarting
	}
	n, err := m.metaLeader(p)
	if err != nil {
		return nil, err
	}
	peer, err := m.peerClient(n)
	if err != nil {
		return nil, err
	}
	response, err := peer.Propose(ctx, &peerv1.ProposeRequest{Kind: uint32(kind), Body: body})
	if err != nil {
		return nil, err
	}
	return response.GetResult(), nil
}

var errNoLeader = errors.New("the meta group has no leader that this node knows of")

var errNoAddress = errors.New("nobody knows where the node is")

func (m *Member) metaLeader(p *Parts) (n identity.NodeID, err error) {
	st := p.Engine.Status(meta.MetaGroup)
	if st.Err != nil || st.Leader == 0 && !m.metaLeaderSeen.Load() {
		return m.anyMetaVoter(p) // the local replica may never see a leader: see replaceStaleMetaReplica
	}
	if st.Leader == 0 {
		return n, errNoLeader
	}
	n, ok := p.Meta.View().NodeOf(meta.MetaGroup, st.Leader)
	if !ok || n == m.cfg.Identity.Node {
		return n, errNoLeader
	}
	return n, nil
}

// anyMetaVoter returns the other voters of meta in turn. It is used when the local meta replica has
// stopped or has not seen a leader.
func (m *Member) anyMetaVoter(p *Parts) (n identity.NodeID, err error) {
	var voters []identity.NodeID
	for _, r := range p.Meta.View().Wish(meta.MetaGroup) {
		if r.Role == meta.Voter && r.Node != m.cfg.Identity.Node {
			voters = append(voters, r.Node)
		}
	}
	if len(voters) == 0 {
		return n, errNoLeader
	}
	return voters[int(m.nextMetaVoter.Add(1))%len(voters)], nil
}

// PeerAddress returns the address for gRPC calls to another node, if it is known.
func (m *Member) PeerAddress(n identity.NodeID) (string, bool) { return m.rpcAddress(n) }
