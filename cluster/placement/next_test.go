package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

func TestUrgentMovesComeFirst(t *testing.T) {
	v := &meta.View{}
	for i, s := range []meta.NodeState{meta.NodeActive, meta.NodeDraining, meta.NodeRemoved, meta.NodeActive} {
		v.Nodes = append(v.Nodes, meta.Node{ID: id(i), State: s})
	}
	for limit, want := range map[int]string{3: "[6 7]", 4: "[3 6 7]", 5: "[3 4 6 7]", 6: "[2 3 4 6 7]", 7: "[1 2 3 4 6 7]", 9: "[0 1 2 3 4 6 7]"} {
		p := newPlanner(Input{View: v, Lost: []identity.NodeID{id(3)}, MaxMoves: limit})
		var targets []groupTarget
		for _, c := range []struct {
			from   int
			to     []storage.ReplicaID // 0 is a new replica
			moving bool
		}{
			{0, []storage.ReplicaID{0}, false},    // balance
			{1, []storage.ReplicaID{0}, false},    // drain
			{0, []storage.ReplicaID{1, 0}, false}, // grow
			{2, []storage.ReplicaID{0}, false},    // removed
			{3, []storage.ReplicaID{0}, false},    // lost
			{1, []storage.ReplicaID{0}, true},     // must finish its move
			{3, []storage.ReplicaID{0}, true},     // lost during its move
			{0, []storage.ReplicaID{2}, true},     // takes its move back
		} {
			x := groupTarget{current: []meta.Replica{{ID: 1, Node: id(c.from), Role: meta.Learner}}, moving: c.moving}
			for _, r := range c.to {
				x.desired = append(x.desired, meta.DesiredReplica{Replica: r, Role: meta.Learner})
			}
			x.urgency = p.urgency(&x)
			targets = append(targets, x)
		}
		p.chooseGroupsToMove(targets)
		var chosen []int
		for i, x := range targets {
			if x.changesReplicas() {
				chosen = append(chosen, i)
			}
		}
		equal(t, fmt.Sprint("groups changed and moving with a limit of ", limit), fmt.Sprint(want, " ", min(limit, 8)), chosen, p.result(targets).Moving)
	}
}

func TestStepFitsIntoACommand(t *testing.T) {
	groups := func(sizes ...int) int {
		var targets []groupTarget
		for _, n := range sizes {
			targets = append(targets, groupTarget{desired: make([]meta.DesiredReplica, n)})
		}
		return len(new(planner).result(targets).Groups)
	}
	equal(t, "groups in a step", "2 1", groups(2999, 1, 1), groups(3001, 1))
	long := strings.Repeat("x", 197)
	equal(t, "reasons", long+"; a; and 2 more "+long+"ä", joinReasons([]string{long, "a", "b", "c"}), joinReasons([]string{long + "ää"}))
}

func TestVotersAreChosenByHealthZoneAndAge(t *testing.T) {
	for _, c := range []struct {
		zones               string
		lost, votes, voters int
		want                string
	}{
		{"aaaaa", -1, -1, 3, "[0 1 2]"},
		{"aaaaa", -1, 4, 3, "[0 1 4]"},
		{"aabbc", -1, -1, 3, "[0 2 4]"},
		{"aabbc", 4, 4, 3, "[0 1 2]"},
		{"aa", 1, 1, 1, "[1]"},
		{"aa", -1, -1, 3, "[0]"},
	} {
		var picks []*memberNode
		for i, zone := range c.zones {
			picks = append(picks, &memberNode{Node: meta.Node{ID: id(9 - i), JoinedMs: int64(i), Zone: string(zone), State: meta.NodeActive}, lost: i == c.lost})
		}
		var got []int64
		for _, x := range new(planner).assignRoles([]meta.Replica{{Node: id(9 - c.votes), Role: meta.Voter}}, picks, c.voters) {
			if x.role == meta.Voter {
				got = append(got, x.node.JoinedMs)
			}
		}
		equal(t, fmt.Sprint(c), c.want, got)
	}
}
