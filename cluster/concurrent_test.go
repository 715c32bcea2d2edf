package cluster

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestEachConcurrentRequestIsAnsweredOnce(t *testing.T) {
	var open atomic.Int64
	var waiters proposalWaiters
	add := func() {
		if waiters.add(proposalWaiter{6, 1, func(any, error) { open.Add(-1) }}) {
			open.Add(1)
		}
	}
	take := func() {
		if done := waiters.take(6, 1); done != nil {
			done(nil, nil)
		}
	}
	testkit.RunInPairs(add, take, func() { waiters.fail(6, io.EOF) }, func() { waiters.close(io.EOF) })

	var reads confirmedReads
	read := func() {
		open.Add(1)
		reads.add(9, []func(uint64, error){func(uint64, error) { open.Add(-1) }}, func() uint64 { return 5 })
	}
	testkit.RunInPairs(read, func() { reads.release(9) }, func() { reads.fail(io.EOF) })
	testkit.Prints(t, "open requests", "0", open.Load())
}

func TestStartStopAndWaitsAreSafeForConcurrentUse(t *testing.T) {
	withRig(t, func(r *engineRig) {
		var calls sync.WaitGroup
		for range 2 {
			calls.Go(func() { _ = r.await(func(done func()) { done() }) })
			calls.Go(r.Start)
			calls.Go(func() { r.is(r.Stop(context.Background()), nil) })
		}
		calls.Wait()
		r.expect("flush")
	})
}

func TestGroupsChangeOneAtATime(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := &raftGroup{engine: r.Engine, id: 7}
		g.applier = newApplier(g)
		r.equal("register waits", testkit.WaitsFor(&r.mu, func() { r.is(r.register(g), nil) }), true)
		r.equal("unregister waits", testkit.WaitsFor(&r.mu, func() { r.unregister(g) }), true)
	})
}

// Otherwise the view could be closed while the transport still reads it.
func TestStepsOfATransferExcludeEachOther(t *testing.T) {
	withRig(t, func(r *engineRig) {
		x, g := r.transfer()
		g.leaderTerm.Store(7)
		r.equal("open waits", testkit.WaitsFor(&x.mu, func() { r.is(testkit.ErrorOf(x.open()), ErrNotLeader) }), true)
		r.equal("finish waits", testkit.WaitsFor(&x.mu, func() { x.finish(false) }), true)
		r.equal("writeBody waits", testkit.WaitsFor(&x.mu, func() { r.is(x.writeBody(io.Discard), ErrStopped) }), true)
	})
}

func TestOnlyOneCallerTakesAViewOrAWaiter(t *testing.T) {
	withRig(t, func(r *engineRig) {
		s := &PendingView{group: r.add(0), ready: make(chan struct{})}
		s.complete(nil, errInjected)
		r.equal("Wait waits", testkit.WaitsFor(&s.mu, func() { r.is(testkit.ErrorOf(s.Wait(context.Background())), errInjected) }), true)

		var waiters proposalWaiters
		waiters.add(proposalWaiter{6, 1, func(any, error) {}})
		r.equal("take waits", testkit.WaitsFor(&waiters.mu, func() { waiters.take(6, 1) }), true)
	})
}
