package mover

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// Observations that miss an active replica must not make it count as dead.
func TestALookMayMissWhoIsActive(t *testing.T) {
	y := newToy(t.Fatalf)
	y.must(&meta.JoinNode{Node: member("b")})
	y.must(&meta.SetNodeState{Node: nodeID("b"), State: meta.NodeActive})
	y.must(&meta.SetMap{Generation: y.view.Cluster.Generation, Groups: []meta.DesiredRaftGroup{y.wish([]string{"b=voter*"})}})
	for look := range 100 {
		y.now += 250 * time.Millisecond
		in := y.input(y.view)
		for i := range in.Progress {
			in.Progress[i].Active = look%2 == 0
		}
		switch s := y.mover.Plan(in); s.Kind {
		case Report:
			y.must(s.Report)
			y.mover.Done(y.term, Succeeded)
		case Change:
			y.propose(s.Change)
			y.mover.Done(y.term, Succeeded)
			y.leave()
		case Transfer:
			return
		}
		y.catchUp()
	}
	t.Fatal("the leadership was never handed over")
}

// A change stays pending until it shows in the configuration or, if its outcome is unknown, until
// the term ends.
func TestOneStepAtATime(t *testing.T) {
	y := newToy(t.Fatalf)
	y.must(&meta.JoinNode{Node: member("b")})
	y.must(&meta.SetMap{Generation: y.view.Cluster.Generation, Groups: []meta.DesiredRaftGroup{y.wish([]string{"a=voter", "b=learner"})}})
	plan := func(want Kind) Step {
		t.Helper()
		y.now += 200 * time.Millisecond
		s := y.mover.Plan(y.input(y.view))
		if s.Kind != want || want == Wait && len(s.WaitReasons) != 1 {
			t.Fatalf("%+v, want %s", s, want)
		}
		return s
	}
	plan(Report)
	plan(Wait)
	y.mover.Done(y.term, Unknown)
	r := plan(Report).Report // a report may be repeated
	y.mover.Done(y.term, Succeeded)
	plan(Wait) // meta accepted it, but this view does not show it yet
	y.must(r)
	plan(Change)
	y.mover.Done(y.term-1, Failed) // of an earlier term
	plan(Wait)
	y.mover.Done(y.term, Failed)
	c := plan(Change).Change
	y.mover.Done(y.term, Succeeded)
	plan(Wait) // made, and not seen yet
	y.propose(c)
	y.must(plan(Report).Report)
	y.mover.Done(y.term, Succeeded)
	plan(None)

	y.must(&meta.SetMap{Generation: y.view.Cluster.Generation, Groups: []meta.DesiredRaftGroup{y.wish([]string{"a=voter"})}})
	y.must(plan(Report).Report)
	y.mover.Done(y.term, Succeeded)
	plan(Change)
	y.mover.Done(y.term, Unknown)
	for range 50 {
		plan(Wait)
	}
	y.term++
	plan(Report)
}

// A leaving node does not wait for a pending step, which may depend on meta, whose leadership it
// may have to hand over first.
func TestLeavingWaitsForNoStep(t *testing.T) {
	y := newToy(t.Fatalf)
	for _, n := range []string{"b", "c"} {
		y.must(&meta.JoinNode{Node: member(n)})
		y.must(&meta.SetNodeState{Node: nodeID(n), State: meta.NodeActive})
	}
	y.must(&meta.SetMap{Generation: y.view.Cluster.Generation, Groups: []meta.DesiredRaftGroup{y.wish([]string{"a=voter*", "b=voter", "c=voter"})}})
	y.conf.Voters = nil
	for _, r := range y.view.DesiredReplicas(partition) {
		y.conf.Voters = append(y.conf.Voters, r.ID)
	}
	y.catchUp()
	for _, want := range []Kind{Report, Wait} {
		if s := y.mover.Plan(y.input(y.view)); s.Kind != want {
			t.Fatalf("%+v, want %s", s, want)
		}
	}
	y.avoid = []identity.NodeID{nodeID("a")}
	if s := y.mover.Leave(y.input(y.view)); s.Kind != Transfer {
		t.Errorf("%+v", s)
	}
}

