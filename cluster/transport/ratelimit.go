package transport

import (
	"context"
	"sync"
	"time"
)

// rateBurst is how much unused time a rateLimiter saves up for a burst.
const rateBurst = 100 * time.Millisecond

// rateLimiter limits bytes per second. All outgoing snapshots share one.
type rateLimiter struct {
	rate     int64 // bytes per second; 0 means no limit
	mu       sync.Mutex
	nextSend time.Time // when the bytes reserved so far will have been sent at that rate
}

// reserve reserves n bytes and returns how long to wait before sending them.
func (p *rateLimiter) reserve(n int, now time.Time) time.Duration {
	if p.rate == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if earliest := now.Add(-rateBurst); p.nextSend.Before(earliest) {
		p.nextSend = earliest
	}
	wait := max(0, p.nextSend.Sub(now))
	p.nextSend = p.nextSend.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	return wait
}

// wait reserves n bytes and waits until they may be sent, or returns ctx's error.
func (p *rateLimiter) wait(ctx context.Context, n int) error {
	d := p.reserve(n, time.Now())
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
