package load

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// paddedCounter is a count that several goroutines add to, on a cache line of its own.
type paddedCounter struct {
	atomic.Int64
	_ [56]byte
}

// clock counts from the start of the load; figures are taken from begin to end.
type clock struct {
	start      time.Time
	begin, end time.Duration
}

func newClock(warmup, duration time.Duration) clock {
	return clock{start: time.Now(), begin: warmup, end: warmup + duration}
}

func (c *clock) now() time.Duration { return time.Since(c.start) }

// wait returns at a moment, or when ctx ends.
func (c *clock) wait(ctx context.Context, at time.Duration) {
	t := time.NewTimer(at - c.now())
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// Quantiles of a latency, in milliseconds.
type Quantiles struct{ P50, P99 float64 }

// meter counts what happens in the measured time, and how long it took. It is for one
// goroutine at a time.
type meter struct {
	clock *clock
	count int64
	hist  *hdrhistogram.Histogram
}

func newMeter(c *clock) *meter {
	return &meter{clock: c, hist: hdrhistogram.New(1, time.Minute.Microseconds(), 3)}
}

// record is told that what began at since is done.
func (m *meter) record(since time.Duration) {
	now := m.clock.now()
	if now >= m.clock.begin && now < m.clock.end {
		m.count++
	}
	if since >= m.clock.begin && since < m.clock.end {
		// In range, so it cannot err.
		_ = m.hist.RecordValue(min(max((now-since).Microseconds(), 1), time.Minute.Microseconds()))
	}
}

func (m *meter) add(other *meter) {
	m.count += other.count
	m.hist.Merge(other.hist)
}

func (m *meter) perSecond() float64 {
	return float64(m.count) / (m.clock.end - m.clock.begin).Seconds()
}

func (m *meter) quantiles() Quantiles {
	at := func(q float64) float64 { return float64(m.hist.ValueAtQuantile(q)) / 1000 }
	return Quantiles{P50: at(50), P99: at(99)}
}
