package report

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Latency is a histogram of durations from 1 µs to an hour. It is safe for concurrent use.
type Latency struct {
	shards [latencyShards]latencyShard
}

// latencyShards reduces lock contention. A shard takes about 200 KiB, or 25 KiB in a coarse
// Latency.
const latencyShards = 4

type latencyShard struct {
	mu   sync.Mutex
	hist *hdrhistogram.Histogram
	_    [40]byte // pads the shard to a cache line
}

const (
	minMicros = int64(1)
	maxMicros = int64(time.Hour / time.Microsecond)
)

// The significant digits for a whole test and for one sample.
const (
	fineDigits   = 3
	coarseDigits = 2
)

func newHistogram(digits int) *hdrhistogram.Histogram {
	return hdrhistogram.New(minMicros, maxMicros, digits)
}

// NewLatency returns an empty Latency with three significant digits.
func NewLatency() *Latency { return newLatency(fineDigits) }

// NewCoarseLatency returns an empty Latency with two significant digits, which is fast to Drain.
func NewCoarseLatency() *Latency { return newLatency(coarseDigits) }

func newLatency(digits int) *Latency {
	l := &Latency{}
	for i := range l.shards {
		l.shards[i].hist = newHistogram(digits)
	}
	return l
}

// Record adds d. Callers with different keys rarely contend for a lock.
func (l *Latency) Record(key int, d time.Duration) {
	s := &l.shards[uint(key)%latencyShards]
	us := min(max(d.Microseconds(), minMicros), maxMicros)
	s.mu.Lock()
	// The value is in range, so this cannot fail.
	_ = s.hist.RecordValue(us)
	s.mu.Unlock()
}

// Quantiles summarizes a latency, in milliseconds.
type Quantiles struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// Quantiles returns the quantiles of all recorded durations, or zeros if there are none.
func (l *Latency) Quantiles() Quantiles {
	all := newHistogram(fineDigits)
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		all.Merge(s.hist)
		s.mu.Unlock()
	}
	return quantiles(all)
}

// Drain adds the recorded durations to each histogram and resets l.
func (l *Latency) Drain(to ...*Histogram) {
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		if s.hist.TotalCount() > 0 {
			for _, other := range to {
				other.hist.Merge(s.hist)
			}
			s.hist.Reset()
		}
		s.mu.Unlock()
	}
}

// Histogram collects the durations drained from a Latency. It is not safe for concurrent use.
type Histogram struct{ hist *hdrhistogram.Histogram }

// NewHistogram returns an empty Histogram with the precision of NewCoarseLatency.
func NewHistogram() *Histogram { return &Histogram{newHistogram(coarseDigits)} }

// Take returns the quantiles, or zeros if the histogram is empty, and resets it.
func (s *Histogram) Take() Quantiles {
	q := quantiles(s.hist)
	s.hist.Reset()
	return q
}

func quantiles(all *hdrhistogram.Histogram) Quantiles {
	if all.TotalCount() == 0 {
		return Quantiles{}
	}
	at := func(q float64) float64 { return float64(all.ValueAtQuantile(q)) / 1000 }
	return Quantiles{P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(all.Max()) / 1000}
}
