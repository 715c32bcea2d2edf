package member

import (
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/storage"
)

// Allow takes a timeout for a local network, and extends it so that it is long enough for a call to the most distant node.
func (m *Member) Allow(local time.Duration) time.Duration {
	return distance.Allow(local, m.transport.FarthestRoundTrip())
}

// formerLeaderSilence is how long a replaced leader may be silent before the calls to it are aborted. A live node sends at least a ping
// every 500 ms.
const formerLeaderSilence = 700 * time.Millisecond

// lastLeaders holds the last known leader of each group. Only leaderTableLoop uses it.
type lastLeaders map[storage.RaftGroupID]identity.NodeID

// update records the current leaders, and returns the nodes that have lost a leadership to another node.
func (l lastLeaders) update(ofMeta leadership, partitions []leadership) map[identity.NodeID]bool {
	replaced := map[identity.NodeID]bool{}
	record := func(g storage.RaftGroupID, n identity.NodeID) {
		if n.IsZero() {
			return
		}
		if was, known := l[g]; known && was != n {
			replaced[was] = true
		}
		l[g] = n
	}
	record(meta.MetaGroup, ofMeta.node)
	for i, p := range partitions {
		record(meta.RaftGroupOf(uint16(i)), p.node)
	}
	return replaced
}

// giveUpIfSilent aborts all calls and streams to a replaced leader that stays silent. An unreachable node does not close its connections.
// Without the abort, forwarded calls would wait for their timeouts, and workers would keep capacity reserved for packets from that node.
func (m *Member) giveUpIfSilent(n identity.NodeID) {
	m.transport.MarkUsed(n) // a resting connection shows no silence
	limit := distance.Allow(formerLeaderSilence, m.transport.RoundTrip(n))
	silence, known := m.transport.SinceHeard(n)
	if !known || !cadence.Sleep(m.ctx, limit-silence) {
		return
	}
	if silence, _ = m.transport.SinceHeard(n); silence >= limit {
		m.dropCalls(n)
	}
}

func (m *Member) dropCalls(n identity.NodeID) { m.pool.Drop(n.String()) }

// QuorumRoundTrip returns the round-trip time within which this node reaches a majority of a raft group's voters. It is 0 if this
// node alone is a majority, or cannot reach a majority. It does not block.
func (m *Member) QuorumRoundTrip(g storage.RaftGroupID) time.Duration {
	st := m.components.Load().Engine.Status(g)
	needed := len(st.Conf.Voters) / 2
	if needed == 0 {
		return 0
	}
	var trips []time.Duration
	for _, voter := range st.Conf.Voters {
		n, _ := m.nodeOfReplica(g, voter)
		if p, ok := m.transport.Peer(n); ok && p.Measured && heardRecently(&p) {
			trips = append(trips, p.RoundTrip)
		}
	}
	if len(trips) < needed {
		return 0
	}
	slices.Sort(trips)
	return trips[needed-1]
}
