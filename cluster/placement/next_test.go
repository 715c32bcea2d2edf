package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestUrgentMovesComeFirst(t *testing.T) {
	v := &meta.View{}
	for i, s := range []meta.NodeState{meta.NodeActive, meta.NodeDraining, meta.NodeRemoved, meta.NodeActive} {
		v.Nodes = append(v.Nodes, meta.Node{ID: id(i), State: s})
	}
	for limit, want := range map[int]string{2: "[6 7]", 3: "[6 7]", 4: "[3 6 7]", 5: "[3 4 6 7]", 6: "[2 3 4 6 7]", 7: "[1 2 3 4 6 7]", 9: "[0 1 2 3 4 6 7]"} {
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
		testkit.Prints(t, fmt.Sprint("groups changed and moving with a limit of ", limit), fmt.Sprint(want, " ", min(max(limit, 3), 8)), chosen, p.result(targets).Moving)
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
	testkit.Prints(t, "groups in a step", "2 1", groups(2999, 1, 1), groups(3001, 1))
	long := strings.Repeat("x", 197)
	testkit.Prints(t, "reasons", long+"; a; and 2 more "+long+"ä", joinReasons([]string{long, "a", "b", "c"}), joinReasons([]string{long + "ää"}))
	testkit.Prints(t, "the second reason does not fit", long+"; and 1 more", joinReasons([]string{long, "ab"}))
	one := []groupTarget{{desired: make([]meta.DesiredReplica, 1)}}
	testkit.Prints(t, "a single leader", "leaders to be changed: 1", new(planner).result(one).Why)
}

// Each word is a node, numbered from 1: active (a), lost (x), draining (d) or removed (r). An upper-case
// letter has a voter, and a letter with "l" behind it has a learner.
func TestReplicasStayWhereNoNodeCanTakeThem(t *testing.T) {
	for nodes, want := range map[string]string{
		"A Xl X":      "[1 2 3] [3 is lost, and no other could take its replica 2 is lost, and no other could take its replica]",
		"A Xl X a":    "[1 3 4] [3 is lost, and no other could take its replica]",
		"A D R x x":   "[1 2 3] [2 drains, and no other could take its replica 3 was removed, and no other could take its replica]",
		"A D R a x":   "[1 2 4] [2 drains, and no other could take its replica]",
		"A R R":       "[1] []",
		"A D x":       "[1] [0 no node is available to take copy 2 of 2]",
		"A Rl x x":    "[1] [0 no node is available to take copy 2 of 3]",
		"al R Rl x x": "[1] [0 no node is available to take copy 2 of 3]",
		"D Xl":        "[1 2] [1 keeps its replica: no node is available to take it 2 keeps its replica: no node is available to take it]",
	} {
		in := Input{View: &meta.View{Cluster: meta.Cluster{Partitions: 1}}, Replication: 3}
		var current []meta.Replica
		for i, w := range strings.Fields(nodes) {
			n := meta.Node{ID: id(i + 1), Name: fmt.Sprint("n", i+1), State: meta.NodeActive}
			switch strings.ToLower(w[:1]) {
			case "x":
				in.Lost = append(in.Lost, n.ID)
			case "d":
				n.State = meta.NodeDraining
			case "r":
				n.State = meta.NodeRemoved
			}
			in.View.Nodes = append(in.View.Nodes, n)
			if len(w) > 1 {
				current = append(current, meta.Replica{Node: n.ID, Role: meta.Learner})
			} else if w < "a" {
				current = append(current, meta.Replica{Node: n.ID, Role: meta.Voter})
			}
		}
		p := newPlanner(in)
		var hosts, blocked []any
		for _, a := range p.placePartition(5, current) {
			hosts = append(hosts, a.node.ID[0])
		}
		for _, b := range p.blocked {
			text, named := strings.CutPrefix(b.Text, "partition 4: ")
			testkit.Prints(t, b.Text+" names its group", "5 true", b.Group, named)
			blocked = append(blocked, b.Node[0], strings.TrimPrefix(text, fmt.Sprintf("node n%d ", b.Node[0])))
		}
		testkit.Prints(t, nodes, want, hosts, blocked)
	}
}

func TestPartitionsThatAwaitASplitMoveOnlyIfTheyMust(t *testing.T) {
	w := newWorld(t, 6, "")
	w.join(2, "")
	w.join(3, "")
	w.run()
	hasReplicas := func(n int) bool {
		return slices.ContainsFunc(w.view.Replicas, func(r meta.Replica) bool { return r.Group != meta.MetaGroup && r.Node == id(n) })
	}
	doubling := meta.Doubling{Target: 12}
	w.apply(&meta.SetDoubling{To: doubling})
	w.join(4, "")
	w.run()
	testkit.Equal(t, "a new node has replicas", hasReplicas(4), false)
	w.set(3, meta.NodeDraining)
	w.run()
	testkit.Equal(t, "a drained node has replicas", hasReplicas(3), false)
	w.join(5, "")
	w.apply(&meta.SetDoubling{From: doubling})
	w.run()
	testkit.Equal(t, "a new node has replicas after the doubling was stopped", hasReplicas(5), true)
}

func TestStepIsDescribed(t *testing.T) {
	w := newWorld(t, 2, "")
	w.in = Input{} // one replica, and one move at a time
	w.join(2, "")
	w.settle()
	w.set(1, meta.NodeDraining)
	r := w.step()
	testkit.Prints(t, "a move", "1 meta n2=voter n1=learner; leaders to be changed: 2", r.Moving, r.Why)
	w.settle()
	testkit.Prints(t, "the next move", "partition 0 +n2 -n1", w.step().Why)
}

// If two builds ranked the nodes differently, each change of meta's leader during an update would move replicas.
func TestPlacementIsTheSameInEveryBuild(t *testing.T) {
	w := newWorld(t, 12, "")
	w.in.Replication = 1
	for n := 2; n <= 4; n++ {
		w.join(n, "")
	}
	w.run()
	var got []string
	for g := range w.view.Cluster.Partitions {
		got = append(got, strings.TrimSuffix(w.on(meta.RaftGroupOf(g)), "*"))
	}
	testkit.Prints(t, "nodes of the partitions", "[3 1 3 3 2 2 2 1 3 1 4 1]", got)
}

func TestNoGroupHasMoreThanFiveVoters(t *testing.T) {
	w := newWorld(t, 1, "")
	w.in.Replication = 7
	for n := 2; n <= 7; n++ {
		w.join(n, "")
	}
	w.run()
	w.expect("seven nodes", with(all(1, "1 2 3 4 5 (6 7)"), "1 2 3 4 5 (6 7)"))
	w.in.Replication, w.lost = 3, []identity.NodeID{id(2)}
	w.run()
	w.expect("a voter of meta is lost", map[storage.RaftGroupID]string{meta.MetaGroup: "1 3 4 5 6 (2 7)"})
	testkit.Prints(t, "blocked", "[]", w.next().Blocked)
}
