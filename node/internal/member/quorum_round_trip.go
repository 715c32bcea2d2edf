package member

import (
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/storage"
)

// QuorumRoundTrip returns the round trip to the farthest voter that this node needs for a majority of a
// group. It is 0 if this node is a majority, or reaches none. It does not block.
func (m *Member) QuorumRoundTrip(g storage.RaftGroupID) time.Duration {
	st := m.components.Load().Engine.Status(g)
	needed := len(st.Conf.Voters) / 2
	if needed == 0 {
		return 0
	}
	peers := m.transport.Peers()
	var trips []time.Duration
	for _, voter := range st.Conf.Voters {
		n, _ := m.nodeOfReplica(g, voter)
		i := slices.IndexFunc(peers, func(p transport.PeerStatus) bool { return p.Node == n })
		if i >= 0 && peers[i].Measured && heardRecently(&peers[i]) {
			trips = append(trips, peers[i].RoundTrip)
		}
	}
	if len(trips) < needed {
		return 0
	}
	slices.Sort(trips)
	return trips[needed-1]
}
