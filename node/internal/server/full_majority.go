package server

import (
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/member"
)

// Voters below the hard reserve acknowledge nothing. A partition without a majority of other voters commits nothing, even if it
// still has a leader. That looks like any other outage, so this file adds the cause to the answers.

const fullMajorityText = "too many nodes have a full disk, so nothing can be stored: delete BALLAST in their data folders, or enlarge their disks"

// fullMajorityRefusal implements route.Config.DiskRefusal.
func (n *node) fullMajorityRefusal(p repository.PartitionID) *refuse.Refusal {
	g := meta.RaftGroupOf(p)
	if !majorityLacksDisk(n.votersOf(g), n.headroom, member.DiskFull+1) {
		return nil
	}
	a := admissionControl{voters: n.votersOf, headroom: n.headroom, nodeName: n.member.NameOf}
	return &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: diskFullRetryAfter, Reason: refuse.ReasonDisk,
		Message: fullMajorityText + "; nodes under their reserve: " + strings.Join(a.votersLowOnDisk(g), ", "),
	}
}

func (n *node) checkFullMajorities() {
	n.disksFull.Store(slices.ContainsFunc(n.relay.Partitions(), func(p *actors.Partition) bool { return n.fullMajorityRefusal(p.ID()) != nil }))
}

// withFullDisks returns a refusal with the probable cause added, if it reports an outage while full disks stop any partition.
// Otherwise it returns the refusal itself.
func (s *apiServers) withFullDisks(r *refuse.Refusal) *refuse.Refusal {
	outage := r.Code == refuse.CodeUnavailable || r.Code == refuse.CodeUnknown
	if n := s.start.opened.Load(); !outage || n == nil || !n.disksFull.Load() || strings.Contains(r.Message, fullMajorityText) {
		return r
	}
	named := *r
	named.Message += ". Probable cause: " + fullMajorityText
	return &named
}

// nameFullDisks is withFullDisks as a gRPC interceptor.
func (s *apiServers) nameFullDisks(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	err := handle(srv, stream)
	if err == nil {
		return nil
	}
	r := api.ErrorOfCall(err)
	if named := s.withFullDisks(r); named != r {
		return api.GRPCError(named)
	}
	return err
}
