package actors

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

// Each stuck actor blocks one goroutine, and the other actors still run.
func TestStuckActorsDoNotStopTheDispatcher(t *testing.T) {
	d := newActorDispatcher()
	block := make(chan struct{})
	for range d.maxGoroutines {
		d.Schedule(func() { <-block })
	}
	var ran atomic.Bool
	actorstest.Await(t, "all workers to be stuck", func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.queue.len() == 0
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
	d := newActorDispatcher()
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
