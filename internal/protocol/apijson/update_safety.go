package apijson

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// minSafeVoters is the fewest voters that keep a majority when one of them stops.
	minSafeVoters = 3
	// maxNamedNodes limits the nodes that a reason lists.
	maxNamedNodes = 3
)

// SafeToUpdate evaluates a cluster's description.
func SafeToUpdate(r *waystationv1.DescribeClusterResponse) *waystationv1.UpdateSafety {
	var reasons []string
	for _, n := range r.GetNodes() {
		if n.GetState() != "up" {
			reasons = append(reasons, fmt.Sprintf("node %s: %s", n.GetName(), n.GetState()))
		}
	}
	if more := len(reasons) - maxNamedNodes; more > 0 {
		reasons = append(reasons[:maxNamedNodes], fmt.Sprintf("%d more not up", more))
	}
	if risk := partitionRisk(r, minSafeVoters); risk != "" {
		reasons = append(reasons, risk)
	}
	if len(reasons) > 0 {
		return &waystationv1.UpdateSafety{Reason: strings.Join(reasons, "; ")}
	}
	reason := "all nodes are up and all copies are current; stop one node at a time"
	if r.GetZoneSurvival().GetSurvives() && !sparesNodeAndZone(r) {
		reason += "; while it is stopped, the cluster may not survive the loss of another zone"
	}
	return &waystationv1.UpdateSafety{Safe: true, Reason: reason}
}

// sparesNodeAndZone reports whether every partition keeps a majority after losing any one zone plus one more voter.
func sparesNodeAndZone(r *waystationv1.DescribeClusterResponse) bool {
	zoneOf := map[string]string{}
	for _, n := range r.GetNodes() {
		zoneOf[n.GetId()] = n.GetZone()
	}
	for _, p := range r.GetPartitions() {
		voters, inZone := len(p.GetVoters()), map[string]int{}
		for _, id := range p.GetVoters() {
			if inZone[zoneOf[id]]++; zoneOf[id] == "" || voters-inZone[zoneOf[id]]-1 <= voters/2 {
				return false
			}
		}
	}
	return true
}

// MayUpdate reports whether an update may begin: SafeToUpdate says so, or the cluster has one or two
// nodes and nothing is wrong with it. Such a cluster never has a copy to spare.
func MayUpdate(r *waystationv1.DescribeClusterResponse) bool {
	if len(r.GetNodes()) >= minSafeVoters {
		return SafeToUpdate(r).GetSafe()
	}
	return partitionRisk(r, 1) == "" && !slices.ContainsFunc(r.GetNodes(), func(n *waystationv1.Node) bool { return n.GetState() != "up" })
}

// partitionRisk returns the most serious reason in the partitions not to stop a node, or "".
func partitionRisk(r *waystationv1.DescribeClusterResponse, minCopies int) string {
	partitions := partition.Distinct(r.GetPartitions())
	all, moving := len(partitions), r.GetMoving() != ""
	var leaderless, missingCopy, tooFewCopies int
	for _, p := range partitions {
		moving = moving || p.GetMoving() != ""
		switch copies := int(p.GetDurableCopies()); {
		case p.GetLeader() == "":
			leaderless++
		case copies < len(p.GetVoters()):
			missingCopy++
		case copies < minCopies:
			tooFewCopies++
		}
	}
	switch {
	case all == 0:
		return "the cluster has no partitions yet"
	case leaderless > 0:
		return fmt.Sprintf("%d of %d partitions have no leader", leaderless, all)
	case missingCopy > 0:
		return fmt.Sprintf("%d of %d partitions lack a copy", missingCopy, all)
	case moving:
		return "replicas or leaders are moving"
	case tooFewCopies > 0:
		return fmt.Sprintf("%d of %d partitions have fewer than 3 copies, as is normal without three nodes: they pause while their node restarts, and keep their packets", tooFewCopies, all)
	}
	return ""
}
