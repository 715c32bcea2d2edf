package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// stopVerdict says whether a node that was asked to stop may do so.
type stopVerdict uint8

const (
	// stopSafe: every raft group keeps a majority that serves and has caught up, or never had a spare voter.
	stopSafe stopVerdict = iota
	// stopFutile: waiting protects nothing. An election or a slow node can look the same for a moment.
	stopFutile
	// stopBlocked: a raft group works now, and would lose its majority.
	stopBlocked
)

// minVotersToSpareOne is the fewest voters that keep a majority when one of them stops.
const minVotersToSpareOne = 3

const reasonAllStop = "all running nodes are stopping"

// stopInput is what decides whether node self may stop.
type stopInput struct {
	member.CopyCounter
	self identity.NodeID
	// heard holds the nodes that send raft messages. Such a node runs even if its report is missing.
	heard map[identity.NodeID]bool
	// hadSpareVoter is what hasSpareVoter returned when the node was asked to stop.
	hadSpareVoter bool
}

// decide returns the verdict and its reason for the operator. It is a pure function of the input.
func (in *stopInput) decide() (stopVerdict, string) {
	switch shrunk := in.hadSpareVoter && !hasSpareVoter(in.View); {
	case shrunk && in.allOthersStop():
		return stopFutile, reasonAllStop
	case shrunk: // to replace the missing node, an operator may remove it first
		return stopBlocked, "waits for a new node (fewer than 3 are left)"
	case len(in.View.Members()) < minVotersToSpareOne:
		return stopSafe, "the cluster has fewer than 3 nodes"
	}
	var blocked, lost []storage.RaftGroupID
	var missing []string
	for _, own := range in.Reports[in.self].GetGroups() {
		g := storage.RaftGroupID(own.GetGroup())
		switch verdict, nodes := in.decideGroup(g, own); verdict {
		case stopBlocked:
			blocked, missing = append(blocked, g), append(missing, nodes...)
		case stopFutile:
			lost = append(lost, g)
		case stopSafe:
		}
	}
	switch {
	case len(blocked)+len(lost) == 0:
		return stopSafe, "the other nodes keep every majority"
	case in.allOthersStop():
		return stopFutile, reasonAllStop
	case len(blocked) == 0:
		return stopFutile, "no majority even with this node: " + raftGroupNames(&in.View.Cluster, lost)
	}
	slices.Sort(missing)
	return stopBlocked, fmt.Sprintf("waits for %s (needed by %s)", strings.Join(slices.Compact(missing), ", "), raftGroupNames(&in.View.Cluster, blocked))
}

// decideGroup is decide for one raft group. If the stop is blocked, it names the nodes to wait for.
func (in *stopInput) decideGroup(g storage.RaftGroupID, own *peerv1.GroupReport) (verdict stopVerdict, missing []string) {
	if own.GetError() != "" {
		return stopSafe, nil // a stopped replica does not vote
	}
	leads := member.LeaderReport(in.Reports, g)
	current := in.CurrentVoters(g, leads)
	for _, set := range member.VoterSets(append([]*peerv1.GroupReport{own, leads}, current...)) {
		if !slices.Contains(set, own.GetReplica()) {
			continue
		}
		if len(set) < minVotersToSpareOne { // waiting helps only if the group is about to get more voters
			if set = desiredVoters(in.View, g); len(set) < minVotersToSpareOne {
				continue
			}
		}
		running, remaining, behind := in.countVoters(g, set, current)
		switch majority := len(set)/2 + 1; {
		case remaining >= majority:
		case running < majority || leads == nil && own.GetLeader() == 0:
			return stopFutile, nil
		default:
			verdict, missing = stopBlocked, append(missing, behind...)
		}
	}
	return verdict, missing
}

// countVoters counts the voters of a set that run, including this node's, and the current ones on other
// nodes. behind names the other nodes whose voters are not current.
func (in *stopInput) countVoters(g storage.RaftGroupID, set []uint64, current []*peerv1.GroupReport) (running, remaining int, behind []string) {
	for _, replica := range set {
		id, _ := in.View.NodeOf(g, storage.ReplicaID(replica))
		if id == in.self || in.runs(id) {
			running++
		}
		switch {
		case id == in.self:
		case slices.ContainsFunc(current, func(r *peerv1.GroupReport) bool { return r.GetReplica() == replica }):
			remaining++
		default:
			behind = append(behind, in.nameOf(id))
		}
	}
	return running, remaining, behind
}

func (in *stopInput) nameOf(id identity.NodeID) string {
	if n, ok := in.View.Node(id); ok {
		return n.Name
	}
	return "a removed node"
}

// runs reports whether another node is alive and has not begun its drain.
func (in *stopInput) runs(n identity.NodeID) bool {
	r := in.Reports[n]
	if r == nil {
		return in.heard[n]
	}
	return r.GetState() != gossip.Draining.String() && r.GetState() != gossip.Leaving.String()
}

// allOthersStop reports whether every other running node has been asked to stop too.
func (in *stopInput) allOthersStop() bool {
	return !slices.ContainsFunc(in.View.Members(), func(n meta.Node) bool {
		return n.ID != in.self && in.runs(n.ID) && !in.Reports[n.ID].GetStopRequested()
	})
}

// hasSpareVoter reports whether the cluster is meant to continue while one node is down. The placement
// map follows a change of the members a moment later, so both are checked.
func hasSpareVoter(v *meta.View) bool {
	return len(v.Members()) >= minVotersToSpareOne && len(desiredVoters(v, meta.MetaGroup)) >= minVotersToSpareOne
}

// desiredVoters returns a raft group's voters according to the placement map.
func desiredVoters(v *meta.View, g storage.RaftGroupID) (set []uint64) {
	for _, r := range v.DesiredReplicas(g) {
		if r.Role == meta.Voter {
			set = append(set, uint64(r.ID))
		}
	}
	return set
}
