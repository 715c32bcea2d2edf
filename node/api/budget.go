package api

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/intake"
)

// byteBudget is bytes that several may take a part of. It never waits.
type byteBudget struct {
	limit         int64
	used          atomic.Int64
	totalReleased atomic.Int64 // back, ever
	created       time.Time

	mu      sync.Mutex
	retries intake.Turns // of who was refused
}

func newByteBudget(limit int64) *byteBudget { return &byteBudget{limit: limit, created: time.Now()} }

// reserve reserves n bytes; when nothing else is taken, however many.
func (b *byteBudget) reserve(n int64) bool {
	if used := b.used.Add(n); used > b.limit && used != n {
		b.used.Add(-n)
		return false
	}
	return true
}

func (b *byteBudget) release(n int64) {
	b.used.Add(-n)
	b.totalReleased.Add(n)
}

// retryAfter is when n bytes that were refused are likely to fit.
func (b *byteBudget) retryAfter(n int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.retries.After(int(max(b.used.Load()+n-b.limit, 0)), int(n), time.Since(b.created), b.totalReleased.Load())
}
