package api

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
)

// ByteBudget limits the total bytes that concurrent requests may reserve. It never blocks.
type ByteBudget struct {
	limit         int64
	used          atomic.Int64
	totalReleased atomic.Int64 // bytes released since creation
	created       time.Time

	mu      sync.Mutex
	retries intake.RetrySchedule // spreads the retries of refused requests
}

// NewByteBudget returns a budget of limit bytes.
func NewByteBudget(limit int64) *ByteBudget { return &ByteBudget{limit: limit, created: time.Now()} }

// Limit returns the size of the budget.
func (b *ByteBudget) Limit() int64 { return b.limit }

// Used returns the reserved bytes.
func (b *ByteBudget) Used() int64 { return b.used.Load() }

// Reserve reserves n bytes and reports whether they fit. Any n fits into an empty budget.
func (b *ByteBudget) Reserve(n int64) bool { return b.Grow(n, 0) }

// Grow reserves n more bytes for a request that already holds the given number. Any n fits if no other request holds bytes.
func (b *ByteBudget) Grow(n, own int64) bool {
	if used := b.used.Add(n); used > b.limit && used != own+n {
		b.used.Add(-n)
		return false
	}
	return true
}

// Release frees n reserved bytes.
func (b *ByteBudget) Release(n int64) {
	b.used.Add(-n)
	b.totalReleased.Add(n)
}

// retryAfter estimates how long it takes until n refused bytes fit.
func (b *ByteBudget) retryAfter(n int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.retries.Schedule(int(max(b.Used()+n-b.limit, 0)), int(n), time.Since(b.created), b.totalReleased.Load())
}

// overloadCounter counts requests that are refused for lack of memory. It may be nil.
type overloadCounter func(reason, message string, n int)

// CountOverloads sets the function that is called for each request refused for lack of memory.
// count must not block. CountOverloads must be called before LimitResponses, and before the first
// request is served.
func (c *Calls) CountOverloads(count func(reason, message string, n int)) { c.overloads = count }

// RefuseOverload returns the refusal for a request that does not fit into the budget b, and counts the refusal.
// The parameter purpose tells the user what that memory is for.
func (c *Calls) RefuseOverload(reason, purpose string, b *ByteBudget, bytes int64) error {
	return c.overloads.refuse(reason, purpose, b, bytes)
}

func (count overloadCounter) refuse(reason, purpose string, b *ByteBudget, bytes int64) error {
	message := fmt.Sprintf("the node's memory for %s is full (%d MiB, a share of --memory-limit); try again later, or fewer at a time", purpose, b.limit>>20)
	if count != nil {
		count(reason, message, 1)
	}
	return &refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: b.retryAfter(bytes), Message: message}
}
