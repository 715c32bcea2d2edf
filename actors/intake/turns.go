package intake

import "time"

// Turns says when who was refused is to come again, by how fast a queue drains: bytes, or
// whatever it is made of. The zero value is ready.
//
// What gets free is for all that were refused, one after the other. Were they all told
// when the next place is free, they would come back together, and be refused again.
type Turns struct {
	nextFree time.Duration // when what is given out already is drained

	lastRefusal   time.Duration // when somebody was refused
	sampleStart   time.Duration // what was drained since then, from base on, is not in rate
	sampleDrained int64
	rate          float64 // a second, while somebody is refused; 0: not known
}

const (
	// minRetry and maxRetry bound the delay: below the first a retry finds nothing
	// changed, beyond the second a client may as well ask again.
	minRetry = 5 * time.Millisecond
	maxRetry = 5 * time.Second
	// minBlindRetry is the least for who is refused before the rate is known.
	minBlindRetry = 50 * time.Millisecond
	// minSampleTime is the least time that says something about the rate, drainPause how long
	// nobody is refused until it is measured anew.
	minSampleTime    = 50 * time.Millisecond
	sampleResetPause = time.Second
)

// After is the delay of who was refused at now with n, and had room if missing were
// gone. drained is how much has ever left the queue.
func (t *Turns) After(missing, n int, now time.Duration, drained int64) time.Duration {
	own := t.Until(missing, now, drained)
	if t.rate < 1 {
		return own
	}
	at := max(t.nextFree, now+own)
	t.nextFree = min(at+t.drainTime(n), now+maxRetry)
	return at - now
}

// Until is when so much will be gone, for who was refused at now and needs no other's place.
func (t *Turns) Until(missing int, now time.Duration, drained int64) time.Duration {
	t.measure(now, drained)
	if t.rate < 1 { // nothing has left since the first was refused, which may go on for as long
		return min(max(now-t.sampleStart, minBlindRetry), maxRetry)
	}
	return max(t.drainTime(missing), minRetry)
}

func (t *Turns) drainTime(n int) time.Duration {
	return time.Duration(min(float64(n)/t.rate, maxRetry.Seconds()) * float64(time.Second))
}

// measure takes account of what was drained. Only while somebody is refused does that say
// how fast it can go: else it goes as fast as they come. What drains now and then is looked
// at from one time to the next. A rate that was known is never unknown again.
func (t *Turns) measure(now time.Duration, drained int64) {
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
