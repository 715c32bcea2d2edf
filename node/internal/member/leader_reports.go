package member

import (
	"maps"
	"slices"
	"sync"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// leaderReports holds the other nodes' latest reports. They tell this node who leads the raft groups of which it has no replica.
// Each node is queried independently, so that a distant or unreachable node does not delay the other reports.
type leaderReports struct {
	mu      sync.Mutex
	reports map[identity.NodeID]*peerv1.ReportResponse
	asking  map[identity.NodeID]bool
}

// queryLeaders requests a report from every other node, unless a request to that node is still in progress. It does not block.
func (m *Member) queryLeaders(l *leaderReports) {
	nodes := m.All().IDs
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.reports, func(n identity.NodeID, _ *peerv1.ReportResponse) bool { return !slices.Contains(nodes, n) })
	for _, n := range nodes {
		if n == m.cfg.Identity.Node || l.asking[n] {
			continue
		}
		l.asking[n] = true
		m.tasks.Go(func() {
			if l.store(n, m.reportOf(n)) {
				cadence.Wake(m.leaderChanged)
			}
		})
	}
}

// reportOf returns another node's report, or nil if it does not answer.
func (m *Member) reportOf(n identity.NodeID) *peerv1.ReportResponse {
	peer, err := m.Client(n)
	if err != nil {
		return nil
	}
	ctx, cancel := m.WithReportTimeout(m.ctx)
	defer cancel()
	report, _ := peer.Report(ctx, &peerv1.ReportRequest{}) // the error is ignored, because watchOutages logs unreachable nodes
	return report
}

// store replaces a node's report, and returns true if a leader or a term has changed.
func (l *leaderReports) store(n identity.NodeID, r *peerv1.ReportResponse) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.reports[n]
	l.reports[n] = r
	delete(l.asking, n)
	return !slices.EqualFunc(before.GetGroups(), r.GetGroups(), func(a, b *peerv1.GroupReport) bool {
		return a.GetLeader() == b.GetLeader() && a.GetTerm() == b.GetTerm()
	})
}

func (l *leaderReports) leaders(v *meta.View) map[storage.RaftGroupID]leadership {
	l.mu.Lock()
	reports := maps.Clone(l.reports)
	l.mu.Unlock()
	return newestLeaders(v, reports)
}

// clear forgets the reports, which would be outdated when they are next needed.
func (l *leaderReports) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.reports)
}
