package cluster

import (
	"context"
	"errors"
	"io"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

func TestCallsNeedAGroupAndARunningEngine(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		for id, want := range map[storage.RaftGroupID]error{0: ErrStopped, 1: ErrNoGroup} {
			r.is(testkit.ErrorOf(r.ViewAt(id, 9)), want)
			r.is(testkit.ErrorOf(r.SpilledView(context.Background(), id)), want)
			r.is(r.CompareCommitted(id, replica.CommittedLog{}), want)
			r.equal("missing", all(r.LostEntries(id)), all(nil, nil))
		}
		r.is(testkit.ErrorOf(r.ReadAt(1, 6, 0, 0, nil)), ErrNoGroup)
		r.is(r.TransferLeader(1, 2), ErrNoGroup)
		r.is(r.RemoveGroup(1), ErrNoGroup)
		r.is(r.ReceiveSnapshot(1, raftMessage(pb.MsgSnap, 2, 6, 0), nil), ErrNoGroup)
		r.is(r.register(g), errAlreadyRunning)
		r.equal("an empty configuration is refused", testkit.ErrorOf(Open(Config{})) != nil, true)
		r.must(r.Stop(context.Background()))
		r.is(r.CompareCommitted(0, replica.CommittedLog{}), nil)
	})
}

func TestRequestsAfterTheWaitersCloseAreAnswered(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader().waiters.close(ErrUnknown)
		r.propose(6, 100)
		r.expect("proposal stopped")
		r.addLearner()
		r.expect("change stopped")
	})
}

func TestPanicInLeaderStopStopsTheReplica(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader()
		r.on("resign 6", func() error { panic("broken") })
		r.deliver(pb.MsgHeartbeat, 2, 7, 0)
		r.equal("stopped", r.Status(0).Err != nil, true)
	})
}

func TestFailedSyncOfARemovalIsFatal(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		r.on("install", func() error { r.failAt("sync", storage.ErrSync); return nil })
		r.is(r.RemoveGroup(0), storage.ErrSync)
		r.expect("sync", "install", "sync", "fatal")
	})
}

type failingReader struct {
	storage.Reader
	err error
}

func (u failingReader) Scan(_, _ []byte, _ func(k, v []byte) bool) error { return u.err }

func TestOnlyDamageInASnapshotQuarantinesItsSender(t *testing.T) {
	withRig(t, func(r *engineRig) {
		x := &snapshotTransfer{sender: r.snapshotSender, req: &snapshotRequest{group: r.leader(), term: 6, index: 6}}
		for i, err := range []error{errInjected, storage.ErrCorrupt} {
			r.is(r.Status(0).Err, nil)
			x.records = failingReader{err: err}
			r.is(x.writeBody(io.Discard), err)
			r.equal("quarantined", errors.Is(r.Status(0).Err, ErrQuarantined), i == 1)
		}
		r.must(r.Stop(context.Background()))
		r.is(x.checkStillNeeded(), ErrStopped)
		noTransport{}.SendSnapshot(0, nil, nil, nil, func(err error) { r.is(err, errNoTransport); r.note("refused") })
		r.equal("answered", r.count("refused"), 1)
	})
}

func TestSpilledViewCopiesPayloadsIfTheFreeSpaceIsUnknown(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.Room = func(space.Op) int64 { return space.Unlimited }
		m := r.planner(0)
		index := m.publish(100, byteSpan{50, 52})
		v, err := r.SpilledView(context.Background(), 0)
		r.must(err)
		v.Close()
		r.equal("copied", m.copyOf(index), "[50 51]")
	})
}
