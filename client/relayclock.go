package client

import "time"

// relayClock estimates how long a delivery was on its way, so that a lease which may have ended by then is renewed
// before anything runs under it. A delivery says when it was granted, by the relay's clock. That clock may differ from
// this machine's, and the difference is estimated: the two are taken to agree until a message shows otherwise.
//
// An estimate that is too small has a worker renew a lease without need. One that is too large hides that a delivery
// was late, so each answer to a renewal replaces the estimate with one that can't be too large: the relay read its
// clock after the renewal was sent.
type relayClock struct {
	behind time.Duration // how far the relay's clock is behind this machine's
}

// age is how long ago a delivery was granted that arrives now.
func (c *relayClock) age(now time.Time, d *Delivery) time.Duration {
	if d.LeaseExpiresAt.IsZero() {
		return 0
	}
	apart := now.Sub(d.LeaseExpiresAt.Add(-d.lease))
	c.behind = min(c.behind, apart)
	return apart - c.behind
}

// calibrate notes that the relay calibrate its clock after a renewal was sent.
func (c *relayClock) calibrate(sent, clock time.Time) { c.behind = sent.Sub(clock) }
