package delivery

import (
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// schedulerLock returns the lock that guards a group's fair.Scheduler, with its windows and borrowers. The locks belong to the
// service, because a partition may hold a loan for a group that has no other state on this node. The lock may be taken under any
// other, and inside Partition.View. Its holder takes only variantRouter.mu and busyWindows.mu.
func (d *Service) schedulerLock(id repository.GroupID) *sync.Mutex {
	return &d.schedulerLocks[int(id)%len(d.schedulerLocks)]
}

func (d *Service) now() fair.Time { return fair.Time{Mono: d.mono(), Ms: d.cfg.NowMs()} }

// lock takes the scheduler's lock. A caller that changes the scheduler releases it with unlock, and holds no other lock.
func (g *consumerGroup) lock() { g.schedulerMu.Lock() }

// unlock releases the scheduler's lock, and carries out the scheduler's effects.
func (g *consumerGroup) unlock() { g.unlockAndWake(g.wake) }

// schedule calls f between lock and unlock.
func (g *consumerGroup) schedule(f func()) {
	g.lock()
	defer g.unlock()
	f()
}

// flush carries out the effects of changes that were made under another lock too.
func (g *consumerGroup) flush() { g.schedule(func() {}) }

func (g *consumerGroup) unlockAndWake(wake func(newLanes int)) {
	borrowers, decided := make([]*borrower, 0, 4), []*readyWindow(nil)
	newLanes, round := g.scheduler.Flush(func(x *fair.Window, e fair.Effects) {
		w := windowOf(x)
		if w.markBusy(); e.Page && !w.backfilling { // the end of a backfill requests a page
			w.leader.wake()
		}
		if e.Step {
			borrowers = append(borrowers, w.borrower.Load())
		}
		if w.IsUndecided() {
			w.undecided.Store(true)
		} else if w.undecided.Load() {
			decided = append(decided, w)
		}
	})
	g.publishCounts()
	g.schedulerMu.Unlock()
	wake(newLanes) // before w.undecided is cleared, as in markLoaded
	for _, w := range decided {
		g.lock()
		w.undecided.Store(w.IsUndecided())
		g.schedulerMu.Unlock()
		g.wake(wakeAll)
	}
	for _, b := range borrowers {
		b.wake()
	}
	if round {
		g.rounds.wake(g.service, g.runRounds)
	}
}

// publishCounts lets the sessions read the numbers of ready lanes without the scheduler's lock, which the caller holds.
func (g *consumerGroup) publishCounts() {
	g.readyLanes.Store(int64(g.scheduler.Ready()))
	if n := int64(g.scheduler.ReadyForVariant()); n != g.variants.readyLanes.Load() {
		g.variants.readyLanes.Store(n)
	}
}

// withState calls f with a group's current state, and under its scheduler's lock. The tenant may be empty.
func (pl *partitionLeader) withState(id repository.GroupID, tenant string, f func(*fair.State, fair.Time)) error {
	return pl.partition.View(func(m *repository.View) error {
		now, mu := pl.service.now(), pl.service.schedulerLock(id)
		st := fair.ReadState(m, id, tenant, now.Ms)
		mu.Lock()
		defer mu.Unlock()
		f(&st, now)
		return nil
	})
}

// View implements fair.Replica.
func (pl *partitionLeader) View(f func(*repository.View) error) error { return pl.partition.View(f) }

// Cost implements fair.Replica. It may read from the disk.
func (pl *partitionLeader) Cost(ref repository.Ref) uint32 {
	raw, err := pl.readFields(ref)
	if err != nil {
		return 1
	}
	return wire.CostOf(raw)
}

// runner runs a loop in a goroutine only while the loop has work. The loop sleeps on the channel, and returns when it has none.
type runner struct {
	wakeup  chan struct{}
	running atomic.Bool
}

func newRunner() *runner { return &runner{wakeup: make(chan struct{}, 1)} }

// wake starts the loop, or wakes it. Once the service has stopped, the caller runs the loop, which must then end at once.
func (r *runner) wake(d *Service, loop func()) {
	if cadence.Wake(r.wakeup); !r.running.CompareAndSwap(false, true) {
		return
	}
	run := func() {
		for again := true; again; again = len(r.wakeup) > 0 && r.running.CompareAndSwap(false, true) {
			select {
			case <-r.wakeup:
			default:
			}
			loop()
			r.running.Store(false)
		}
	}
	if !d.spawn(run) {
		run()
	}
}
