package cluster

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

func TestTransferAsksTheChosenReplica(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.leader()
		r.must(r.TransferLeader(0, 2))
		sent := r.messages(pb.MsgTimeoutNow)
		r.equal("messages, receiver", all(len(sent), sent[0].GetTo()), all(1, 2))
		r.propose(6, 100)
		r.expect("proposal dropped")
		r.addLearner()
		r.expect("change dropped")
		g.inbox.close()
		r.is(r.TransferLeader(0, 2), ErrStopped)
	})
}

func TestConfChangeIsAnsweredByItsOwnEntry(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.leader()
		r.propose(6, 100)
		r.addLearner()
		r.ProposeConf(0, 6, learnerChange(5), func(err error) { r.answered("second change", "done", err) })
		r.expectAnyOrder("second change refused")
		r.equal("waiting", g.waiters.count.Load(), 2)
		r.deliver(pb.MsgAppResp, 2, 6, 8)
		r.expectAnyOrder("apply 7", "proposal 7", "conf 8", "change done")
		r.equal("configuration", r.Status(0).Conf, withLearner())
	})
}

// The driver could otherwise queue a write of the group after its deletion.
func TestRemovalWaitsForTheDriver(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		resume := r.blockAt("pass")
		g.driver.call(func() { r.note("pass") })
		r.expect("pass")
		go func() { r.note("removed", r.RemoveGroup(0)) }()
		r.expect()
		r.is(r.Status(0).Err, ErrRemoved)
		resume()
		r.expect("sync", "install", "sync", "reload", "removed <nil>")
		r.equal("hard state", all(r.cfg.Log.HardState(0)), all(storage.HardState{}, nil))
	})
}

func TestNothingIsDeletedIfTheTombstoneFails(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		r.failAt("sync", storage.ErrSync)
		go func() { r.answered("removal", "done", r.RemoveGroup(0)) }()
		r.expect("sync", "fatal", "removal stopped") // a node stops its engine only after that
	})
}

func TestFailedSyncOfTheStateDuringARemovalIsFatal(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		r.failAt("install", storage.ErrSync)
		r.is(r.RemoveGroup(0), storage.ErrSync)
		r.expect("sync", "install", "fatal")
	})
}
