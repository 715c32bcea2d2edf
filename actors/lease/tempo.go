package lease

import "time"

// Tempo is how many packets a second a worker may get: more, step by step, as long as it
// would take more and settles them soon; fewer at once when that takes more than twice as
// long as with few of them, or a fifth fails. It begins with the least, and measures anew
// every five minutes how long a packet takes then: else a system that became slower by
// itself would be starved for ever. The zero value knows no bounds: see Bound.
type Tempo struct {
	minRate, maxRate float64
	rate             float64

	baseLatency    time.Duration // for a packet at the least rate
	baseMeasuredAt time.Duration // when that was
	measuring      bool
	resumeRate     float64 // the rate after it

	periodStart  time.Duration // what began before does not count
	done, failed int
	totalLatency time.Duration // by what is done
	throttled    bool          // packets waited for the rate
}

// Change is what Tempo makes of what it was told.
type Change uint8

// The changes.
const (
	Same    Change = iota
	Raised         // or measured anew
	Slow           // cut, because packets take longer
	Failing        // cut, because they fail
)

const (
	// maxSlowdown is how much longer packets may take than at the least rate.
	maxSlowdown = 2
	// rateSteps is in how many steps the rate gets from the least to the most.
	rateSteps = 10
	// minDecisionPeriod and tempoSamples are how long and for how many packets it looks before a
	// decision.
	minDecisionPeriod  = time.Second
	minDecisionSamples = 10
	// baseLatencyLifetime is how long a measurement at the least rate holds.
	baseLatencyLifetime = 5 * time.Minute
)

// Bound has the rate be between least and most packets a second. It begins anew if it was
// not before.
func (t *Tempo) Bound(least, most float64) {
	if t.minRate == least && t.maxRate == most {
		return
	}
	*t = Tempo{minRate: least, maxRate: most, rate: least, resumeRate: least, measuring: true, periodStart: t.periodStart}
}

// Rate is how many packets a second the worker may get now.
func (t *Tempo) Rate() float64 { return t.rate }

// Held notes that packets waited for the rate: else it is not raised.
func (t *Tempo) Held() { t.throttled = true }

// Settled notes packets of a repository that the worker settled by now, n as done and one
// more as failed if failed says so, since it began with them.
func (t *Tempo) Settled(since, now time.Duration, n int, failed bool) Change {
	if since < t.periodStart {
		return Same // it had them beside more, or fewer
	}
	t.done += n
	if n > 0 {
		t.totalLatency += now - since
	}
	if failed {
		t.failed++
	}
	if t.done+t.failed < minDecisionSamples || now-t.periodStart < minDecisionPeriod {
		return Same
	}
	change := t.decide(now)
	t.periodStart, t.done, t.failed, t.totalLatency, t.throttled = now, 0, 0, 0, false
	return change
}

func (t *Tempo) decide(now time.Duration) (change Change) {
	before, mean := t.rate, t.totalLatency/time.Duration(max(t.done, 1))
	failing := 5*t.failed >= t.done+t.failed
	// What takes less than the time between two packets more is no queue.
	late := maxSlowdown*t.baseLatency + time.Duration(float64(time.Second)/t.maxRate)
	switch {
	case failing:
		change, t.rate = Failing, t.rate*3/4
	case t.measuring:
		t.baseLatency, t.baseMeasuredAt, t.measuring, t.rate = max(mean, 1), now, false, t.resumeRate
		if t.rate == t.minRate {
			t.raise()
		}
	case mean > late:
		change, t.rate = Slow, t.rate*max(float64(late)/float64(mean), 0.5)
	default:
		t.raise()
	}
	t.rate = max(t.rate, t.minRate)
	if !t.measuring && now-t.baseMeasuredAt > baseLatencyLifetime {
		t.measuring, t.resumeRate, t.rate = true, t.rate, t.minRate
		return Same
	}
	switch {
	case t.rate > before:
		return Raised
	case t.rate == before:
		return Same
	}
	return change
}

func (t *Tempo) raise() {
	if t.throttled {
		t.rate = min(t.rate+(t.maxRate-t.minRate)/rateSteps, t.maxRate)
	}
}