// If raft does not leave a joint configuration automatically, the mover proposes it after a while.
func TestAJointConfigurationIsLeft(t *testing.T) {
	y := newToy(t.Fatalf)
	y.conf = replica.Conf{Voters: []storage.ReplicaID{2}, Outgoing: []storage.ReplicaID{2, 7}, AutoLeave: true}
	for range 40 {
		y.now += 200 * time.Millisecond
		s := y.mover.Plan(y.input(y.view))
		if s.Kind == Wait {
			continue
		}
		if s.Kind != Change || !s.Change.LeaveJoint() || y.now < DefaultConfig().TransferInterval {
			t.Fatalf("after %s: %+v", y.now, s)
		}
		return
	}
	t.Fatal("it stays joint")
}

// An outgoing voter transfers the leadership first, so that it does not remove itself.
func TestAJointConfigurationIsNotLeftByWhoLeaves(t *testing.T) {
	y := newToy(t.Fatalf)
	y.conf = replica.Conf{Voters: []storage.ReplicaID{7}, Outgoing: []storage.ReplicaID{2, 7}, AutoLeave: true}
	for range 40 {
		y.now += 200 * time.Millisecond
		in := y.input(y.view)
		in.Progress = []replica.Progress{{Replica: 7, Match: y.commit, Active: true}}
		s := y.mover.Plan(in)
		if s.Kind == Wait {
			continue
		}
		if s.Kind != Transfer || s.To != 7 {
			t.Fatalf("after %s: %+v", y.now, s)
		}
		return
	}
	t.Fatal("it leads on")
}

func TestNothingToDoForAnUnknownGroup(t *testing.T) {
	y := newToy(t.Fatalf)
	in := y.input(&meta.View{})
	if s := y.mover.Plan(in); s.Kind != None {
		t.Fatalf("%+v", s)
	}
	in = y.input(y.view)
	in.Conf = replica.SoleVoter(99)
	if s := y.mover.Plan(in); s.Kind != Wait {
		t.Fatalf("leading without a vote: %+v", s)
	}
}

func TestKindsAndSizesInWords(t *testing.T) {
	for k, want := range map[Kind]string{None: "none", Wait: "wait", Report: "report", Change: "change", Transfer: "transfer", 9: "kind(9)"} {
		if k.String() != want {
			t.Errorf("%d is %s", k, k)
		}
	}
	for n, want := range map[int64]string{2048: "2 KiB", 12 << 20: "12 MiB", 3 << 29: "1.5 GiB"} {
		if formatBytes(n) != want {
			t.Errorf("%d is %s", n, formatBytes(n))
		}
	}
}

func TestWaitReasons(t *testing.T) {
	for want, change := range map[string]func(*Input){
		"replica 2 on node b is not responding": func(in *Input) { in.Progress = in.Progress[1:] },
		"replica 2 on node b takes a snapshot":  func(in *Input) { in.Progress[0].NeedsSnapshot = true },
		"replica 2 on node b waits for its turn to take a snapshot": func(in *Input) {
			in.Progress[0].NeedsSnapshot, in.Snapshots = true, []replica.SnapshotProgress{{To: 1, LastErr: io.EOF}, {To: 2}}
		},
		"replica 2 on node b is 40 entries behind":  func(in *Input) { in.Progress[0].Match, in.Progress[0].CatchingUp = 60, true },
		"replica 2 on node b is still catching up":  func(in *Input) { in.Progress[0].CatchingUp = true },
		"replica 2 on node b has only just come up": func(in *Input) { in.Term = 7 },
		"replica 3 on node c takes a snapshot: 1 MiB of about 1.0 GiB sent": func(in *Input) {
			in.Snapshots = []replica.SnapshotProgress{{To: 4}, {To: 3, Sending: true, SentBytes: 1 << 20, TotalBytes: 1 << 30}}
		},
		"replica 9 on an unknown node leads and is no voter": func(in *Input) { in.Self = 9 },
		"its voters are changing":                            func(in *Input) { in.Conf.Outgoing = replicas(1) },
	} {
		m, in := afterASecond(replicas(1, 2, 3), 1, 2, 3)
		in.View.Replicas[1].Leader = true
		change(in)
		s := m.Plan(*in)
		testkit.Prints(t, "step", "wait [meta: "+want+"]", s.Kind, s.WaitReasons)
	}
}

