package member

import (
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
)

// The report with the highest term wins, however many entries an older one has. Nodes of older
// versions, which send no terms, are detected.
func TestNewestOf(t *testing.T) {
	t.Parallel()
	report := func(groups ...*peerv1.GroupReport) *peerv1.ReportResponse {
		return &peerv1.ReportResponse{Groups: groups}
	}
	group := func(replica, term, to uint64) *peerv1.GroupReport {
		return &peerv1.GroupReport{Group: 3, Replica: replica, Term: term, TermsTo: to, Terms: []byte{1}}
	}
	stopped := group(9, 90, 900)
	stopped.Error = "damaged"
	other := group(8, 80, 800)
	other.Group = 4
	for name, x := range map[string]struct {
		nodes  []*peerv1.ReportResponse
		best   uint64
		silent bool
	}{
		"nobody":               {nil, 0, false},
		"no answer":            {[]*peerv1.ReportResponse{nil}, 0, false},
		"the newest term":      {[]*peerv1.ReportResponse{report(group(1, 7, 100)), report(group(2, 8, 50), other), report(group(3, 8, 49))}, 2, false},
		"one that has stopped": {[]*peerv1.ReportResponse{report(stopped)}, 0, false},
		"an earlier build":     {[]*peerv1.ReportResponse{report(&peerv1.GroupReport{Group: 3, Replica: 1, Term: 7, Commit: 9})}, 0, true},
	} {
		all := map[identity.NodeID]*peerv1.ReportResponse{}
		for i, r := range x.nodes {
			all[identity.NodeID{byte(i + 1)}] = r
		}
		if best, silent := newestReport(3, all); best.GetReplica() != x.best || silent != x.silent {
			t.Errorf("%s: replica %d, silent %v", name, best.GetReplica(), silent)
		}
	}
}
