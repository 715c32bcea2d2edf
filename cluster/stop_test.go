package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/raftlog"
)

// A view that the apply loop opens while the engine stops is closed; the rig checks that.
func TestStopDuringAPhoto(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader()
		shot, err := r.ViewAt(0, 9)
		r.must(err)
		resume := r.blockAt("spill 6")
		go func() {
			_, err := r.SpilledView(context.Background(), 0)
			r.answered("view", nil, err)
		}()
		r.expect("spill 6")
		ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
		defer cancel()
		r.is(r.Stop(ctx), context.DeadlineExceeded)
		resume()
		r.must(r.Stop(context.Background()))
		r.expectAnyOrder("resign 6", "flush", "view stopped")
		_, err = shot.Wait(context.Background())
		r.is(err, ErrStopped)
		r.is(r.RemoveGroup(0), ErrStopped)
		r.expect() // nothing is deleted without a tombstone
		r.is(r.AddGroup(1, 2, &tracedMachine{r: r, id: 1}), ErrStopped)
	})
}

func TestReplicaStopsWhileASnapshotArrives(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		r.cfg.CheckSpace = func(int64) error { g.fail(errInjected); return nil }
		r.is(r.snapshotAt9(6, 0, 9, withLearner(), ""), ErrStopped)
		g.confirmedReads.add(9, []func(uint64, error){func(i uint64, err error) { r.answered("read", i, err) }}, g.applied.Load)
		r.expect("read stopped")
		r.is(testkit.ErrorOf(g.openSnapshotView()), ErrStopped)
		r.equal("staged, held", all(r.state.Staged(0), g.logPinned.Load()), all(false, false))
	})
}

func TestUnreadableRecordStopsAStart(t *testing.T) {
	for _, key := range [][]byte{ackedKey(0), termsKey(0), quarantineKey(0)} {
		withRig(t, func(r *engineRig) {
			sm := r.seed(0)
			r.writeLog(func(b *raftlog.LogBatch) { b.PutNodeRecord(key, []byte{1, 1}) })
			if r.AddGroup(0, 1, sm) == nil || r.Status(0).Err == nil {
				r.t.Errorf("the replica runs without its record %q", key)
			}
		})
	}
}

func TestRaftAssertionsPanic(t *testing.T) {
	var l raftLogger
	for i, assert := range []func(){func() { l.Fatal("a") }, func() { l.Fatalf("a") }, func() { l.Panic("a") }, func() { l.Panicf("a") }} {
		if catchPanic(func() error { assert(); return nil }) == nil {
			t.Errorf("assertion %d returned", i)
		}
	}
}
