package actors

import (
	"runtime"
	"sync"

	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/internal/prefetch"
)

// actorDispatcher runs one partition's actors on a few long-lived goroutines. Protoactor's own dispatcher starts a
// goroutine for each run, and each of those has to grow its stack again. Actors do not
// wait for each other, so a few goroutines suffice. growIfStuck adds one if they are all blocked.
//
// Actors do wait for their partition's state. If partitions shared a dispatcher, a slow one would block all of its goroutines.
type actorDispatcher struct {
	mu               sync.Mutex
	ready            *sync.Cond
	queue            fifo.Queue[actorTask]
	idle             int // goroutines that wait for a task
	goroutines       int
	maxGoroutines    int // only growIfStuck exceeds it
	taken            uint64
	takenAtLastCheck uint64 // taken, at the last growIfStuck
	closed           bool
	done             sync.WaitGroup
}

// newActorDispatcher returns the dispatcher for one of that many partitions.
func newActorDispatcher(partitions int) *actorDispatcher {
	d := &actorDispatcher{maxGoroutines: max(2, (2*runtime.GOMAXPROCS(0)+2)/partitions)}
	d.ready = sync.NewCond(&d.mu)
	return d
}

// Schedule runs f soon, in the order of the calls.
func (d *actorDispatcher) Schedule(f func()) { d.enqueue(actorTask{run: f}) }

// actorTask is one run of an actor's mailbox.
type actorTask struct {
	run    func()
	memory *actorMemory // prefetched before the run; may be nil
}

func (d *actorDispatcher) enqueue(t actorTask) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue.Push(t)
	switch {
	case d.idle >= d.queue.Len(): // a signalled goroutine counts as idle until it wakes
		d.ready.Signal()
	case d.goroutines < d.maxGoroutines && !d.closed:
		d.startLocked()
	}
}

// Throughput is how many messages an actor may handle before it yields to others.
func (d *actorDispatcher) Throughput() int { return 64 }

func (d *actorDispatcher) startLocked() {
	d.goroutines++
	d.done.Go(d.runTasks)
}

// maxIdleTasks is the capacity that an empty queue keeps. One frame can wake hundreds of actors.
const maxIdleTasks = 512

// taskPrefetchDistance is how many tasks ahead an actor's memory is prefetched.
const taskPrefetchDistance = 2

func (d *actorDispatcher) runTasks() {
	cpulabel.Set()
	d.mu.Lock()
	defer d.mu.Unlock()
	for {
		for d.queue.Len() == 0 {
			if d.closed {
				return
			}
			d.idle++
			d.ready.Wait()
			d.idle--
		}
		t := d.queue.Pop()
		d.queue.Shrink(maxIdleTasks)
		d.taken++
		later, next := d.queue.Peek(taskPrefetchDistance), d.queue.Peek(0)
		d.mu.Unlock()
		prefetch.Object(later.memory)
		if next.memory != nil {
			next.memory.repo.mailbox.prefetchInvoker()
		}
		t.run()
		d.mu.Lock()
	}
}

// growIfStuck starts another goroutine if tasks wait and none was taken since the last call.
func (d *actorDispatcher) growIfStuck() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.queue.Len() > 0 && d.taken == d.takenAtLastCheck && d.idle == 0 && !d.closed {
		d.startLocked()
	}
	d.takenAtLastCheck = d.taken
}

// close waits until the queue is empty and the goroutines have ended.
func (d *actorDispatcher) close() {
	d.mu.Lock()
	d.closed = true
	d.ready.Broadcast()
	if d.goroutines == 0 && d.queue.Len() > 0 {
		d.startLocked()
	}
	d.mu.Unlock()
	d.done.Wait()
}
