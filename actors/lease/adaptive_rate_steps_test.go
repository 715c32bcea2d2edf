package lease

import (
	"fmt"
	"testing"
	"time"
)

func TestTempoStepByStep(t *testing.T) {
	const ms = time.Millisecond
	var x Tempo
	now := time.Duration(0)
	for i, c := range []struct {
		after, took  time.Duration
		done, failed int
		held         bool
		change       Change
		rate         float64
	}{
		{1000 * ms, 90 * ms, 9, 0, true, Same, 100},  // too few packets
		{0, 10 * ms, 1, 0, false, Raised, 190},       // 10 ms each: more than 21 ms is slow
		{999 * ms, 100 * ms, 10, 0, true, Same, 190}, // too soon
		{ms, 10 * ms, 1, 0, false, Raised, 280},
		{1000 * ms, 100 * ms, 10, 0, false, Same, 280},  // nothing waited
		{1000 * ms, 1001 * ms, 10, 0, false, Same, 280}, // began before the last decision
		{1000 * ms, 210 * ms, 10, 0, true, Raised, 370},
		{1000 * ms, 180 * ms, 9, 1, true, Raised, 460},
		{1000 * ms, 80 * ms, 8, 2, true, Failing, 345},
		{1000 * ms, 280 * ms, 10, 0, true, Slow, 258.75},
		{5 * time.Minute, 100 * ms, 10, 0, false, Same, 100}, // measures again
		{1000 * ms, 300 * ms, 10, 0, true, Raised, 258.75},
		{1000 * ms, 600 * ms, 10, 0, false, Same, 258.75},
		{9000 * ms, 9000 * ms, 10, 0, false, Slow, 129.375}, // by half at most
		{9000 * ms, 9000 * ms, 10, 0, false, Slow, 100},
		{9000 * ms, 9000 * ms, 10, 0, false, Same, 100},
	} {
		now += c.after
		if x.Bound(100, 1000); c.held {
			x.Held()
		}
		for range c.failed {
			x.Settled(now-c.took, now, 0, true)
		}
		equal(t, fmt.Sprint("change ", i), x.Settled(now-c.took, now, c.done, false), c.change)
		equal(t, fmt.Sprint("rate ", i), x.Rate(), c.rate)
	}
	x.Bound(200, 1000)
	x.Held()
	x.Settled(now-1, now+time.Second, 10, false)
	equal(t, "new bounds, old packets", x.Rate(), 200)
}
