package delivery

import (
	"math"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// backlogAge is the age from which a packet counts as part of a backlog.
const backlogAge = 2 * time.Second

// awaitBacklogStep blocks until the BacklogPacer allows the next old packets, and returns how many packets to take. The
// packets stay queued during the wait, so they count as undelivered after a drain, a revocation or a disconnect. The
// wait also does not count as the worker's processing time.
func (h *Connection) awaitBacklogStep(limit, maxBytes int) int {
	g := h.s.g
	pacer := g.service.cfg.Backlog
	if pacer == nil {
		return limit
	}
	step := backlogStep{pacer: pacer, oldMs: g.service.cfg.NowMs() - backlogAge.Milliseconds(), maxPackets: limit, maxBytes: maxBytes}
	if h.pull { // do not split a pull into steps, because a pull releases the packets that it does not take at once
		step.maxCost = math.MaxInt
	}
	step.measure(h.s)
	if step.cost == 0 {
		return limit
	}
	if delay := pacer.reserve(&g.nextBacklogStep, step.cost); delay > 0 {
		g.service.metrics.backlogWait.Add(delay.Seconds())
		cadence.Sleep(g.service.ctx, delay)
	}
	if h.pull {
		return limit
	}
	return step.packets
}

// backlogStep adds up the queued packets that are delivered at once. Its cost, which the pacer limits, covers only old packets.
type backlogStep struct {
	pacer *BacklogPacer
	oldMs int64 // packets that were accepted before this log time are old

	packets, maxPackets int
	bytes, maxBytes     int
	cost, maxCost       int // maxCost is 0 until the first old packet
}

// measure adds the session's queued packets to the step until the step is full.
func (b *backlogStep) measure(s *session) {
	now := s.g.service.mono()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.queue.Items() {
		if b.isFull() {
			return
		}
		if l.hold == nil {
			b.add(l, now)
		}
	}
}

// add adds a lease's queued packets to the step. The pacer may delay them only during the first quarter of the lease's original length.
// Otherwise leases queued behind this one could expire: the worker cannot renew a lease that it has not received.
func (b *backlogStep) add(l *openLease, now time.Duration) {
	paced := now-l.createdAt < l.length()/4
	l.mu.Lock()
	defer l.mu.Unlock()
	queued := l.batch.Queued()
	for i := 0; i < len(queued) && !b.isFull(); i++ {
		x := &queued[i]
		b.packets, b.bytes = b.packets+1, b.bytes+int(x.Ref.Size())
		if !paced || x.AcceptedMs >= b.oldMs {
			continue
		}
		if b.maxCost == 0 {
			b.maxCost = b.pacer.stepCost()
		}
		b.cost += backlogCost(1, int(x.Ref.Length))
	}
}

func (b *backlogStep) isFull() bool {
	return b.packets >= b.maxPackets || b.bytes >= b.maxBytes || b.cost > 0 && b.cost >= b.maxCost
}
