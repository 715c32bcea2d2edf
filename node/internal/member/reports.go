package member

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/enum"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

// ReportTimeout is how long the other nodes have to report on their replicas, on a local network. A node that does not answer in time is shown as down.
const ReportTimeout = time.Second

// WithReportTimeout returns a context with a timeout of ReportTimeout, plus extra time if other nodes are far away.
func (m *Member) WithReportTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, m.Allow(ReportTimeout))
}

// Reports returns the replica status of all nodes, including this one. It omits nodes that do not answer
// within ReportTimeout, or before ctx ends.
func (m *Member) Reports(ctx context.Context) map[identity.NodeID]*peerv1.ReportResponse {
	return m.reports(ctx, &peerv1.ReportRequest{})
}

// ReportsWithEvents returns the replica status of all nodes that answer in time, with each node's latest events and its round-trip times.
func (m *Member) ReportsWithEvents(ctx context.Context) map[identity.NodeID]*peerv1.ReportResponse {
	return m.reports(ctx, &peerv1.ReportRequest{Events: true})
}

func (m *Member) reports(ctx context.Context, q *peerv1.ReportRequest) map[identity.NodeID]*peerv1.ReportResponse {
	ctx, cancel := m.WithReportTimeout(ctx)
	defer cancel()
	reports, _ := peers.Ask(ctx, m.All(), peerv1.PeerClient.Report, m.Service().Report, q)
	return reports
}

// localReport returns the status of this node's replicas.
func (m *Member) localReport() *peerv1.ReportResponse {
	p := m.components.Load()
	out := &peerv1.ReportResponse{State: gossip.State(m.state.Load()).String()}
	if p.Problem != nil && out.State == gossip.Serving.String() {
		if t := p.Problem(); t != "" {
			out.State = t
		}
	}
	if p.Stopping != nil {
		out.StopRequested, out.StopClaimed = p.Stopping()
	}
	if p.Insecure != nil {
		out.Insecure = p.Insecure()
	}
	if p.DiskFree != nil {
		out.DiskFreeBytes = p.DiskFree()
	}
	if p.DiskCapacity != nil {
		out.DiskSizeBytes, out.DiskReserveBytes = p.DiskCapacity()
	}
	for _, g := range p.Engine.Groups() {
		st := p.Engine.Status(g)
		r := &peerv1.GroupReport{
			Group: uint32(g), Replica: uint64(st.Replica), Leader: uint64(st.Leader), Term: st.Term,
			Commit: m.commits.expectedIndex(g, st.Term, st.Commit), Applied: st.Applied,
			Voters: enum.Convert[uint64](AllVoters(&st.Conf)), Learners: enum.Convert[uint64](st.Conf.Learners), Moves: m.moveStatus(g),
			BusyMs: uint32(min(st.SlowestApply.Milliseconds(), math.MaxUint32)),
		}
		if st.Conf.Joint() {
			r.Incoming, r.Outgoing = enum.Convert[uint64](st.Conf.Voters), enum.Convert[uint64](st.Conf.Outgoing)
		}
		if st.Leads && !st.Established {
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

// reportRoundTrips returns the round-trip time to each directly connected node.
func (m *Member) reportRoundTrips() (list []*peerv1.NodeRoundTrip) {
	for _, p := range m.transport.Peers() {
		if p.Connected && p.Measured && p.Via.IsZero() {
			list = append(list, &peerv1.NodeRoundTrip{Node: p.Node[:], Micros: uint32(min(p.RoundTrip.Microseconds(), math.MaxUint32))})
		}
	}
	return list
}

// AllVoters returns the voters, including the outgoing voters of a joint configuration.
func AllVoters(c *replica.Conf) []storage.ReplicaID {
	all := slices.Concat(c.Voters, c.Outgoing)
	slices.Sort(all)
	return slices.Compact(all)
}
