package fair

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/tokenbucket"
)

const (
	// rateBurst is how long unused tokens accumulate. It is long enough for a session to wake up, and much less than a second.
	rateBurst = 100 * time.Millisecond
	// MinRateWait is the shortest wait for tokens, so that a high limit is not handed out packet by packet.
	MinRateWait = 10 * time.Millisecond
)

// PacedRate returns the group's rate limit if the limit's period is at most one second. Otherwise it returns 0. A limit with a
// longer period is spread only by the Lender, which allows a burst.
func PacedRate(c *repository.GroupConfig) uint64 {
	own := c.OwnLimits()
	if limit := own[own.Shortest(repository.ResourcePackets)]; limit.Period <= 1000 {
		return limit.Most
	}
	return 0
}

// Pace holds one token for each packet that a limit allows.
type Pace struct{ tokenbucket.Bucket }

// Available sets the limit, and returns the available tokens.
func (b *Pace) Available(now time.Time, perSecond float64) int {
	b.Set(perSecond, float64(1+int(perSecond*rateBurst.Seconds())), now)
	return int(b.Tokens(now))
}

// UntilNextToken returns the wait for the next token, at least MinRateWait.
func (b *Pace) UntilNextToken(now time.Time) time.Duration {
	wait := time.Duration(0)
	if b.Rate() > 0 {
		wait = b.Until(1, now) + time.Millisecond // the extra millisecond covers rounding
	}
	return max(wait, MinRateWait)
}
