package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// waits returns the options that make packets wait inside a worker.
func waits() map[string][]WorkOption {
	return map[string][]WorkOption{
		"concurrency":          {WithConcurrency(1)},
		"rate limit":           {WithRateLimit(0.2, 1)},
		"adaptive concurrency": {WithAdaptiveConcurrency(1, 1)},
		"slow start":           {WithSlowStart()},
		"circuit breaker":      {WithCircuitBreaker(CircuitBreaker{Failures: 1, Rest: 5 * time.Second})},
		"all of it": {
			WithRateLimit(0.2, 2), WithAdaptiveConcurrency(1, 4), WithSlowStart(), WithCircuitBreaker(CircuitBreaker{Failures: 1}), WithPacketTimeout(time.Minute),
		},
	}
}

// No lease is lost, and no attempt spent, because a packet waits in its worker for
// longer than a lease.
func TestWaitingPacketsKeepTheirLeases(t *testing.T) {
	for name, opts := range waits() {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				r, ctx := bubbleRelay(t)
				r.Lease = time.Second
				attempts := charged(r)
				fill(r, 4, "a", "b", "c", "d")
				var refused atomic.Int32
				c := dial(t, r, WithObserver(Observer{OnSettled: func(_ string, _, _ uint64, err error, _ time.Time) {
					if err != nil {
						refused.Add(1)
					}
				}}))
				var failed atomic.Bool
				err := c.Work(ctx, "ci", func(ctx context.Context, _ *Delivery) error {
					time.Sleep(3 * time.Second)
					if failed.CompareAndSwap(false, true) {
						return errors.New("away")
					}
					return ctx.Err()
				}, append(opts, WithMaxPackets(17))...)
				if err != nil {
					t.Fatal(err)
				}
				spent := uint32(0)
				for _, n := range attempts {
					spent += n - 1
				}
				if spent != 1 || refused.Load() > 0 || len(r.Settled()) != 17 {
					t.Errorf("%d attempts spent beside those that succeeded, want the one that failed; %d settlements refused, %d taken: %v",
						spent, refused.Load(), len(r.Settled()), attempts)
				}
			})
		})
	}
}

// A draining worker does not wait until its queued packets may start. Another worker gets them at
// once, with no attempt charged.
func TestDrainWhilePacketsWait(t *testing.T) {
	for name, opts := range waits() {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				r, ctx := bubbleRelay(t)
				attempts := charged(r)
				fill(r, 4, "a", "b", "c", "d")
				c := dial(t, r)
				stop, cancel := context.WithCancel(ctx)
				time.AfterFunc(1500*time.Millisecond, cancel)
				begin := time.Now()
				var done atomic.Int32
				work := func(context.Context, *Delivery) error {
					time.Sleep(time.Second)
					done.Add(1)
					return nil
				}
				if err := c.Work(stop, "ci", work, opts...); err != nil {
					t.Fatal(err)
				}
				if d := time.Since(begin); d > 2100*time.Millisecond {
					t.Errorf("it ended %v after its beginning, want what ran then to be waited for, and no more", d)
				}
				if err := c.Work(ctx, "ci", work, WithMaxPackets(16-int(done.Load()))); err != nil {
					t.Fatal(err)
				}
				if d := time.Since(begin); d > 10*time.Second {
					t.Errorf("the other worker was done after %v", d)
				}
				if n := len(settledAfterStart(r)); n != 16 || len(attempts) != 16 {
					t.Errorf("%d settled of %d delivered", n, len(attempts))
				}
				for key, n := range attempts {
					if n != 1 {
						t.Errorf("%s: %d attempts", key, n)
					}
				}
			})
		})
	}
}
