package actors

import "time"

// backlogDrain estimates when a repository whose backlog is full takes packets again. Between
// two moments at which it is full, as many are accepted as leave it: settled by all
// groups, expired or dropped. It belongs to the partition's loop.
type backlogDrain struct {
	fullAt   time.Duration // when it was last found full, on the relay's clock; 0: never
	accepted int           // since then
	rate     float64       // packets that leave a second; 0: not known
}

const (
	minBacklogRetry = 100 * time.Millisecond
	maxBacklogRetry = 30 * time.Second
	// defaultBacklogRetry is for a backlog that was not full before.
	defaultBacklogRetry = time.Second
	// minDrainSample is the least time that says something about the rate.
	minDrainSample = 50 * time.Millisecond
)

// retryAfter returns in how long n packets that were refused now are likely to have room.
func (x *backlogDrain) retryAfter(now time.Duration, n int) time.Duration {
	passed := now - x.fullAt
	switch {
	case x.fullAt == 0:
		x.fullAt, x.accepted = now, 0
	case passed >= minDrainSample:
		rate := float64(x.accepted) / passed.Seconds()
		if x.rate > 0 {
			rate = (x.rate + rate) / 2 // nothing left: half as fast, each time
		}
		x.fullAt, x.accepted, x.rate = now, 0, rate
	}
	if x.rate == 0 {
		return defaultBacklogRetry
	}
	wait := float64(n) / x.rate // seconds: beyond all bounds if hardly anything leaves
	return time.Duration(min(max(wait, minBacklogRetry.Seconds()), maxBacklogRetry.Seconds()) * float64(time.Second))
}
