package member

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/cluster/replica"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestOutcomeOfAStep(t *testing.T) {
	for err, want := range map[error]mover.StepOutcome{
		cluster.ErrNotLeader: mover.Failed, cluster.ErrDropped: mover.Failed, cluster.ErrConf: mover.Failed, cluster.ErrNoGroup: mover.Failed,
		cluster.ErrStopped: mover.Failed, cluster.ErrUnknown: mover.Unknown, context.DeadlineExceeded: mover.Unknown,
	} {
		testkit.Equal(t, err.Error(), outcomeOf(mover.Change, fmt.Errorf("step: %w", err)), want)
		testkit.Equal(t, "transfer", outcomeOf(mover.Transfer, err), mover.Failed)
		testkit.Equal(t, "report", outcomeOf(mover.Report, err), mover.Failed)
	}
	testkit.Equal(t, "success", outcomeOf(mover.Change, nil), mover.Succeeded)
}

// A sole voter that resigns has no heir, and still takes the steps that can give it one.
func TestResignedLeaderGoesOnMoving(t *testing.T) {
	f := newFixture(t, 1).among(2).open().lead()
	testkit.Equal(t, "avoided", f.nodesToAvoid(f.p), nil)
	f.p.ShouldResign = func() bool { return true }
	testkit.Equal(t, "avoided after resigning", f.nodesToAvoid(f.p), []identity.NodeID{{1}})
	f.tasks.Go(f.moverLoop)
	eventually(t, "a learner", func() bool {
		f.NotifyResigned()
		g := f.localReport().Groups[0]
		return slices.Equal(g.Learners, []uint64{4}) && slices.ContainsFunc(g.Progress, func(p *peerv1.ReplicaProgress) bool { return p.Replica == 4 && p.Learner })
	})
	testkit.Equal(t, "heirs", f.HasSuccessor(), false)
	testkit.Equal(t, "the commit index is noted", f.commits.expectedIndex(0, f.p.Engine.Status(0).Term, 1000) < 1000, true)
}

func TestSilentNodeIsUnfitAndThenLost(t *testing.T) {
	f := newFixture(t, 1).among(4).open()
	f.apply(&meta.SetNodeState{Node: nodeID(3), State: meta.NodeActive}, &meta.SetNodeState{Node: nodeID(3), State: meta.NodeDraining})
	f.removeNode(4)
	silent, both := silenceTracker{}, []identity.NodeID{{2}, {3}}
	for _, x := range []struct {
		after       time.Duration
		lost, unfit []identity.NodeID
	}{{0, nil, nil}, {3*time.Second - 1, nil, nil}, {3 * time.Second, nil, both}, {10*time.Minute - 1, nil, both}, {10 * time.Minute, both, nil}} {
		lost, unfit := f.lostAndUnfitNodes(f.current(), silent, f.startedAt.Add(x.after))
		testkit.Equal(t, fmt.Sprint("lost after ", x.after), lost, x.lost)
		testkit.Equal(t, fmt.Sprint("unfit after ", x.after), unfit, x.unfit)
	}
}

func TestAilingPeersGetNoLeadership(t *testing.T) {
	f := newFixture(t, 1).among(4).open()
	for n, headroom := range map[byte]int64{2: DiskFull, 3: -1, 4: 1} {
		other := newFixture(t, n).among(4)
		other.cfg.Headroom = func() int64 { return headroom }
		state := gossip.Serving
		if n == 4 {
			state = gossip.Draining
		}
		other.open().SetState(state)
		f.meet(other)
		f.transport.Connect(nodeID(n))
	}
	eventually(t, "the full and the draining node are avoided", func() bool {
		_, unfit := f.lostAndUnfitNodes(f.current(), silenceTracker{}, time.Now())
		left, _ := f.Headroom(nodeID(3))
		f.transport.Connect(nodeID(3))
		return left == -1 && slices.Equal(unfit, []identity.NodeID{{4}}) && slices.Equal(f.unhealthyNodes(f.current()), []identity.NodeID{{2}}) && slices.Equal(f.nodesToAvoid(f.p), []identity.NodeID{{4}, {2}})
	})
}

func TestStatusOfAMoveShowsItsStepAndWhyItWaits(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(1).among(3).open()
		f.wish(1, meta.Voter, 2, 3)
		st := cluster.Status{Group: 1, Replica: 2, Term: 3, Conf: replica.Conf{Voters: []storage.ReplicaID{2}, Learners: []storage.ReplicaID{6}}}
		step := func(want string, outcomes ...finishedStep) {
			t.Helper()
			f.stepMover(f.p, f.current(), &st, nil)
			synctest.Wait()
			testkit.Equal(t, "status, outcomes", []any{f.moveStatus(1), f.movers.get(1).finished}, []any{want, outcomes})
		}
		f.failures = 1
		step("partition 0: report to meta", finishedStep{3, mover.Failed})
		step("partition 0: report to meta", finishedStep{3, mover.Succeeded})
		step("partition 0: add replica 7 on node n3 as a learner", finishedStep{3, mover.Failed}) // the engine has no such group
		st.Conf.Learners = append(st.Conf.Learners, 7)
		st.Progress = []replica.Progress{{Replica: 6, Active: true, NeedsSnapshot: true}}
		st.Snapshots = []replica.SnapshotProgress{{To: 6}}
		step("partition 0: replica 6 on node n2 waits for its turn to take a snapshot; partition 0: replica 7 on node n3 is not responding")
		testkit.Equal(t, "failures that were logged", f.logged(slog.LevelDebug, "mover step failed"), 2)
	})
}

func TestChangeThatWasProposedMayStillBeApplied(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		all := threeVotersOf(1, n, func(*fixture) {})
		f := all[0]
		f.cancel() // ends the mover loop
		f.wish(1, meta.Learner, 2, 3)
		st := f.p.Engine.Status(1)
		for _, x := range all[1:] {
			x.gate.Open(nil) // the change is never committed
		}
		x := f.movers.get(1)
		for range 3 {
			f.stepMover(f.p, f.current(), &st, nil)
			pass(10 * time.Millisecond)
		}
		testkit.Equal(t, "the change is in the log", f.p.Engine.Status(1).Last, st.Last+1)
		testkit.NoError(t, f.p.Engine.Stop(t.Context()))
		synctest.Wait()
		testkit.Equal(t, "outcome", x.finished, []finishedStep{{st.Term, mover.Unknown}})
	})
}
