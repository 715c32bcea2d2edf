package member

import (
	"slices"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// CopyCounter counts the durable copies of each raft group. It uses reports that were collected from all nodes at the same time.
// The leader's view alone is not enough: the leader still counts a dead node until an election timeout has passed.
type CopyCounter struct {
	View    *meta.View
	Reports map[identity.NodeID]*peerv1.ReportResponse
}

// DurableCopies counts the voters of a raft group that have every acknowledged entry on disk: the
// leader, and each follower that has everything up to the leader's commit index. A node that is
// starting, stopping or behind on meta does not count.
//
// The result must never be too high, because operators take 3 to mean that a node can be stopped. While the voters change, an
// election may need any of several voter sets, so the result is the lowest count among these sets. The result also never exceeds
// the number of meta's voters.
func (c *CopyCounter) DurableCopies(g storage.RaftGroupID, leads *peerv1.GroupReport) uint32 {
	current := c.CurrentVoters(g, leads)
	n := len(current)
	for _, set := range VoterSets(current) {
		members := 0
		for _, r := range current {
			if slices.Contains(set, r.GetReplica()) {
				members++
			}
		}
		n = min(n, members)
	}
	for _, set := range VoterSets(c.CurrentVoters(meta.MetaGroup, LeaderReport(c.Reports, meta.MetaGroup))) {
		n = min(n, len(set))
	}
	return uint32(n)
}

// CurrentVoters returns the report of each voter that is in service and has all committed entries. The leader's report may be nil.
func (c *CopyCounter) CurrentVoters(g storage.RaftGroupID, leads *peerv1.GroupReport) (current []*peerv1.GroupReport) {
	for _, r := range leads.GetVoters() {
		if node, ok := c.View.NodeOf(g, storage.ReplicaID(r)); ok && c.HasCommitted(node, g, r, leads) && c.serves(node) {
			current = append(current, GroupReport(c.Reports[node], g))
		}
	}
	return current
}

// VoterSets returns every set of voters whose majority some replica needs for its election. There can be several sets: a follower
// may still have an older configuration, and a joint configuration has two sets.
func VoterSets(replicas []*peerv1.GroupReport) (sets [][]uint64) {
	for _, r := range replicas {
		if len(r.GetOutgoing()) > 0 {
			sets = append(sets, r.GetIncoming(), r.GetOutgoing())
		} else if len(r.GetVoters()) > 0 {
			sets = append(sets, r.GetVoters())
		}
	}
	return sets
}

// serves reports whether a node answers, is neither starting nor stopping, and, if it is a voter of
// meta, has meta's committed entries.
func (c *CopyCounter) serves(n identity.NodeID) bool {
	r := c.Reports[n]
	if r == nil || r.GetStopClaimed() {
		return false
	}
	switch r.GetState() {
	case gossip.Starting.String(), gossip.Draining.String(), gossip.Leaving.String():
		return false
	}
	leads := LeaderReport(c.Reports, meta.MetaGroup)
	if leads == nil {
		return true // partitions work without meta's leader
	}
	for _, v := range leads.GetVoters() {
		if on, ok := c.View.NodeOf(meta.MetaGroup, storage.ReplicaID(v)); ok && on == n {
			return c.HasCommitted(n, meta.MetaGroup, v, leads)
		}
	}
	return true
}

// HasCommitted reports whether a node's replica has all committed entries on disk, according to
// both the leader's report and its own.
func (c *CopyCounter) HasCommitted(n identity.NodeID, g storage.RaftGroupID, replica uint64, leads *peerv1.GroupReport) bool {
	if replica == leads.GetReplica() {
		return true
	}
	own := GroupReport(c.Reports[n], g)
	if own == nil || own.GetError() != "" || own.GetReplica() != replica || own.GetLeader() != leads.GetReplica() || own.GetCommit() < leads.GetCommit() {
		return false // it has not learned the commit index from the leader since its start
	}
	for _, p := range leads.GetProgress() {
		if p.GetReplica() == replica {
			return p.GetActive() && p.GetMatch() >= leads.GetCommit()
		}
	}
	return false
}

// LeaderReport returns the report of a raft group's leader, or nil if there is no leader.
func LeaderReport(reports map[identity.NodeID]*peerv1.ReportResponse, g storage.RaftGroupID) (leads *peerv1.GroupReport) {
	for _, r := range reports {
		x := GroupReport(r, g)
		if x != nil && x.GetError() == "" && x.GetLeader() == x.GetReplica() && x.GetReplica() != 0 && (leads == nil || x.GetTerm() > leads.GetTerm()) {
			leads = x
		}
	}
	return leads
}

// GroupReport returns the part of a node's report that is about one raft group, or nil.
func GroupReport(r *peerv1.ReportResponse, g storage.RaftGroupID) *peerv1.GroupReport {
	for _, x := range r.GetGroups() {
		if storage.RaftGroupID(x.GetGroup()) == g {
			return x
		}
	}
	return nil
}
