package drive

import (
	"context"
	"time"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/loadtest/verify"
)

// clock tells the time since the run began; it never falls.
type clock struct{ begin time.Time }

func (c clock) now() time.Duration { return time.Since(c.begin) }

func (c clock) tickAt(t time.Time) verify.Tick { return verify.TickOf(max(t.Sub(c.begin), 0)) }

// sleep waits for d or until ctx ends; it says whether the time has passed.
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

// preciseSleeper wakes a publisher when its packets are due, to some 0.05 ms: a timer of Go's can
// be two milliseconds late, which would be the latency of each of them.
type preciseSleeper struct{ alarm *alarm.Alarm }

// newPreciseSleeper returns a bell that also rings when ctx ends. end must be called.
func newPreciseSleeper(ctx context.Context) (b *preciseSleeper, end func(), err error) {
	a, err := alarm.New()
	if err != nil {
		return nil, nil, err
	}
	over := context.AfterFunc(ctx, func() { _ = a.Close() }) // it was open, so there is no error
	return &preciseSleeper{a}, func() {
		if over() {
			_ = a.Close()
		}
	}, nil
}

// sleep blocks for d or until the end of ctx.
func (b *preciseSleeper) sleep(d time.Duration) {
	if d > 0 && b.alarm.Set(d) == nil {
		_ = b.alarm.Wait() // an error is that it is closed: so ctx has ended
	}
}
