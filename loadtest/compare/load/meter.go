package load

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/report"
)

// paddedCounter is an atomic counter that fills a cache line.
type paddedCounter struct {
	atomic.Int64
	_ [56]byte
}

// clock measures from the start of the load. begin and end delimit the measured period.
type clock struct {
	start      time.Time
	begin, end time.Duration
}

func (c *clock) now() time.Duration { return time.Since(c.start) }

// wait blocks until the given time or until ctx ends.
func (c *clock) wait(ctx context.Context, at time.Duration) {
	cadence.Sleep(ctx, at-c.now())
}

// meter counts the operations in the measured period and records their latency. It is not safe for
// concurrent use.
type meter struct {
	clock *clock
	count int64
	hist  *hdrhistogram.Histogram
}

func newMeter(c *clock) *meter {
	return &meter{clock: c, hist: hdrhistogram.New(1, time.Minute.Microseconds(), 3)}
}

// record records an operation that began at since and has just completed.
func (m *meter) record(since time.Duration) {
	now := m.clock.now()
	if now >= m.clock.begin && now < m.clock.end {
		m.count++
	}
	if since >= m.clock.begin && since < m.clock.end {
		// The value is in range, so this cannot fail.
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

func (m *meter) quantiles() report.Quantiles {
	at := func(q float64) float64 { return float64(m.hist.ValueAtQuantile(q)) / 1000 }
	return report.Quantiles{P50: at(50), P99: at(99)}
}
