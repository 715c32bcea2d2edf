package member

import (
	"slices"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/storage"
)

// ReportsForLeaderless reports whether this node exports the metrics of a group that has no leader.
// Of the replicas that can reach each other, only one does so: the voter with the lowest replica
// id, or else the first learner. A sum over all nodes therefore counts the group once.
func (m *Member) ReportsForLeaderless(g storage.RaftGroupID) bool {
	st := m.components.Load().Engine.Status(g)
	return isLeaderlessReporter(&st, func(r storage.ReplicaID) bool {
		n, ok := m.nodeOfReplica(g, r)
		return ok && slices.ContainsFunc(m.transport.Peers(), func(p transport.PeerStatus) bool {
			return p.Node == n && p.Connected && heardRecently(&p)
		})
	})
}

func isLeaderlessReporter(st *cluster.Status, reachable func(storage.ReplicaID) bool) bool {
	if st.Err != nil || st.Conf.Empty() || st.Leader != 0 && st.Leader != st.Replica && reachable(st.Leader) {
		return false
	}
	for _, r := range slices.Concat(AllVoters(&st.Conf), st.Conf.Learners) {
		if r == st.Replica || st.Leader == st.Replica { // a new leader does not serve at once
			return true
		}
		if reachable(r) {
			return false
		}
	}
	return false
}

// WantedCopies returns --replication. A lone node on loopback that has never had another is a trial, and wants one copy unless the flag is given.
func (m *Member) WantedCopies() int {
	nodes := m.components.Load().Meta.View().Nodes
	if len(nodes) == 1 && !m.cfg.Settings.Given("replication") && credential.IsLoopback(nodes[0].Addresses.Peer) {
		return 1
	}
	return m.cfg.Settings.Replication
}

// LacksCopy reports whether a group has fewer durable copies than WantedCopies, or than its desired number of voters. It
// is true only on the group's leader or, without a leader, on the node that ReportsForLeaderless
// selects.
func (m *Member) LacksCopy(g storage.RaftGroupID) bool {
	p := m.components.Load()
	st := p.Engine.Status(g)
	if !st.Leads {
		return m.ReportsForLeaderless(g)
	}
	return len(st.Conf.Voters) < m.WantedCopies() || lacksCopy(&st, m.commits.expectedIndex(g, st.Term, st.Commit), p.Meta.View().DesiredReplicas(g))
}

func lacksCopy(st *cluster.Status, acked uint64, wish []meta.Replica) bool {
	have, want := 1, 0
	for _, x := range st.Progress {
		if x.Replica != st.Replica && !x.Learner && x.Active && x.Match >= acked {
			have++
		}
	}
	for _, r := range wish {
		if r.Role == meta.Voter {
			want++
		}
	}
	return have < max(want, len(st.Conf.Voters))
}
