package server

import (
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// copyCounter counts the durable copies of each group, from what all nodes say at one moment. A leader alone
// cannot say it: it counts on a node that has ended until an election timeout is over.
type copyCounter struct {
	view    *meta.View
	reports map[identity.NodeID]*peerv1.ReportResponse
}

// durableCopies counts the voters of a group that have on disk all that is acknowledged: the leader, and the
// voters that follow it and lack nothing but what is on its way (the leader's word of what is committed
// leaves that out). A node that starts, stops, or lacks changes of the cluster's own state counts nowhere.
func (c *copyCounter) durableCopies(g storage.GroupID, leads *peerv1.GroupReport) (n uint32) {
	for _, r := range leads.GetVoters() {
		if node, ok := c.view.NodeOf(g, storage.ReplicaID(r)); ok && c.hasCommitted(node, g, r, leads) && c.serves(node) {
			n++
		}
	}
	return n
}

// serves says whether a node answers, neither starts nor stops, and has the cluster's own state if it votes on it.
func (c *copyCounter) serves(n identity.NodeID) bool {
	r := c.reports[n]
	if r == nil {
		return false
	}
	switch r.GetState() {
	case gossip.Starting.String(), gossip.Draining.String(), gossip.Leaving.String():
		return false
	}
	leads := leaderReport(c.reports, meta.MetaGroup)
	if leads == nil {
		return true // partitions run without
	}
	for _, v := range leads.GetVoters() {
		if on, ok := c.view.NodeOf(meta.MetaGroup, storage.ReplicaID(v)); ok && on == n {
			return c.hasCommitted(n, meta.MetaGroup, v, leads)
		}
	}
	return true
}

// hasCommitted says whether a node's replica of a group hasCommitted on disk what is acknowledged, by the leader's word and its own.
func (c *copyCounter) hasCommitted(n identity.NodeID, g storage.GroupID, replica uint64, leads *peerv1.GroupReport) bool {
	if replica == leads.GetReplica() {
		return true
	}
	own := groupReport(c.reports[n], g)
	if own == nil || own.GetError() != "" || own.GetReplica() != replica || own.GetLeader() != leads.GetReplica() || own.GetCommit() < leads.GetCommit() {
		return false // since its start it has not heard from the leader what is committed
	}
	for _, p := range leads.GetProgress() {
		if p.GetReplica() == replica {
			return p.GetActive() && p.GetMatch() >= leads.GetCommit()
		}
	}
	return false
}
