package storage

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// compactionScheduler lets as many compactionScheduler run as Pebble wants, as its own scheduler does, but none
// for a while after one has met damage. Pebble begins again at once, on the same tables, for ever:
// until the damaged replica is replaced that would take a core away from the sound ones.
type compactionScheduler struct {
	db       pebble.DBForCompaction
	wake     chan struct{}
	stop     chan struct{}
	loopDone chan struct{}
	// mayBeWaiting says that something could not begin and may wait still.
	mayBeWaiting atomic.Bool

	mu          sync.Mutex // after the database's own; no call to it but for what it allows
	running     int
	closed      bool
	failures    int
	pausedUntil time.Time // no compaction begins before
}

const (
	compactionRetryInterval = 100 * time.Millisecond
	minCompactionPause      = time.Second
	maxCompactionPause      = time.Minute
)

func newCompactionScheduler() *compactionScheduler {
	return &compactionScheduler{wake: make(chan struct{}, 1), stop: make(chan struct{}), loopDone: make(chan struct{})}
}

// pause begins a pause, twice as long as the last one.
func (c *compactionScheduler) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := min(minCompactionPause<<min(c.failures, 10), maxCompactionPause)
	c.failures++
	c.pausedUntil = time.Now().Add(pause)
}

// resume ends the pauses.
func (c *compactionScheduler) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures, c.pausedUntil = 0, time.Time{}
}

// freeSlotsLocked is how many more may begin now. The mutex is held.
func (c *compactionScheduler) freeSlotsLocked() int {
	if c.closed || time.Now().Before(c.pausedUntil) {
		return 0
	}
	return c.db.GetAllowedWithoutPermission() - c.running
}

// tryAcquire begins one, if one may.
func (c *compactionScheduler) tryAcquire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.freeSlotsLocked() <= 0 {
		return false
	}
	c.running++
	return true
}

// Register implements pebble.CompactionScheduler.
func (c *compactionScheduler) Register(_ int, db pebble.DBForCompaction) {
	c.db = db
	go c.scheduleLoop()
}

// Unregister implements pebble.CompactionScheduler.
func (c *compactionScheduler) Unregister() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	close(c.stop)
	<-c.loopDone
}

// cleanUpFailedOpen ends what is left of a database that could not be opened: Pebble (2.1.7) registers
// on its way, and does not unregister when it fails behind that.
func (c *compactionScheduler) cleanUpFailedOpen() {
	if c.db != nil {
		c.Unregister()
	}
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if c.tryAcquire() {
		return true, c
	}
	c.mayBeWaiting.Store(true)
	c.UpdateGetAllowedWithoutPermission()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler.
func (c *compactionScheduler) UpdateGetAllowedWithoutPermission() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// scheduleLoop begins what could not begin when it was asked for. As long as something may
// wait it looks again and again: nobody tells when more may run, or a pause ends.
func (c *compactionScheduler) scheduleLoop() {
	defer close(c.loopDone)
	again := time.NewTimer(compactionRetryInterval)
	defer again.Stop()
	for {
		select {
		case <-c.stop:
			return
		case <-again.C:
		case <-c.wake:
		}
		for c.startWaiting() {
			continue
		}
		if c.mayBeWaiting.Load() {
			again.Reset(compactionRetryInterval)
		}
	}
}

func (c *compactionScheduler) startWaiting() bool {
	if !c.tryAcquire() {
		return false
	}
	c.mayBeWaiting.Store(false) // before the look: who is refused from now on is not forgotten
	if waiting, _ := c.db.GetWaitingCompaction(); waiting {
		if c.db.Schedule(c) {
			return true
		}
		c.mayBeWaiting.Store(true)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	return false
}

// Started implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// Done implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) Done() {
	c.mu.Lock()
	c.running--
	c.mu.Unlock()
	c.UpdateGetAllowedWithoutPermission()
}
