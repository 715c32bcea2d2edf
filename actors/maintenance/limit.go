package maintenance

import (
	"sync/atomic"
	"time"
)

const (
	// targetTime is how long one command may take. Everything else in its partition waits for it.
	targetTime   = 4 * time.Millisecond
	initialItems = 128
	minItems     = 16
)

// ItemLimit adapts the number of items in a maintenance command, so that applying the command takes
// about targetTime. The right number depends on the items' size, the number of groups and the
// machine. The zero value is ready, and safe for concurrent use.
type ItemLimit struct{ items atomic.Uint32 }

// Current returns the limit for the next command, at most maxItems.
func (l *ItemLimit) Current(maxItems uint32) uint32 {
	if n := l.items.Load(); n != 0 {
		return min(n, maxItems)
	}
	return min(initialItems, maxItems)
}

// Observe records the duration of a command that reached its limit.
func (l *ItemLimit) Observe(limit uint32, tookNs int64, maxItems uint32) {
	took := time.Duration(tookNs)
	switch {
	case took > targetTime:
		l.items.Store(min(max(limit/2, minItems), maxItems))
	case took < targetTime/4:
		l.items.Store(min(limit*2, maxItems))
	}
}
