package client

import (
	"math"
	"time"
)

// WithAdaptiveConcurrency varies the number of concurrent handlers between minHandlers and
// maxHandlers, to match the capacity of the service that they call. It replaces [WithConcurrency].
//
// The limit starts at minHandlers and grows while all handlers are busy. It shrinks when handlers
// fail, or take more than twice their baseline time. Every five minutes the worker briefly returns
// to minHandlers to measure the baseline again.
//
// Time is measured per handler call, so the limit adapts slowly if packets or batches vary much in
// size.
func WithAdaptiveConcurrency(minHandlers, maxHandlers int) WorkOption {
	return func(c *workConfig) { c.adaptive, c.minConcurrency, c.concurrency = true, minHandlers, maxHandlers }
}

const (
	// maxSlowdown is the factor by which calls may exceed the baseline before the limit shrinks.
	maxSlowdown = 2
	// baselineInterval is how long a baseline is valid. Without new measurements, a service that
	// became slower for other reasons would be starved. The baseline is measured at minLimit,
	// because under load it would drift upwards and take the limit with it.
	baselineInterval = 5 * time.Minute
	// minSamples and maxSamples bound the number of calls behind one adjustment.
	minSamples, maxSamples = 5, 100
)

// adaptiveLimiter decides how many handlers may run. It has no clock: times come from worker.now.
// It is guarded by worker.mu.
type adaptiveLimiter struct {
	minLimit, maxLimit int
	limit              int

	baseline           time.Duration // mean duration of a call at minLimit
	baselineAt         time.Duration // when baseline was measured
	measuring          bool
	limitAfterBaseline int // the limit to restore when measuring ends

	sampleStart     time.Duration // calls that started earlier are ignored
	calls, failures int
	totalTime       time.Duration
	saturated       bool
}

func newAdaptiveLimiter(least, most int) *adaptiveLimiter {
	return &adaptiveLimiter{minLimit: least, maxLimit: most, limit: least, limitAfterBaseline: least, measuring: true}
}

// record adds a finished call to the sample, and reports whether the limit changed.
func (a *adaptiveLimiter) record(begin, now time.Duration, failed bool) bool {
	if begin < a.sampleStart {
		return false // it ran under another limit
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

// scaleCredit reduces the full credit in proportion to the current limit.
func (a *adaptiveLimiter) scaleCredit(credit int) int { return max(1, credit*a.limit/a.maxLimit) }
