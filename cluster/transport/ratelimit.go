package transport

import (
	"context"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/tokenbucket"
)

// rateBurst is how much unused time a rateLimiter saves up for a burst.
const rateBurst = 100 * time.Millisecond

// rateLimiter limits bytes per second. All outgoing snapshots share one.
type rateLimiter struct {
	mu     sync.Mutex
	bucket tokenbucket.Bucket
}

// setRate sets the limit, and must be called before the limiter is used. A rate of 0 means no limit.
func (p *rateLimiter) setRate(bytesPerSecond int64) {
	p.bucket.Set(float64(bytesPerSecond), float64(bytesPerSecond)*rateBurst.Seconds(), time.Now())
}

// reserve reserves n bytes, and returns how long the caller must wait before sending them. The wait depends only on earlier reservations.
func (p *rateLimiter) reserve(n int, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := p.bucket.Until(0, now)
	p.bucket.Take(float64(n), now)
	return wait
}

// wait reserves n bytes and waits until they may be sent, or returns ctx's error.
func (p *rateLimiter) wait(ctx context.Context, n int) error {
	return cadence.Wait(ctx, p.reserve(n, time.Now()))
}
