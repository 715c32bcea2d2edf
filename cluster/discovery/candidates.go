package discovery

import (
	"slices"

	"github.com/waystation/waystation/cluster/discovery/expect"
	"github.com/waystation/waystation/cluster/gossip"
)

// ViewOf converts gossip's members to the view of a node with --bootstrap-expect n.
func ViewOf(members []gossip.Member, n int) expect.View {
	var v expect.View
	for _, m := range members {
		switch {
		case m.Cluster.IsZero() && int(m.Expect) == n && m.State != gossip.Leaving:
			v.Candidates = append(v.Candidates, m.Node)
		case !m.Cluster.IsZero() && !slices.Contains(v.Existing, m.Cluster):
			v.Existing = append(v.Existing, m.Cluster)
		}
	}
	return v
}
