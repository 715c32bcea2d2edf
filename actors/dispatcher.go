package actors

import (
	"runtime"
	"sync"

	"github.com/waystation/waystation/internal/prefetch"
)

// actorDispatcher runs actors on a few goroutines that stay: a goroutine for each turn,
// as the library's own does it, grows its stack anew each time, which was a tenth
// of all the CPU of the way in. Actors do not wait for one another, so that few
// suffice; for one that is stuck all the same, reinforce adds another.
type actorDispatcher struct {
	mu               sync.Mutex
	ready            *sync.Cond
	queue            queue[actorTask]
	idle             int // workers that wait
	goroutines       int
	maxGoroutines    int // workers that may run at once
	taken            uint64
	takenAtLastCheck uint64 // taken, when reinforce last looked
	closed           bool
	done             sync.WaitGroup
}

func newActorDispatcher() *actorDispatcher {
	d := &actorDispatcher{maxGoroutines: 2*runtime.GOMAXPROCS(0) + 2}
	d.ready = sync.NewCond(&d.mu)
	return d
}

// Schedule runs f soon, in the order of the calls.
func (d *actorDispatcher) Schedule(f func()) { d.enqueue(actorTask{run: f}) }

// actorTask is a turn of an actor.
type actorTask struct {
	run    func()
	memory *actorMemory // whose it is, if known: it is fetched from memory before its turn
}

func (d *actorDispatcher) enqueue(t actorTask) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue.push(t)
	switch {
	case d.idle >= d.queue.len(): // one that waits is idle until it has woken up
		d.ready.Signal()
	case d.goroutines < d.maxGoroutines && !d.closed:
		d.startLocked()
	}
}

// Throughput is how many messages an actor may handle before others have a turn.
func (d *actorDispatcher) Throughput() int { return 64 }

func (d *actorDispatcher) startLocked() {
	d.goroutines++
	d.done.Add(1)
	go d.runTasks()
}

// taskPrefetchDistance is how many turns are between one and the one whose actor is fetched meanwhile.
const taskPrefetchDistance = 2

func (d *actorDispatcher) runTasks() {
	defer d.done.Done()
	d.mu.Lock()
	defer d.mu.Unlock()
	for {
		for d.queue.len() == 0 {
			if d.closed {
				return
			}
			d.idle++
			d.ready.Wait()
			d.idle--
		}
		t := d.queue.pop()
		d.taken++
		later, next := d.queue.peek(taskPrefetchDistance), d.queue.peek(0)
		d.mu.Unlock()
		prefetch.Object(later.memory)
		if next.memory != nil {
			next.memory.repo.mailbox.prefetchInvoker()
		}
		t.run()
		d.mu.Lock()
	}
}

// growIfStuck starts one more worker if nothing was taken from a queue that is not
// empty since the last call.
func (d *actorDispatcher) growIfStuck() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.queue.len() > 0 && d.taken == d.takenAtLastCheck && d.idle == 0 && !d.closed {
		d.startLocked()
	}
	d.takenAtLastCheck = d.taken
}

// close ends the workers once the queue is empty, and waits for them.
func (d *actorDispatcher) close() {
	d.mu.Lock()
	d.closed = true
	d.ready.Broadcast()
	if d.goroutines == 0 && d.queue.len() > 0 {
		d.startLocked()
	}
	d.mu.Unlock()
	d.done.Wait()
}
