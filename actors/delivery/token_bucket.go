package delivery

import (
	"time"

	"golang.org/x/time/rate"
)

const (
	// rateBurst is how long unused tokens accumulate. It covers a session's wake-up, and is short
	// compared with a second.
	rateBurst = 100 * time.Millisecond
	// minRateWait is the shortest wait for tokens, so that a high limit is not handed out packet by
	// packet.
	minRateWait = 10 * time.Millisecond
)

// tokenBucket holds one token for each packet that a limit allows. Its owner's lock guards it.
type tokenBucket struct{ *rate.Limiter }

// tokens sets the limit, and returns the available tokens.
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

// untilNextToken returns the wait for the next token, at least minRateWait.
func (b *tokenBucket) untilNextToken(now time.Time) time.Duration {
	wait := time.Duration(0)
	if part := float64(b.Limit()); part > 0 {
		wait = time.Duration((1-b.TokensAt(now))/part*float64(time.Second)) + time.Millisecond // the extra millisecond covers rounding
	}
	return max(wait, minRateWait)
}
