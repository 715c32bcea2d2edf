package delivery

import (
	"time"

	"golang.org/x/time/rate"
)

const (
	// rateBurst is for how long a limit adds up while nobody takes packets: so much that
	// none of it is lost while a session wakes up, and little beside a second.
	rateBurst = 100 * time.Millisecond
	// minRateWait is the least time that sessions wait for a limit, so that a high one is not
	// handed out packet by packet.
	minRateWait = 10 * time.Millisecond
)

// tokenBucket has the tokens of a limit, one for each packet. Whoever has it guards it.
type tokenBucket struct{ *rate.Limiter }

// tokens is how many there are, after the limit, in packets a second, was brought up to
// date.
func (b *tokenBucket) tokens(now time.Time, perSecond float64) int {
	limit, burst := rate.Limit(perSecond), 1+int(perSecond*rateBurst.Seconds())
	switch {
	case b.Limiter == nil:
		b.Limiter = rate.NewLimiter(limit, burst)
	case b.Limit() != limit:
		b.SetLimitAt(now, limit)
		b.SetBurstAt(now, burst)
	}
	return int(b.TokensAt(now))
}

// untilNextToken is how long there is no token, paceNap at the least.
func (b *tokenBucket) untilNextToken(now time.Time) time.Duration {
	wait := time.Duration(0)
	if part := float64(b.Limit()); part > 0 {
		wait = time.Duration((1-b.TokensAt(now))/part*float64(time.Second)) + time.Millisecond // never a little too early
	}
	return max(wait, minRateWait)
}
