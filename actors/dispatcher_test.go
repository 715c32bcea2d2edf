package actors

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/internal/testkit"
)

// Each stuck actor blocks one goroutine, and the other actors still run.
func TestStuckActorsDoNotStopTheDispatcher(t *testing.T) {
	d := newActorDispatcher(1)
	block := make(chan struct{})
	for range d.maxGoroutines {
		d.Schedule(func() { <-block })
	}
	var ran atomic.Bool
	actorstest.Await(t, "all workers to be stuck", func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.queue.Len() == 0
	})
	d.Schedule(func() { ran.Store(true) })
	d.growIfStuck() // sees that work was taken
	d.growIfStuck() // and now that none was
	actorstest.Await(t, "the work behind the stuck", ran.Load)
	close(block)
	d.close()
}

// Everything scheduled runs once, from whichever goroutine, and before close ends.
func TestDispatcherRunsAll(t *testing.T) {
	d := newActorDispatcher(1)
	var ran atomic.Int64
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			for range 1000 {
				d.Schedule(func() { ran.Add(1) })
			}
		})
	}
	senders.Wait()
	d.close()
	if ran.Load() != 4000 {
		t.Errorf("%d of 4000 ran", ran.Load())
	}
}

func TestDispatcherGrowsOnlyWhenItIsStuck(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		d, block := newActorDispatcher(1), make(chan struct{})
		d.maxGoroutines = 2
		step := func(what string, want int, do func()) {
			t.Helper()
			do()
			synctest.Wait()
			testkit.Equal(t, "goroutines "+what, d.goroutines, want)
		}
		blocked := func() { d.Schedule(func() { <-block }) }
		step("for one task", 1, func() { d.Schedule(func() {}) })
		step("while one is idle", 1, blocked)
		step("while one is busy", 2, blocked)
		step("without waiting tasks", 2, func() { d.growIfStuck(); d.growIfStuck() })
		step("at the limit", 2, func() { blocked(); blocked() })
		step("when stuck", 3, d.growIfStuck)
		step("after progress", 3, d.growIfStuck)
		step("when stuck again", 4, d.growIfStuck)
		step("above the limit", 4, blocked)
		close(block)
		d.close()
	})
}

func TestClosingDispatcherRunsWhatIsQueued(t *testing.T) {
	d, order := newActorDispatcher(1), ""
	d.close()
	d.Schedule(func() { order += "a" })
	d.Schedule(func() { order += "b" })
	d.growIfStuck()
	testkit.Equal(t, "goroutines after the close", d.goroutines, 0)
	d.close()
	testkit.Equal(t, "tasks", order, "ab")
}
