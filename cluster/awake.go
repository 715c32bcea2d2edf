package cluster

import (
	"sync/atomic"
	"time"
)

// awakeClock is a monotonic clock that does not count the time in which this process was paused: with its
// host, its virtual machine, or by SIGSTOP. A limit on how long others may take is measured with it,
// since nobody could be heard during a pause.
type awakeClock struct {
	monotonic func() time.Duration // monotonic
	maxGap    time.Duration        // between two beats; what is beyond it was a pause
	last      atomic.Pointer[clockReading]
}

// clockReading is a moment on both clocks.
type clockReading struct{ monotonic, awake time.Duration }

// minPause is the least time without a beat that counts as a pause. The ticker beats several times a second.
const minPause = 500 * time.Millisecond

func newAwakeClock(monotonic func() time.Duration, every time.Duration) *awakeClock {
	a := &awakeClock{monotonic: monotonic, maxGap: max(minPause, 3*every)}
	a.last.Store(&clockReading{monotonic: monotonic()})
	return a
}

// now may be called from several goroutines; it never falls.
func (a *awakeClock) now() time.Duration {
	b := a.last.Load()
	return b.awake + min(a.monotonic()-b.monotonic, a.maxGap)
}

// advance says that the process runs, and returns for how long it was paused before. Only one goroutine calls it.
func (a *awakeClock) advance() (paused time.Duration) {
	last, monotonic := a.last.Load(), a.monotonic()
	gap := monotonic - last.monotonic
	counted := min(gap, a.maxGap)
	a.last.Store(&clockReading{monotonic: monotonic, awake: last.awake + counted})
	return gap - counted
}

// Awake is the time since the engine was opened, without that in which this process was paused. It never falls.
func (e *Engine) Awake() time.Duration { return e.awake.now() }
