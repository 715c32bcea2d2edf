package client

import (
	"math"
	"time"
)

// WithAdaptiveConcurrency has between least and most handlers run at the same time, as
// many as the system behind them bears: one more and then more as long as they are all
// in use, fewer once handlers take more than twice as long as when few of them run, or
// fail. It takes the place of WithConcurrency, and begins with least. Every five minutes
// it measures anew how long handlers take, with least of them.
//
// It counts the time of a call: where packets differ much in size, or in the size of
// their batches, it follows slowly.
func WithAdaptiveConcurrency(minHandlers, maxHandlers int) WorkOption {
	return func(c *workConfig) { c.adaptive, c.minConcurrency, c.concurrency = true, minHandlers, maxHandlers }
}

const (
	// maxSlowdown is how much longer handlers may take than when few of them run.
	maxSlowdown = 2
	// baselineInterval is how long a measurement of that time holds. Without new ones a
	// system that became slower by itself would be starved; taken under load they would
	// drift upwards, and the limit with them.
	baselineInterval = 5 * time.Minute
	// minSamples and maxSamples bound the calls that a decision is made of.
	minSamples, maxSamples = 5, 100
)

// adaptiveLimiter decides how many handlers may run. It has no clock: times are those of the
// worker's. It is under the worker's mu.
type adaptiveLimiter struct {
	minLimit, maxLimit int
	limit              int

	baseline           time.Duration // a call's when least handlers run
	baselineAt         time.Duration // when
	measuring          bool
	limitAfterBaseline int // the limit after that

	sampleStart     time.Duration // calls that began before do not count
	calls, failures int
	totalTime       time.Duration
	saturated       bool
}

func newAdaptiveLimiter(least, most int) *adaptiveLimiter {
	return &adaptiveLimiter{minLimit: least, maxLimit: most, limit: least, limitAfterBaseline: least, measuring: true}
}

// record takes note of a call, and says whether the limit changed.
func (a *adaptiveLimiter) record(begin, now time.Duration, failed bool) bool {
	if begin < a.sampleStart {
		return false // it ran beside more of them, or fewer
	}
	a.calls++
	a.totalTime += now - begin
	if failed {
		a.failures++
	}
	if a.calls < min(max(a.limit, minSamples), maxSamples) {
		return false
	}
	before := a.limit
	a.adjust(now)
	a.sampleStart, a.calls, a.failures, a.totalTime, a.saturated = now, 0, 0, 0, false
	return a.limit != before
}

func (a *adaptiveLimiter) adjust(now time.Duration) {
	mean := a.totalTime / time.Duration(a.calls)
	switch {
	case a.measuring:
		a.baseline, a.baselineAt, a.measuring, a.limit = max(mean, 1), now, false, a.limitAfterBaseline
		if a.saturated && a.failures == 0 && a.limit == a.minLimit {
			a.grow()
		}
		return
	case 5*a.failures >= a.calls:
		a.limit = a.limit * 3 / 4
	case mean > maxSlowdown*a.baseline:
		ratio := float64(maxSlowdown*a.baseline) / float64(mean)
		a.limit = int(float64(a.limit) * max(ratio, 0.5))
	case a.saturated:
		a.grow()
	}
	a.limit = max(a.limit, a.minLimit)
	if now-a.baselineAt > baselineInterval {
		a.measuring, a.limitAfterBaseline, a.limit = true, a.limit, a.minLimit
	}
}

func (a *adaptiveLimiter) grow() {
	a.limit = min(a.limit+max(1, int(math.Sqrt(float64(a.limit)))), a.maxLimit)
}

// scaleCredit is the part of a credit that is for as many handlers as may run.
func (a *adaptiveLimiter) scaleCredit(credit int) int { return max(1, credit*a.limit/a.maxLimit) }
