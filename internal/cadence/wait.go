package cadence

import (
	"context"
	"time"
)

// Sleep waits for the given duration, and returns false if ctx ends first. If the duration is 0 or less, it only checks ctx.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return SleepOrWake(ctx, d, nil)
}

// Wait sleeps for the given duration or until ctx ends, and returns ctx's error.
func Wait(ctx context.Context, d time.Duration) error {
	Sleep(ctx, d)
	return ctx.Err()
}

// SleepOrWake sleeps for the given duration, or until it receives from the channel, which may be nil. It returns false if ctx ends first.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
		return false
	}
	return true
}

// Next sleeps until the clock reaches a multiple of the period, or until it receives from the channel. It returns false if ctx ends first.
func Next(ctx context.Context, period time.Duration, wake <-chan struct{}) bool {
	return SleepOrWake(ctx, Until(time.Now(), period), wake)
}

// Repeat calls f at once, then once per period and whenever the wake channel delivers a value, until ctx ends.
func Repeat(ctx context.Context, period time.Duration, wake <-chan struct{}, f func()) {
	for f(); Next(ctx, period, wake); {
		f()
	}
}

// Receive waits until it receives from c, or c is closed. It returns false if ctx ends first.
func Receive[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// Wake signals a channel of capacity 1, unless a signal is already pending. It does not block.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Await starts an asynchronous operation, and returns the error that the operation passes to its callback. If ctx
// ends first, Await returns ctx's error. The callback may be called once, from any goroutine and at any time.
func Await(ctx context.Context, start func(done func(error))) error {
	result := make(chan error, 1)
	start(func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Backoff is a delay that doubles from Min up to Max.
type Backoff struct {
	Min, Max time.Duration
	used     int
}

// Doubled returns the delay after Min has been doubled n times. The result never exceeds Max.
func (b Backoff) Doubled(n int) time.Duration {
	if n = max(n, 0); b.Min <= b.Max>>n {
		return b.Min << n
	}
	return b.Max
}

// Next returns the next delay. The first delay is Min, and each later delay is twice as long, up to Max.
func (b *Backoff) Next() time.Duration {
	b.used++
	return b.Doubled(b.used - 1)
}

// Reset makes Next start again at Min.
func (b *Backoff) Reset() { b.used = 0 }
