package drive

import (
	"context"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/verify"
)

// clock is a monotonic clock that starts with the test.
type clock struct{ begin time.Time }

func (c clock) now() time.Duration { return time.Since(c.begin) }

func (c clock) tickAt(t time.Time) verify.Tick { return verify.TickOf(max(t.Sub(c.begin), 0)) }

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool { return cadence.Sleep(ctx, d) }

// pollInterval is the time between two checks of a condition.
const pollInterval = 100 * time.Millisecond

// await polls done until it returns true or ctx ends.
func await(ctx context.Context, done func() bool) error {
	for !done() {
		if !sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

func inMs(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
