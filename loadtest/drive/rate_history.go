package drive

import (
	"sync/atomic"
	"time"
)

// rateHistory counts events in each rateStep of the test. It is safe for concurrent use.
type rateHistory struct{ steps []atomic.Int64 }

const (
	// A rate is averaged over rateSteps steps of rateStep each.
	rateStep  = 50 * time.Millisecond
	rateSteps = 10
)

// newRateHistory returns a history of the given length. It ignores later events.
func newRateHistory(length time.Duration) *rateHistory {
	return &rateHistory{steps: make([]atomic.Int64, int(length/rateStep)+rateSteps)}
}

func (t *rateHistory) record(at time.Duration) {
	if i := int(at / rateStep); i >= 0 && i < len(t.steps) {
		t.steps[i].Add(1)
	}
}

// rate returns the events per second from the step with index first up to, but not including, the step with index last.
func (t *rateHistory) rate(first, last int) float64 {
	var n int64
	for i := first; i < last && i < len(t.steps); i++ {
		n += t.steps[i].Load()
	}
	return float64(n) / (time.Duration(max(last-first, 1)) * rateStep).Seconds()
}

// recoveryTime returns how long after from the rate reached least again, if it fell below least
// before until. It returns 0 if the rate did not fall, and false if it had not recovered by end.
func (t *rateHistory) recoveryTime(from, until, end time.Duration, least float64) (time.Duration, bool) {
	first, last := int((from+rateStep-1)/rateStep), int(end/rateStep)-rateSteps
	fallen := false
	for i := first; i <= last; i++ {
		switch below := t.rate(i, i+rateSteps) < least; {
		case below && time.Duration(i)*rateStep < until:
			fallen = true
		case fallen && !below:
			return time.Duration(i)*rateStep - from, true
		}
	}
	if fallen {
		return end - from, false
	}
	return 0, true
}

// mean returns the events per second between from and to.
func (t *rateHistory) mean(from, to time.Duration) float64 {
	return t.rate(int((from+rateStep-1)/rateStep), int(to/rateStep))
}

// points returns (seconds, rate) pairs up to end.
func (t *rateHistory) points(end time.Duration) (points [][2]float64) {
	for i := 0; i+rateSteps <= int(end/rateStep); i += rateSteps / 2 {
		at := time.Duration(i)*rateStep + rateSteps*rateStep/2
		points = append(points, [2]float64{at.Seconds(), t.rate(i, i+rateSteps)})
	}
	return points
}
