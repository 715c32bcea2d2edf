package lease

import "time"

// AdaptiveRate adapts one worker's rate limit by additive increase and multiplicative decrease. It starts
// at the minimum rate and measures the base latency there. It raises the rate in steps while
// packets wait for the limit and are settled quickly. It cuts the rate when the latency exceeds
// twice the base, or when a fifth of the packets fail.
//
// Every five minutes it measures the base latency again. Otherwise a system that became slower for
// other reasons would stay throttled for ever. Call SetBounds before use.
type AdaptiveRate struct {
	minRate, maxRate float64
	rate             float64

	baseLatency    time.Duration // per packet, at minRate
	baseMeasuredAt time.Duration
	measuring      bool
	resumeRate     float64 // the rate to use after the measurement

	periodStart  time.Duration // packets delivered before this time are not sampled
	done, failed int
	totalLatency time.Duration // of the done packets
	throttled    bool          // packets waited for the rate limit in this period
}

// RateChange is how a sample changed the rate.
type RateChange uint8

// The changes.
const (
	RateUnchanged  RateChange = iota
	RateRaised                // also after a new measurement of the base latency
	RateCutSlow               // cut because the latency rose
	RateCutFailing            // cut because packets fail
)

const (
	// maxSlowdown is the tolerated latency as a multiple of the base latency.
	maxSlowdown = 2
	// rateSteps is the number of increases from the minimum to the maximum rate.
	rateSteps = 10
	// Each decision needs at least this much time and this many packets.
	minDecisionPeriod  = time.Second
	minDecisionSamples = 10
	// baseLatencyLifetime is how long a measured base latency is used.
	baseLatencyLifetime = 5 * time.Minute
)

// SetBounds sets the minimum and maximum rate, in packets per second. If they change, the adaptation
// restarts at the minimum.
func (t *AdaptiveRate) SetBounds(least, most float64) {
	if t.minRate == least && t.maxRate == most {
		return
	}
	*t = AdaptiveRate{minRate: least, maxRate: most, rate: least, resumeRate: least, measuring: true, periodStart: t.periodStart}
}

// Rate returns the current limit in packets per second.
func (t *AdaptiveRate) Rate() float64 { return t.rate }

// MarkThrottled records that packets waited for the rate limit. Without that, the rate is not raised.
func (t *AdaptiveRate) MarkThrottled() { t.throttled = true }

// AddSample records one lease's sample: between since and now the worker settled n packets as done
// and, if failed is set, one more as failed.
func (t *AdaptiveRate) AddSample(since, now time.Duration, n int, failed bool) RateChange {
	if since < t.periodStart {
		return RateUnchanged // the packets were delivered at the previous rate
	}
	t.done += n
	if n > 0 {
		t.totalLatency += now - since
	}
	if failed {
		t.failed++
	}
	if t.done+t.failed < minDecisionSamples || now-t.periodStart < minDecisionPeriod {
		return RateUnchanged
	}
	change := t.decide(now)
	t.periodStart, t.done, t.failed, t.totalLatency, t.throttled = now, 0, 0, 0, false
	return change
}

func (t *AdaptiveRate) decide(now time.Duration) (change RateChange) {
	before, mean := t.rate, t.totalLatency/time.Duration(max(t.done, 1))
	failing := 5*t.failed >= t.done+t.failed
	// Tolerate one packet interval at the maximum rate on top: a shorter delay is no sign of a
	// queue.
	late := maxSlowdown*t.baseLatency + time.Duration(float64(time.Second)/t.maxRate)
	switch {
	case failing:
		change, t.rate = RateCutFailing, t.rate*3/4
	case t.measuring:
		t.baseLatency, t.baseMeasuredAt, t.measuring, t.rate = max(mean, 1), now, false, t.resumeRate
		if t.rate == t.minRate {
			t.raise()
		}
	case mean > late:
		change, t.rate = RateCutSlow, t.rate*max(float64(late)/float64(mean), 0.5)
	default:
		t.raise()
	}
	t.rate = max(t.rate, t.minRate)
	if !t.measuring && now-t.baseMeasuredAt > baseLatencyLifetime {
		t.measuring, t.resumeRate, t.rate = true, t.rate, t.minRate
		return RateUnchanged
	}
	switch {
	case t.rate > before:
		return RateRaised
	case t.rate == before:
		return RateUnchanged
	}
	return change
}

func (t *AdaptiveRate) raise() {
	if t.throttled {
		t.rate = min(t.rate+(t.maxRate-t.minRate)/rateSteps, t.maxRate)
	}
}
