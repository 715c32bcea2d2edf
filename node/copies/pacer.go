package copies

import (
	"context"
	"time"
)

// rateLimiter holds a reader to a rate. One goroutine at a time.
type rateLimiter struct {
	ctx       context.Context //nolint:containedctx // it lives as long as one call
	rate      int             // bytes a second
	start     time.Time
	bytesRead int64
	// scanErr is why a scan was ended early.
	scanErr error
}

func newRateLimiter(ctx context.Context, rate int) *rateLimiter {
	return &rateLimiter{ctx: ctx, rate: rate, start: time.Now()}
}

// rateCheckBytes is what is read between two looks at the clock, in bytes.
const rateCheckBytes = 1 << 20

// wait counts bytes, and blocks if there were too many; it ends with ctx.
func (p *rateLimiter) wait(bytes int) error {
	before := p.bytesRead / rateCheckBytes
	p.bytesRead += int64(bytes)
	if p.bytesRead/rateCheckBytes == before {
		return nil
	}
	ahead := time.Duration(float64(p.bytesRead)/float64(p.rate)*float64(time.Second)) - time.Since(p.start)
	if ahead <= 0 {
		return p.ctx.Err()
	}
	timer := time.NewTimer(ahead)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}
