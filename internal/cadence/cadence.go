// Package cadence makes the periodic loops of a process wake at the same moments. The CPU use of an idle process depends on how often
// the process wakes, not on what its loops do. So if a dozen loops wake together, they cost little more than one loop.
//
// wait.go has functions that wait and can be canceled. They are meant for such loops and for retries.
package cadence

import "time"

// Until returns how long a loop with the given period should sleep: until the next multiple of
// period since the Unix epoch. It skips a multiple that is less than a quarter of period away,
// because the timer that just fired may have been early for it. now should be time.Now().
func Until(now time.Time, period time.Duration) time.Duration {
	d := period - time.Duration(now.UnixNano()%int64(period))
	if d < period/4 {
		d += period
	}
	return d
}
