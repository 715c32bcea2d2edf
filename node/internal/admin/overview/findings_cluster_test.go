package overview

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func kindsOf(list []*waystationv1.Finding) (text string) {
	for _, f := range list {
		text += f.GetKind()
	}
	return text
}

func TestFindingsOfADescribedNode(t *testing.T) {
	for _, x := range []struct {
		state    string
		insecure []string
		silent   bool
		want     string
	}{
		{"up", nil, true, ""},
		{"up", []string{"clients"}, false, "node_insecure"},
		{"draining", nil, false, "node_changing"},
		{"disk full", nil, true, "node_problem"},
		{"disk full", nil, false, ""}, // a node that answers reports the full disk itself
	} {
		testkit.Equal(t, x.state, kindsOf(nodeFindings(&waystationv1.Node{State: x.state, Insecure: x.insecure}, x.silent)), x.want)
	}
}

func TestALeaderWithoutAWritingMajorityCountsAsNone(t *testing.T) {
	for states, want := range map[[2]string]string{{"disk full", "up"}: "copies_missing", {"disk full", "disk full"}: "no_leader", {"disk full", "down"}: "no_leader"} {
		d := &waystationv1.DescribeClusterResponse{Nodes: []*waystationv1.Node{{Name: "a", State: "up"}, {Name: "b", State: states[0]}, {Name: "c", State: states[1]}}}
		for id := range uint32(3) {
			d.Partitions = append(d.Partitions, &waystationv1.Partition{Id: id, Leader: "a", Voters: []string{"a", "b", "c"}, DurableCopies: 1})
		}
		testkit.Equal(t, states[0]+", "+states[1], kindsOf(clusterFindings(d, "a", 0, 0, 0)), want)
	}
}

func TestAnUpgradeIsPendingBelowTheSupportedLevel(t *testing.T) {
	for level, want := range map[uint32]string{10: "upgrade_pending", 11: ""} {
		d := &waystationv1.DescribeClusterResponse{FeatureLevel: level, SupportedFeatureLevel: 11}
		testkit.Equal(t, "kinds", kindsOf(clusterFindings(d, "n1", 0, 0, 0)), want)
	}
}

func TestMoreNodesThanPartitionsAreReportedUnlessADoublingRuns(t *testing.T) {
	for _, x := range []struct {
		partitions int
		draining   bool
		doubling   string
		want       string
	}{
		{2, false, "", "few_partitions"},
		{2, false, "stopped", "few_partitions"},
		{2, false, "running", ""},
		{2, true, "", ""},
		{3, false, "", ""},
	} {
		d := &waystationv1.DescribeClusterResponse{Nodes: []*waystationv1.Node{{}, {}, {DrainRequested: x.draining}}, Doubling: &waystationv1.Doubling{State: x.doubling}}
		testkit.Equal(t, d.String(), kindsOf(doublingFindings(d, x.partitions)), x.want)
	}
}
