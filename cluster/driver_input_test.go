package cluster

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

func TestRequestsReachOnlyTheirGroup(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		r.cfg.OnLeaderChange = func(g storage.RaftGroupID) { r.equal("group whose leader changed", g, 3) }
		r.leader()
		r.propose(6, 100)
		r.addLearner()
		r.deliver(pb.MsgAppResp, 2, 6, 8)
		r.read()
		r.confirmRead()
		r.expectAnyOrder("apply 7", "proposal 7", "conf 8", "change done", "read 8")
		r.equal("bytes in the log", r.Status(3).LogBytes > 100, true)
		r.must(r.TransferLeader(3, 2))
		r.equal("handovers", len(r.messages(pb.MsgTimeoutNow)), 1)
	})
}

func TestReplicaThatHasDivergedAnswersNoMessageOfThePass(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		r.messages(pb.MsgHeartbeatResp)
		g.post(func(in *groupInput) {
			in.committedTerms = []replica.CommittedLog{{}, {To: 5, Terms: replica.Terms{{Term: 4, First: 5}}, Reporter: 2, Term: 7}}
			in.messages = []*pb.Message{raftMessage(pb.MsgHeartbeat, 2, 6, 0)}
		})
		r.equal("answers", len(r.messages(pb.MsgHeartbeatResp)), 0)
		r.is(r.Status(0).Err, ErrQuarantined)
	})
}

func TestEachAppliedJobOfAPassReachesTheCore(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader()
		resume := r.blockAt("apply 7")
		r.propose(6, 100)
		r.deliver(pb.MsgAppResp, 2, 6, 7)
		r.addLearner()
		r.deliver(pb.MsgAppResp, 2, 6, 8)
		r.inOnePass(resume)
		r.equal("configuration", r.Status(0).Conf, withLearner())
	})
}

// Raft sends one append at a time to a replica that has lost messages.
func TestEachUnreachableReplicaIsReportedToRaft(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		r.leader()
		r.deliver(pb.MsgAppResp, 3, 6, 6)
		r.inOnePass(func() {
			r.ReportUnreachable(3, 2)
			r.ReportUnreachable(3, 3)
		})
		r.messages(pb.MsgApp)
		for _, want := range []int{2, 0} {
			r.propose(6, 100)
			r.equal("appends", len(r.messages(pb.MsgApp)), want)
		}
	})
}

func TestEachReadOfAPassIsAnswered(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader()
		twoReads := func() { r.inOnePass(func() { r.read(); r.read() }) }
		twoReads()
		twoReads()
		r.confirmRead() // confirms the earlier round too
		r.expect("read 6", "read 6", "read 6", "read 6")
		twoReads()
		twoReads()
		r.deliver(pb.MsgHeartbeat, 2, 7, 0)
		r.expectAnyOrder("resign 6", "read not leader", "read not leader", "read not leader", "read not leader")
		twoReads()
		r.expect("read not leader", "read not leader")
	})
}

// RemoveGroup relies on this order: its tombstone must be written after the group's last append.
func TestDriverRunsCallsAfterTheInputThatWasQueuedBeforeThem(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		heartbeat := func(term uint64) {
			r.Receive(0, []*pb.Message{raftMessage(pb.MsgHeartbeat, 2, term, 0)})
			for range 2 {
				g.driver.call(func() { r.note("term", r.Status(0).Term, "writes", len(r.writer.requests.take())) })
			}
		}
		r.cfg.OnLeaderChange = func(storage.RaftGroupID) { r.note("changed") }
		r.on("changed", func() error { heartbeat(7); return nil })
		heartbeat(6)
		r.running.Go(g.driver.loop)
		r.expect("changed", "term 6 writes 1", "term 6 writes 0", "changed", "term 7 writes 1", "term 7 writes 0")
	})
}

// The log writer starts installs, which must find the group's earlier apply jobs queued.
func TestApplyJobsAreQueuedBeforeWrites(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g, d, applied := r.add(0), r.drivers[0], make(chan struct{})
		d.applies, d.appends = []applyRequest{{g, &replica.ApplyJob{Entries: []storage.Entry{{Index: 6, Term: 5}}}}}, []logRequest{{}}
		r.on("apply 6", func() error { close(applied); return nil })
		r.writer.requests.mu.Lock()
		d.groups.wake()
		r.running.Go(d.loop)
		<-applied
		r.writer.requests.mu.Unlock()
		r.take()
		r.equal("writes", len(r.writer.requests.take()), 1)
	})
}

func TestStatusShowsANewLeaderBeforeItIsReported(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		r.cfg.OnLeaderChange = func(g storage.RaftGroupID) { r.note("leader", r.Status(g).Leader, r.Status(g).Term) }
		r.deliver(pb.MsgHeartbeat, 3, 7, 0)
		r.expectAnyOrder("leader 3 7")
	})
}
