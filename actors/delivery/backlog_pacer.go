package delivery

import (
	"math"
	"sync"
	"time"
)

// Rates are in bytes per second. A packet counts as its size plus packetCostBytes, because a small
// one costs CPU time rather than bytes.
const (
	packetCostBytes  = 4 << 10
	minBacklogRate   = 4 << 20
	startBacklogRate = 8 << 20
	// arrivalFactor times the rate of new packets is always allowed, so that a backlog shrinks even
	// on a node that they keep busy.
	arrivalFactor = 2
	// A slow receipt multiplies the rate by backlogRateCut. The slow receipts of the next
	// backlogCutGap have the same cause.
	backlogRateCut = 0.7
	backlogCutGap  = 50 * time.Millisecond
	// backlogDoublingTime is the time in which the rate doubles while it holds packets back.
	backlogDoublingTime = 4 * time.Second
)

const (
	// A receipt is slow if it takes slowReceiptFactor times the usual peak, plus slowReceiptMargin.
	slowReceiptFactor = 3
	slowReceiptMargin = time.Millisecond
	// A peak is the longest receipt of a period, which ends after peakEntries entries or peakPeriod.
	peakEntries = 64
	peakPeriod  = time.Second
	// pacerIdleTime is the pause after which new packets, or a backlog's deliveries, have ended.
	pacerIdleTime = time.Second
)

// BacklogPacer makes the delivery of a backlog give way to new packets (ADR 0052). Workers that are
// fast enough would otherwise fill the node's CPU and disk, and each receipt would queue behind them.
//
// It sets the rate at which each consumer group gets old packets from this node. A slow receipt cuts
// the rate, which otherwise grows. Without new packets there is no limit. It is safe for concurrent
// use.
type BacklogPacer struct {
	now func() time.Duration

	mu                   sync.Mutex
	rate                 float64
	cutAt                time.Duration
	receiptAt, backlogAt time.Duration // the last receipt, and the last step of a backlog
	usualPeak            float64       // a moving average of the peaks, in nanoseconds
	arrivalRate          float64       // a moving average over about a second, as of receiptAt
	period               receiptPeriod
}

// receiptPeriod collects the receipts of which one is a peak.
type receiptPeriod struct {
	began, peak time.Duration
	entries     int
}

// NewBacklogPacer returns a pacer that uses the monotonic clock now.
func NewBacklogPacer(now func() time.Duration) *BacklogPacer {
	never := now() - 2*pacerIdleTime
	return &BacklogPacer{now: now, rate: startBacklogRate, receiptAt: never, backlogAt: never}
}

// ObserveReceipts reports the receipts of one entry, and the time that its first packet has waited.
func (p *BacklogPacer) ObserveReceipts(packets, bytes int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	p.arrivalRate = p.arrivalRate*math.Exp(-(now-p.receiptAt).Seconds()) + float64(backlogCost(packets, bytes))
	p.receiptAt = now
	delivering := now-p.backlogAt < pacerIdleTime
	slow := p.usualPeak > 0 && took > time.Duration(slowReceiptFactor*p.usualPeak)+slowReceiptMargin
	if delivering && slow && now-p.cutAt >= backlogCutGap {
		p.rate, p.cutAt = max(p.rate*backlogRateCut, minBacklogRate), now
	}
	x := &p.period
	if x.peak, x.entries = max(x.peak, took), x.entries+1; x.entries >= peakEntries || now-x.began >= peakPeriod {
		p.learnPeak(float64(x.peak), delivering && p.rate > minBacklogRate/backlogRateCut)
		*x = receiptPeriod{began: now}
	}
}

// learnPeak moves the usual peak towards a new one. It ignores a rise that the backlog may have
// caused; a rise near the lowest rate has another cause, such as a slower disk. It then also ignores
// a small fall, or the average would sink to the lowest peak.
func (p *BacklogPacer) learnPeak(peak float64, besideBacklog bool) {
	if p.usualPeak == 0 {
		p.usualPeak = peak
		return
	}
	if besideBacklog {
		peak = min(2*peak, p.usualPeak)
	}
	p.usualPeak *= math.Cbrt(max(peak, 1) / p.usualPeak)
}

func backlogCost(packets, bytes int) int { return bytes + packets*packetCostBytes }

// One Take hands out a step: the rate's share of backlogStepTime, and at least minStepCost. A new
// packet can wait for a whole step, so steps are small.
const (
	backlogStepTime = 2 * time.Millisecond
	minStepCost     = 64 << 10
)

// stepCost returns the cost of the old packets at which a Take stops.
func (p *BacklogPacer) stepCost() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now()-p.receiptAt > pacerIdleTime {
		return math.MaxInt
	}
	return int(min(max(p.allowedRate()*backlogStepTime.Seconds(), minStepCost), math.MaxInt32))
}

func (p *BacklogPacer) allowedRate() float64 { return p.rate + arrivalFactor*p.arrivalRate }

// maxBacklogWait bounds the wait of one Take, which also delays the answers to the worker.
const maxBacklogWait = 100 * time.Millisecond

// reserve accounts for a step of a group, and returns the time until it may start. nextStep is the
// group's, and is guarded by p.mu. The step itself delays only the steps after it.
func (p *BacklogPacer) reserve(nextStep *time.Duration, cost int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	sinceStep := now - p.backlogAt
	p.backlogAt = now
	if now-p.receiptAt > pacerIdleTime {
		return 0
	}
	switch {
	case sinceStep > pacerIdleTime:
		p.rate = startBacklogRate
	case *nextStep > now: // a rate that delays nobody must not grow, or a cut would have no effect
		p.rate *= math.Exp2(float64(sinceStep) / float64(backlogDoublingTime))
	}
	start := min(max(*nextStep, now), now+maxBacklogWait)
	*nextStep = start + time.Duration(float64(cost)/p.allowedRate()*float64(time.Second))
	return start - now
}
