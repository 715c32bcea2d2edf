package delivery

import (
	"math"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/internal/cadence"
)

// backlogAge is the age from which a packet counts as part of a backlog.
const backlogAge = 2 * time.Second

// backlogStep counts the old packets of one Take, which the BacklogPacer limits and delays.
type backlogStep struct {
	pacer     *BacklogPacer // nil: no packet counts
	oldMs     int64         // packets that were accepted before this log time are old
	cost      int
	costLimit int // 0 until the first old packet
}

func (h *Connection) newBacklogStep() backlogStep {
	cfg := &h.s.g.service.cfg
	step := backlogStep{pacer: cfg.Backlog, oldMs: cfg.NowMs() - backlogAge.Milliseconds()}
	if h.pull { // a pull takes its packets at once, and would release the rest
		step.costLimit = math.MaxInt
	}
	return step
}

// add counts a packet if it is old. A lease that has used a quarter of its time is not held back
// further, because its worker cannot renew it before the first packet arrives.
func (b *backlogStep) add(l *openLease, x *lease.LeasedPacket, now time.Duration) {
	if b.pacer == nil || x.AcceptedMs >= b.oldMs || l.isExpired(now+l.length()*3/4) {
		return
	}
	if b.costLimit == 0 {
		b.costLimit = b.pacer.stepCost()
	}
	b.cost += backlogCost(1, int(x.Ref.Length))
}

func (b *backlogStep) isFull() bool { return b.cost > 0 && b.cost >= b.costLimit }

// wait blocks until the step's packets may be read.
func (b *backlogStep) wait(g *consumerGroup) {
	if b.cost == 0 {
		return
	}
	if delay := b.pacer.reserve(&g.nextBacklogStep, b.cost); delay > 0 {
		g.service.metrics.backlogWait.Add(delay.Seconds())
		cadence.Sleep(g.service.ctx, delay)
	}
}
