// Package tokenbucket has the token bucket that enforces the limits on packets and bytes per second.
//
// Unlike golang.org/x/time/rate, it lets a caller take any amount, even if the balance becomes negative (a debt). A quota goes into debt
// for packets that other nodes have already accepted. A rate-limited reader goes into debt for a record that exceeds the bucket's capacity.
package tokenbucket

import (
	"math"
	"time"
)

// Bucket gains tokens at a rate, up to its capacity. The zero value sets no limit. A Bucket is not
// safe for concurrent use.
type Bucket struct {
	rate, capacity float64
	tokens         float64
	at             time.Time // of the last refill
}

// Empty returns a bucket that has no tokens yet. rate is in tokens per second.
func Empty(rate, capacity float64, now time.Time) Bucket {
	return Bucket{rate: rate, capacity: capacity, at: now}
}

// Set changes the limit. A capacity of 0 means no limit. A bucket that had no limit before starts full.
func (b *Bucket) Set(rate, capacity float64, now time.Time) {
	b.refill(now)
	switch {
	case !b.Limited():
		b.tokens = capacity
	case b.tokens < 0 && rate < b.rate:
		b.tokens *= rate / b.rate // the debt lasts no longer at a lower rate
	}
	b.rate, b.capacity, b.tokens = rate, capacity, min(b.tokens, capacity)
}

// Limited reports whether a limit is set.
func (b *Bucket) Limited() bool { return b.capacity != 0 }

// Rate returns the tokens that are added per second.
func (b *Bucket) Rate() float64 { return b.rate }

// Capacity returns the number of tokens in a full bucket.
func (b *Bucket) Capacity() float64 { return b.capacity }

// Tokens returns the number of available tokens. The number is negative if the bucket is in debt.
func (b *Bucket) Tokens(now time.Time) float64 {
	b.refill(now)
	return b.tokens
}

// Until returns the time until the bucket has n tokens. If n exceeds the capacity, it returns the time until the bucket is full.
func (b *Bucket) Until(n float64, now time.Time) time.Duration {
	missing := min(n, b.capacity) - b.Tokens(now)
	if missing <= 0 {
		return 0
	}
	if wait := missing / b.rate * float64(time.Second); wait < math.MaxInt64 {
		return time.Duration(wait)
	}
	return math.MaxInt64
}

// Take removes n tokens, even if that leaves a debt. Pass a negative n to put unused tokens back.
func (b *Bucket) Take(n float64, now time.Time) {
	if b.Limited() {
		b.tokens = min(b.Tokens(now)-n, b.capacity)
	}
}

func (b *Bucket) refill(now time.Time) {
	if now.After(b.at) {
		b.tokens, b.at = min(b.tokens+b.rate*now.Sub(b.at).Seconds(), b.capacity), now
	}
}
