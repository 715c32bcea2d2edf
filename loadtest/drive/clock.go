package drive

import (
	"context"
	"time"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/loadtest/verify"
)

// clock is a monotonic clock that starts with the test.
type clock struct{ begin time.Time }

func (c clock) now() time.Duration { return time.Since(c.begin) }

func (c clock) tickAt(t time.Time) verify.Tick { return verify.TickOf(max(t.Sub(c.begin), 0)) }

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// preciseSleeper wakes a publisher within about 0.05 ms of the time its packets are due. A Go timer
// can be 2 ms late, which would be added to each packet's latency.
type preciseSleeper struct{ alarm *alarm.Alarm }

// newPreciseSleeper returns a sleeper that also wakes when ctx ends. The caller must call end.
func newPreciseSleeper(ctx context.Context) (b *preciseSleeper, end func(), err error) {
	a, err := alarm.New()
	if err != nil {
		return nil, nil, err
	}
	over := context.AfterFunc(ctx, func() { _ = a.Close() }) // cannot fail: the alarm is open
	return &preciseSleeper{a}, func() {
		if over() {
			_ = a.Close()
		}
	}, nil
}

// sleep blocks for d or until the sleeper's context ends.
func (b *preciseSleeper) sleep(d time.Duration) {
	if d > 0 && b.alarm.Set(d) == nil {
		_ = b.alarm.Wait() // fails only when the context has ended and closed the alarm
	}
}
