package transport

import (
	"context"
	"sync"
	"time"
)

// rateBurst is how far the bytes may be ahead of their time.
const rateBurst = 100 * time.Millisecond

// rateLimiter spreads bytes over time. One is shared by all snapshots that are sent.
type rateLimiter struct {
	rate     int64 // bytes a second, 0 is no limit
	mu       sync.Mutex
	nextSend time.Time // when what was taken so far is paid for
}

// reserve books n bytes and says how long to wait before they are sent.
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

// wait takes n bytes and waits, or returns ctx's error.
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