// afterASecond is inputOf with nodes named a to e, and a Mover that has watched the replicas long enough.
func afterASecond(voters []storage.ReplicaID, wanted ...storage.ReplicaID) (*Mover, *Input) {
	m, in := New(DefaultConfig()), inputOf(voters, wanted...)
	for i := range in.View.Nodes {
		in.View.Nodes[i].Name = string(rune('a' + i))
	}
	m.observe(in)
	in.Now = time.Second
	m.observe(in)
	return m, in
}

func TestOutgoingLeaderHandsOverToTheBestNewVoter(t *testing.T) {
	for want, change := range map[string]func(*Input){
		"transfer 2 []": func(*Input) {},
		"transfer 3 []": func(in *Input) { in.Avoid = []identity.NodeID{{2}, {4}} },
		"transfer 4 []": func(in *Input) { in.Avoid, in.Progress[2].Match = []identity.NodeID{{2}, {3}, {4}}, 101 },
		"wait 0 [meta: replica 2 on node b is not responding meta: replica 1 on node a leads and must first hand over, because it loses its vote]": func(in *Input) {
			in.Conf.Voters, in.Progress = replicas(2), nil
		},
	} {
		m, in := afterASecond(replicas(2, 3, 4), 2, 3, 4)
		m.cfg.AliveFor, in.Conf.Outgoing = time.Hour, replicas(1, 2, 3)
		m.Plan(*in)
		in.Now += m.cfg.TransferInterval
		change(in)
		s := m.Plan(*in)
		testkit.Prints(t, "step", want, s.Kind, s.To, s.WaitReasons)
	}
}

func TestLeaderKeepsItsVoteUntilAnotherVoterLeads(t *testing.T) {
	for name, c := range map[string]struct {
		avoid []identity.NodeID
		want  storage.ReplicaID
	}{"the first voter": {nil, 2}, "a node that may lead": {[]identity.NodeID{{2}}, 3}, "any node": {[]identity.NodeID{{2}, {3}}, 2}} {
		m, in := afterASecond(replicas(1, 2, 3), 2, 3, 4)
		in.Conf.Learners, in.Avoid = replicas(4), c.avoid
		s := m.Plan(*in)
		testkit.Prints(t, name, fmt.Sprint(Transfer, " ", c.want), s.Kind, s.To)
		m.Done(in.Term, Succeeded)
		s = m.Plan(*in)
		testkit.Prints(t, name+", before it leads", fmt.Sprintf("wait [meta: replica %d on node %c is to lead and has not taken over]", c.want, 'a'+c.want-1), s.Kind, s.WaitReasons[:1])
	}
}

func TestVotersThatAreBehindDelayAChange(t *testing.T) {
	m, in := afterASecond(replicas(1, 2, 3, 4, 5), 1, 2, 3)
	in.Progress[0].Match, in.Progress[1].NeedsSnapshot = 10, true
	s := m.Plan(*in)
	testkit.Prints(t, "step", "wait [meta: replica 2 on node b is 90 entries behind meta: replica 3 on node c takes a snapshot meta: too few of its desired voters are alive]", s.Kind, s.WaitReasons)
}

func TestUnwantedLearnerIsRemovedBeforeTheLeadershipMoves(t *testing.T) {
	m, in := afterASecond(replicas(1, 2, 3), 1, 2, 3)
	in.Conf.Learners, in.View.Replicas[1].Leader, in.View.Placements[0].MatchesMap = replicas(4, 5), true, false
	in.View.Replicas[3].State, in.View.Replicas[3].Role = meta.ReplicaWanted, meta.Learner
	s := m.Plan(*in)
	testkit.Prints(t, "step", "meta: remove replica 5 on node e", s.Text)
	next, err := in.Conf.Next(s.Change)
	testkit.Prints(t, "voters, learners", "[1 2 3] [4] <nil>", next.Voters, next.Learners, err)
}

// ledBy3 is afterASecond for partition 6, which replica 3 leads. change runs before the Mover has watched.
func ledBy3(voters, wanted []storage.ReplicaID, change func(*Input)) (*Mover, *Input) {
	_, in := afterASecond(voters, wanted...)
	in.Self, in.Group, in.View.Placements[0].Group, in.Now = 3, 7, 7, 0
	in.Progress[0].Replica, in.Progress[1].Replica = 1, 2
	for i := range in.View.Replicas {
		in.View.Replicas[i].Group = 7
	}
	change(in)
	m := New(DefaultConfig())
	m.observe(in)
	in.Now = time.Second
	m.observe(in)
	return m, in
}

