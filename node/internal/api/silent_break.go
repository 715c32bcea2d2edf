package api

import (
	"time"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// A break lasts firstBreakLeases leases. Each further one is twice as long, at most maxBreakDoublings times.
const firstBreakLeases, maxBreakDoublings = 4, 6

// silentBreak stops the deliveries to a worker without heartbeats for a while, when it is about to let several leases expire
// without a word. If that worker hangs, other workers finish the packets meanwhile, before it has used up their attempts.
//
// The break must end by itself: the worker may have dropped the packets on purpose, and sends nothing until it gets the next.
// One expired lease is no reason for a break, because its packet is more likely at fault than the worker.
type silentBreak struct {
	until time.Time
	count int // breaks since the worker's last request
}

// check returns overdue during a break. abandoned is the number of leases that expire in silence, and lease the longest of them.
func (b *silentBreak) check(now time.Time, abandoned int, lease time.Duration) peerv1.Liveness {
	if abandoned > 1 && !now.Before(b.until) {
		b.until = now.Add(firstBreakLeases * lease << min(b.count, maxBreakDoublings))
		b.count++
	}
	if now.Before(b.until) {
		return overdue
	}
	return responsive
}
