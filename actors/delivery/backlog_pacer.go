package delivery

import (
	"math"
	"sync"
	"time"
)

// Rates are in bytes per second. A packet counts as its size plus packetCostBytes, because even a small packet
// costs CPU time.
const (
	packetCostBytes  = 4 << 10
	minBacklogRate   = 4 << 20
	startBacklogRate = 8 << 20
	// A backlog may always be delivered at arrivalFactor times the rate of new packets, so that it shrinks even while new
	// packets keep the node busy.
	arrivalFactor = 2
	// After a slow receipt, the pacer multiplies the rate by backlogRateCut. Further slow receipts within backlogCutGap are
	// ignored, because they have the same cause.
	backlogRateCut = 0.7
	backlogCutGap  = 50 * time.Millisecond
	// backlogDoublingTime is how long the backlog's rate limit takes to double. The limit grows only while it delays packets.
	backlogDoublingTime = 4 * time.Second
)

const (
	// A receipt counts as slow if its latency exceeds slowReceiptFactor * the usual peak latency + slowReceiptMargin.
	slowReceiptFactor = 3
	slowReceiptMargin = time.Millisecond
	// A peak is the longest wait for a receipt within a period. A period ends after peakEntries entries or after peakPeriod.
	peakEntries = 64
	peakPeriod  = time.Second
	// pacerIdleTime is the idle time after which the pacer assumes that publishing, or the delivery of a backlog, has stopped.
	pacerIdleTime = time.Second
)

// The pacer compares each receipt's latency with a baseline: the usual peak latency. The baseline must not include
// delays that the backlog causes. Otherwise the baseline and the rate would raise each other. So each probeInterval
// starts with a probe, which slows the backlog to its lowest rate for the time probeTime. While a backlog is delivered,
// the baseline is measured only during probes. The start of each probe (probeSettleTime) is ignored.
const (
	probeInterval   = 5 * time.Second
	probeTime       = 700 * time.Millisecond
	probeSettleTime = 200 * time.Millisecond
)

func isProbing(now time.Duration) bool { return now%probeInterval < probeTime }

// BacklogPacer slows the delivery of a backlog so that new packets are not delayed (ADR 0052). Without it, fast
// workers would saturate the node's CPU and disk, and publishers would wait longer for receipts.
//
// The pacer sets the rate at which each consumer group gets old packets from this node. The rate drops after a slow receipt,
// and grows at other times. While no new packets arrive, the rate is unlimited. A BacklogPacer is safe for concurrent use.
type BacklogPacer struct {
	now func() time.Duration

	mu                   sync.Mutex
	rate                 float64
	cutAt                time.Duration
	receiptAt, backlogAt time.Duration // the times of the last receipt and of the last backlog step
	usualPeak            float64       // a moving average of the peaks, in nanoseconds
	arrivalRate          float64       // the rate of new packets, averaged over about a second before receiptAt
	period               receiptPeriod
}

// receiptPeriod tracks the longest wait for a receipt within one period.
type receiptPeriod struct {
	began, peak time.Duration
	entries     int
}

// NewBacklogPacer returns a pacer that reads the given monotonic clock. Pacers briefly slow their backlogs to measure the normal receipt
// latency. If the nodes' clocks agree, they all do so at once, so no other node's backlog distorts the measurement.
func NewBacklogPacer(now func() time.Duration) *BacklogPacer {
	never := now() - 2*pacerIdleTime
	return &BacklogPacer{now: now, rate: startBacklogRate, receiptAt: never, backlogAt: never}
}

// ObserveReceipts records the receipts of one entry, and how long the entry's first packet waited for its receipt.
func (p *BacklogPacer) ObserveReceipts(packets, bytes int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	p.arrivalRate = p.arrivalRate*math.Exp(-(now-p.receiptAt).Seconds()) + float64(backlogCost(packets, bytes))
	p.receiptAt = now
	if now-p.backlogAt >= pacerIdleTime || isProbing(now) && now%probeInterval >= probeSettleTime {
		p.learnUsual(now, took)
		return
	}
	slow := p.usualPeak > 0 && took > time.Duration(slowReceiptFactor*p.usualPeak)+slowReceiptMargin
	if slow && now-p.cutAt >= backlogCutGap {
		p.rate, p.cutAt = max(p.rate*backlogRateCut, minBacklogRate), now
	}
}

// learnUsual records the latency of a receipt that no backlog has delayed. After each period, usualPeak moves towards the period's highest
// latency. It falls faster than it rises, so that a stall has only a short effect.
func (p *BacklogPacer) learnUsual(now, took time.Duration) {
	x := &p.period
	if x.peak, x.entries = max(x.peak, took, 1), x.entries+1; x.entries < peakEntries && now-x.began < peakPeriod {
		return
	}
	switch peak := float64(x.peak); {
	case p.usualPeak == 0:
		p.usualPeak = peak
	case peak < p.usualPeak:
		p.usualPeak *= math.Sqrt(peak / p.usualPeak)
	default:
		p.usualPeak *= math.Pow(peak/p.usualPeak, 1.0/4)
	}
	*x = receiptPeriod{began: now}
}

func backlogCost(packets, bytes int) int { return bytes + packets*packetCostBytes }

// A step is the part of a backlog that one Take delivers. Its size is the rate multiplied by backlogStepTime, but at
// least minStepCost. Steps are small because a new packet may have to wait for a whole step.
const (
	backlogStepTime = 2 * time.Millisecond
	minStepCost     = 64 << 10
)

// stepCost returns how many bytes of backlog, including an overhead per packet, may be delivered at once.
func (p *BacklogPacer) stepCost() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if now-p.receiptAt > pacerIdleTime {
		return math.MaxInt
	}
	return int(min(max(p.allowedRate(now)*backlogStepTime.Seconds(), minStepCost), math.MaxInt32))
}

func (p *BacklogPacer) allowedRate(now time.Duration) float64 {
	if isProbing(now) {
		return minBacklogRate + arrivalFactor*p.arrivalRate
	}
	return p.rate + arrivalFactor*p.arrivalRate
}

// maxBacklogWait limits how long one Take waits, because that wait also delays the replies to the worker.
const maxBacklogWait = 100 * time.Millisecond

// reserve returns how long a group must wait before it delivers the next part of its backlog. That part's cost delays only later parts.
// *nextStep is the time at which the group may deliver next. reserve advances it, and p.mu guards it.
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
	case *nextStep > now && !isProbing(now): // grow the rate only while it delays packets, so that a later cut has an effect
		p.rate *= math.Exp2(float64(sinceStep) / float64(backlogDoublingTime))
	}
	start := min(max(*nextStep, now), now+maxBacklogWait)
	*nextStep = start + time.Duration(float64(cost)/p.allowedRate(now)*float64(time.Second))
	return start - now
}
