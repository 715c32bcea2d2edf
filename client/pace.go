package client

import (
	"fmt"
	"math"
	"time"

	"golang.org/x/time/rate"
)

// WithRateLimit has handlers begin with no more than perSecond packets a second, over
// all of the worker's repositories, and with no more than burst at a moment (at least 1).
// The worker asks the relay for no more than what it begins with in about a second, so
// that others of the group get the rest.
func WithRateLimit(perSecond float64, burst int) WorkOption {
	return func(c *workConfig) { c.rateLimit = &rateLimit{perSecond, burst} }
}

type rateLimit struct {
	perSecond float64
	burst     int
}

func (p *rateLimit) validate() error {
	switch {
	case p == nil:
	case !(p.perSecond > 0) || math.IsInf(p.perSecond, 1):
		return fmt.Errorf("rate limit: %v packets a second, must be more than 0", p.perSecond)
	case p.burst < 1:
		return fmt.Errorf("rate limit: a burst of %d, must be at least 1", p.burst)
	}
	return nil
}

// rateLimiter is a worker's rate limit, under the worker's mu. Tokens are paid for before the
// packets are there that need them: so a batch gets as many as it waited for, whoever
// else begins meanwhile.
type rateLimiter struct {
	limiter  *rate.Limiter
	reserved int       // tokens that may be used from ready on
	readyAt  time.Time // of the newest ones
	timer    *time.Timer
}

func newRateLimiter(c *rateLimit, wake func()) *rateLimiter {
	r := &rateLimiter{limiter: rate.NewLimiter(rate.Limit(c.perSecond), c.burst), timer: time.AfterFunc(time.Hour, wake)}
	r.timer.Stop()
	return r
}

// allow says how many packets may begin now, at most most. For 0 it sets the alarm.
func (r *rateLimiter) allow(now time.Time, maxPackets int) int {
	if r.reserved == 0 {
		n := min(maxPackets, r.limiter.Burst())
		r.reserved, r.readyAt = n, now.Add(r.limiter.ReserveN(now, n).DelayFrom(now))
	}
	if wait := r.readyAt.Sub(now); wait > 0 {
		r.timer.Reset(wait)
		return 0
	}
	return min(maxPackets, r.reserved)
}

// consume takes what allow allowed.
func (r *rateLimiter) consume(n int) { r.reserved -= n }

// packetsPerSecond is how many packets are worth being held beside those in handlers.
func (r *rateLimiter) packetsPerSecond() int {
	return int(min(math.Ceil(float64(r.limiter.Limit())), math.MaxInt32))
}

// onTokensReady is called when tokens are ready.
func (w *worker) onTokensReady() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unblockHandlers()
}
