package intake

import "time"

// RetrySchedule computes retry delays from the rate at which a full queue drains. The unit is the caller's,
// such as bytes or packets. The zero value is ready for use.
//
// Refused senders get consecutive retry times. If all were given the time at which the next space
// is free, they would retry together and be refused again.
type RetrySchedule struct {
	nextFree time.Duration // when the space promised to earlier refusals will have drained

	lastRefusal   time.Duration
	sampleStart   time.Duration // start of the current sample; sampleDrained is the drained total at that time
	sampleDrained int64
	rate          float64 // units per second during overload; 0: unknown
}

const (
	// minRetry and maxRetry bound the delay. An earlier retry would find nothing changed, and after
	// maxRetry another try is cheap enough.
	minRetry = 5 * time.Millisecond
	maxRetry = 5 * time.Second
	// minRetryUnknownRate is the minimum delay while the rate is unknown.
	minRetryUnknownRate = 50 * time.Millisecond
	// minSampleTime is the shortest useful sample of the rate. After sampleResetPause without a
	// refusal, a new sample starts.
	minSampleTime    = 50 * time.Millisecond
	sampleResetPause = time.Second
)

// Schedule returns the retry delay for a request of n units that was refused at now. missing is how
// many more units must drain before the request fits, and drained is the total that has left the
// queue so far. Schedule reserves drain time for the request.
func (t *RetrySchedule) Schedule(missing, n int, now time.Duration, drained int64) time.Duration {
	own := t.DrainDelay(missing, now, drained)
	if t.rate < 1 {
		return own
	}
	at := max(t.nextFree, now+own)
	t.nextFree = min(at+t.drainTime(n), now+maxRetry)
	return at - now
}

// DrainDelay returns the delay until missing units will have drained. Unlike Schedule, it ignores
// earlier refusals and reserves nothing.
func (t *RetrySchedule) DrainDelay(missing int, now time.Duration, drained int64) time.Duration {
	t.measure(now, drained)
	if t.rate < 1 { // nothing has drained since the first refusal: expect the stall to last as long again
		return min(max(now-t.sampleStart, minRetryUnknownRate), maxRetry)
	}
	return max(t.drainTime(missing), minRetry)
}

func (t *RetrySchedule) drainTime(n int) time.Duration {
	return time.Duration(min(float64(n)/t.rate, maxRetry.Seconds()) * float64(time.Second))
}

// measure updates the drain rate. It samples only during refusals, because without overload it
// would only measure the arrival rate. If the queue drains in bursts, a sample lasts from one burst
// to the next. Once known, the rate stays at least 1.
func (t *RetrySchedule) measure(now time.Duration, drained int64) {
	passed := now - t.sampleStart
	switch {
	case t.lastRefusal == 0 || now-t.lastRefusal > sampleResetPause && drained > t.sampleDrained:
		t.sampleStart, t.sampleDrained = now, drained
	case passed >= minSampleTime && drained > t.sampleDrained, passed >= sampleResetPause && t.rate > 0:
		rate := float64(drained-t.sampleDrained) / passed.Seconds()
		if t.rate > 0 {
			rate = (t.rate + rate) / 2
		}
		t.sampleStart, t.sampleDrained, t.rate = now, drained, max(rate, 1)
	}
	t.lastRefusal = now
}
