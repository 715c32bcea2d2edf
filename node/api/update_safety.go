package api

import (
	"fmt"
	"strings"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// UpdateSafety says whether any one node may be stopped now while all partitions go on serving.
type UpdateSafety struct {
	Safe bool `json:"safe"`
	// Reason is for people.
	Reason string `json:"reason"`
}

const (
	// minSafeVoters keep a majority when one of them stops.
	minSafeVoters = 3
	// maxNamedNodes bounds the nodes that a reason names.
	maxNamedNodes = 3
)

// SafeToUpdate judges a cluster by its description, which may be that of an older node.
func SafeToUpdate(r *waystationv1.DescribeClusterResponse) UpdateSafety {
	var reasons []string
	for _, n := range r.GetNodes() {
		if n.GetState() != "up" {
			reasons = append(reasons, fmt.Sprintf("node %s: %s", n.GetName(), n.GetState()))
		}
	}
	if more := len(reasons) - maxNamedNodes; more > 0 {
		reasons = append(reasons[:maxNamedNodes], fmt.Sprintf("%d more not up", more))
	}
	if risk := partitionRisk(r); risk != "" {
		reasons = append(reasons, risk)
	}
	if len(reasons) > 0 {
		return UpdateSafety{Reason: strings.Join(reasons, "; ")}
	}
	return UpdateSafety{Safe: true, Reason: "all nodes are up and all copies are current; stop one node at a time"}
}

// partitionRisk is the worst that speaks against stopping a node; empty if nothing does.
func partitionRisk(r *waystationv1.DescribeClusterResponse) string {
	all, moving := len(r.GetPartitions()), r.GetMoving() != ""
	var leaderless, missingCopy, tooFewCopies int
	for _, p := range r.GetPartitions() {
		moving = moving || p.GetMoving() != ""
		switch copies := int(p.GetDurableCopies()); {
		case p.GetLeader() == "":
			leaderless++
		case copies < len(p.GetVoters()):
			missingCopy++
		case copies < minSafeVoters:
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
		return fmt.Sprintf("%d of %d partitions have fewer than 3 copies: they pause while their node restarts, and keep their packets", tooFewCopies, all)
	}
	return ""
}