func TestStepsOfALeaderThatIsNotTheFirstReplica(t *testing.T) {
	three, five := replicas(1, 2, 3), replicas(1, 2, 3, 4, 5)
	silent := func(in *Input, indexes ...int) {
		for _, i := range indexes {
			in.Progress[i].Active = false
		}
	}
	const unwantedLearner = "change partition 6: remove replica 5 on node e"
	for name, c := range map[string]struct {
		voters, wanted []storage.ReplicaID
		change         func(*Input)
		want           string
	}{
		"nothing to do": {three, three, func(*Input) {}, "none "},
		"the preferred leader is ready": {
			three, three, func(in *Input) { in.View.Replicas[0].Leader = true }, "transfer partition 6: replica 1 on node a is to lead",
		},
		"it is behind": {three, three, func(in *Input) { in.View.Replicas[0].Leader, in.Progress[0].Match = true, 10 }, "wait "},
		"it is silent": {three, three, func(in *Input) { in.View.Replicas[0].Leader = true; silent(in, 0) }, "wait "},
		"it is silent and this node must not lead": {
			three, three, func(in *Input) { in.View.Replicas[0].Leader, in.Avoid = true, []identity.NodeID{{3}}; silent(in, 0) },
			"transfer partition 6: replica 2 on node b is to lead",
		},
		"it has a shorter log and this replica leaves": {
			three, replicas(1, 2, 4), func(in *Input) {
				in.Conf.Learners, in.View.Replicas[1].Leader, in.Progress[1].Match = replicas(4), true, 99
			},
			"transfer partition 6: replica 2 on node b is to lead",
		},
		"a later leader has reported": {three, five, func(in *Input) { in.View.Placements[0].Term = 7 }, "report partition 6: report to meta"},
		"a new voter is not ready for a smaller group": {
			replicas(1, 2, 3, 4), replicas(3, 4, 5), func(in *Input) { in.Conf.Learners = replicas(5); silent(in, 3) },
			"change partition 6: replica 2 on node b leaves",
		},
		"this replica keeps its vote before the others": {
			three, replicas(1, 4, 5), func(in *Input) { in.Conf.Learners = replicas(4, 5); silent(in, 3) },
			"change partition 6: replica 4 on node d votes, replica 2 on node b leaves",
		},
		"most of the old voters are silent": {five, replicas(3), func(in *Input) { silent(in, 0, 1, 2, 3) }, "wait "},
		"most of the new voters are behind": {
			replicas(1, 2, 3, 4, 5, 6), five, func(in *Input) {
				for i := range in.Progress {
					in.Progress[i].Match = 10
				}
			}, "wait ",
		},
		"a wait for a majority delays no removal": {
			three, replicas(3), func(in *Input) { in.Conf.Learners = replicas(5); silent(in, 0, 1) }, unwantedLearner,
		},
		"a wait for a successor delays no removal": {three, replicas(1), func(in *Input) { in.Conf.Learners = replicas(5); silent(in, 0) }, unwantedLearner},
	} {
		m, in := ledBy3(c.voters, c.wanted, c.change)
		s := m.Plan(*in)
		testkit.Prints(t, name, strings.TrimSpace(c.want), s.Kind, s.Text)
	}
}

func TestOutcomeOfAnotherTermIsIgnored(t *testing.T) {
	m, in := afterASecond(replicas(1), 1, 2, 3)
	testkit.Prints(t, "step", "change", m.Plan(*in).Kind)
	for _, term := range []uint64{in.Term - 1, in.Term + 1} {
		m.Done(term, Failed)
		testkit.Prints(t, "the step is still under way", "wait", m.Plan(*in).Kind)
	}
}

// The caller proposes a report after Plan has returned, and may reuse its input meanwhile.
func TestReportHasItsOwnCopyOfTheConfiguration(t *testing.T) {
	m, in := ledBy3(replicas(1, 2, 3), replicas(1, 2, 3), func(in *Input) { in.Conf.Learners, in.View.Placements[0].Version = replicas(4), 9 })
	s := m.Plan(*in)
	clear(in.Conf.Voters)
	clear(in.Conf.Learners)
	testkit.Prints(t, "report", "&{7 9 6 false [1 2 3] [4]}", s.Report)
}
