package meta

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func TestOperationsLogDescribesEachChange(t *testing.T) {
	r, b := newRunner(t), node(2, 1, 2)
	b.Addresses.Peer, b.Version, b.Zone = "b:1", "v1", "east"
	logs := func(c Command, want string) {
		t.Helper()
		before := len(r.view.Operations)
		r.must(c)
		var added []Operation
		if want != "" {
			added = []Operation{{Seq: uint64(before + 1), TimeMs: r.nowMs, Text: want}}
		}
		testkit.Prints(t, fmt.Sprintf("%T", c), fmt.Sprint(added), r.view.Operations[before:])
	}
	logs(initCommand(), "cluster dev made by node a, 4 partitions")
	logs(&JoinNode{b}, `node b joins from b:1, version v1, zone "east"`)
	logs(&StartNode{b}, "")
	b.Addresses.GRPC = "b:2"
	logs(&StartNode{b}, "")
	b.Boot, b.Life = 2, 1
	logs(&StartNode{b}, "node b started, start 2, version v1")
	b.Boot, b.Life, b.Name = 3, 4, "c"
	logs(&StartNode{b}, "node b is now called c; start 3, version v1")
	logs(&SetNodeState{b.ID, NodeActive}, "node c is active, was joining")
	logs(&SetNodeState{b.ID, NodeActive}, "")
	logs(&SetNodeState{b.ID, NodeDraining}, "node c is draining, was active")
	testkit.Prints(t, "joined, changed", "2 9", r.view.Nodes[1].JoinedMs, r.view.Nodes[1].ChangedMs)
	wish := func(role Role, first Role) []DesiredRaftGroup {
		id, _ := r.view.ReplicaOn(1, b.ID)
		return []DesiredRaftGroup{{1, []DesiredReplica{{2, identity.NodeID{1}, first, false}, {id, b.ID, role, false}}}, {2, []DesiredReplica{{3, identity.NodeID{1}, Voter, true}}}}
	}
	logs(&SetMap{2, wish(Learner, Voter), "grow"}, "map 3, groups changed: 1: grow")
	logs(&ReportRaftGroup{Group: 1, Version: 3, Term: 1, Voters: ids(2)}, "")
	logs(&ReportRaftGroup{Group: 1, Version: 3, Term: 1, Voters: ids(2), Learners: ids(7)}, "group 1 is as the map of generation 3 wants it: voters [2], learners [7]")
	logs(&ReportRaftGroup{Group: 1, Version: 3, Term: 2, Voters: ids(2), Learners: ids(7)}, "")
	logs(&ReplaceReplica{1, 7, "flipped bit"}, "replica 7 of group 1 on node c is replaced by 8: flipped bit")
	logs(&SetMap{4, wish(Voter, Learner), "move"}, "map 5, groups changed: 1: move")
	logs(&ReplaceReplica{1, 8, "again"}, "replica 8 of group 1 is damaged before it votes: voters [2] are wanted again")
	logs(&RaiseFeature{2}, "feature level raised to 2")
	logs(&RaiseFeature{2}, "")
	logs(&RaiseFeature{1}, "")
	logs(&EnsureGroup{"ci", nil}, "consumer group ci made")
	logs(&SetGroup{"ci", 1, []byte{1}}, "consumer group ci changed")
	logs(&DropGroup{1}, "consumer group ci deleted")
	logs(&OpenProducer{"p"}, "")
}

func TestLongTextsAreCut(t *testing.T) {
	long := strings.Repeat("x", 5000)
	ch := newStateChange(&View{}, ApplyContext{})
	ch.logOperation("%s", long)
	back, err := parseResult((&Result{Err: errors.New(long)}).append(nil))
	next, _ := refounded(t, grown(t), RebootstrapOptions{Cluster: ClusterID{2}, Node: node(1, 1, 1), Why: long})
	testkit.Prints(t, "operation, refusal, reason of a recovery", "500 4096 <nil> 500", len(ch.next.Operations[0].Text), len(back.Err.Error()), err, len(next.view.Operations[0].Text))
}

func TestOperationsNamePartitionsAndNodes(t *testing.T) {
	r, first, b := newRunner(t), initCommand(), node(2, 1, 2)
	first.Node.Features.Max, b.Features.Max = feature.NamedPlaces, feature.NamedPlaces
	for _, c := range []Command{first, &JoinNode{b}, &RaiseFeature{feature.NamedPlaces}} {
		r.must(c)
	}
	logs := func(c Command, want string) {
		t.Helper()
		r.must(c)
		testkit.Equal(t, fmt.Sprintf("%T", c), r.view.Operations[len(r.view.Operations)-1].Text, want)
	}
	wish := func(role Role, first Role) *SetMap {
		id, _ := r.view.ReplicaOn(1, b.ID)
		return &SetMap{r.view.Cluster.Generation, []DesiredRaftGroup{{1, []DesiredReplica{{2, identity.NodeID{1}, first, false}, {id, b.ID, role, false}}}}, "partition 0 +b"}
	}
	logs(wish(Learner, Voter), "new placement: partition 0 +b")
	logs(&ReportRaftGroup{Group: 1, Version: r.view.Cluster.Generation, Term: 1, Voters: ids(2), Learners: ids(7)}, "partition 0 is now on a, and without a vote on b")
	logs(&ReplaceReplica{1, 7, "flipped bit"}, "the copy of partition 0 on node b is replaced: flipped bit")
	r.must(wish(Voter, Learner))
	logs(&ReplaceReplica{1, 8, "again"}, "the new copy of partition 0 on node b is damaged, so the votes stay on a")
}
