package cluster

import (
	"sync/atomic"
	"time"
)

// awakeClock is a monotonic clock that excludes the time during which this process was paused, by
// SIGSTOP or with its host or virtual machine. Timeouts on disks and other nodes use it, because a
// paused process cannot observe their progress.
type awakeClock struct {
	monotonic func() time.Duration
	maxGap    time.Duration // longest normal gap between calls of advance; any excess was a pause
	last      atomic.Pointer[clockReading]
}

// clockReading is one moment on both clocks.
type clockReading struct{ monotonic, awake time.Duration }

// minPause is the shortest gap that counts as a pause. The ticker calls advance several times a
// second.
const minPause = 500 * time.Millisecond

func newAwakeClock(monotonic func() time.Duration, every time.Duration) *awakeClock {
	a := &awakeClock{monotonic: monotonic, maxGap: max(minPause, 3*every)}
	a.last.Store(&clockReading{monotonic: monotonic()})
	return a
}

// now never decreases. It is safe for concurrent use.
func (a *awakeClock) now() time.Duration {
	b := a.last.Load()
	return b.awake + min(a.monotonic()-b.monotonic, a.maxGap)
}

// advance records that the process is running, and returns how long it was paused since the last
// call. Only one goroutine may call it.
func (a *awakeClock) advance() (paused time.Duration) {
	last, monotonic := a.last.Load(), a.monotonic()
	gap := monotonic - last.monotonic
	counted := min(gap, a.maxGap)
	a.last.Store(&clockReading{monotonic: monotonic, awake: last.awake + counted})
	return gap - counted
}

// UnpausedTime returns the time since the engine was opened, minus the time during which this
// process was paused. It never decreases.
func (e *Engine) UnpausedTime() time.Duration { return e.awake.now() }
