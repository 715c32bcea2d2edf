package testkit

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Bubble runs f in a new synctest bubble. Tests call it instead of [synctest.Test], to avoid a crash in Go 1.26.
//
// All timers of a bubble share one context of the race detector. If two timers fire on two threads at once, they corrupt that context, and
// the process crashes (see runtime.(*timer).unlockAndRun). So with the race detector, Bubble limits the process to one thread. The
// detector still finds the same races, because it checks the happens-before order.
func Bubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		threads.limit()
		defer threads.release()
	}
	synctest.Test(t, f)
}

var threads threadLimit

// threadLimit keeps GOMAXPROCS at 1 until the last of several parallel bubbles has ended.
type threadLimit struct {
	mu      sync.Mutex
	bubbles int
	before  int
}

func (l *threadLimit) limit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bubbles++; l.bubbles == 1 {
		l.before = runtime.GOMAXPROCS(1)
	}
}

func (l *threadLimit) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bubbles--; l.bubbles == 0 {
		runtime.GOMAXPROCS(l.before)
	}
}
