package report

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Latency collects durations from several goroutines at the same time, from 1 µs
// to an hour.
type Latency struct {
	shards [latencyShards]latencyShard
}

// latencyShards keeps goroutines apart; each shard costs about 200 KiB, of NewRecent's 25.
const latencyShards = 4

type latencyShard struct {
	mu   sync.Mutex
	hist *hdrhistogram.Histogram
	_    [40]byte // a cache line of its own
}

const (
	minMicros = int64(1)
	maxMicros = int64(time.Hour / time.Microsecond)
)

// Significant digits of what is told of a whole run, and of a moment of it.
const (
	fineDigits   = 3
	coarseDigits = 2
)

func newHistogram(digits int) *hdrhistogram.Histogram {
	return hdrhistogram.New(minMicros, maxMicros, digits)
}

// NewLatency returns an empty collection with three significant digits.
func NewLatency() *Latency { return newLatency(fineDigits) }

// NewCoarseLatency returns one with two, which is quick to Drain.
func NewCoarseLatency() *Latency { return newLatency(coarseDigits) }

func newLatency(digits int) *Latency {
	l := &Latency{}
	for i := range l.shards {
		l.shards[i].hist = newHistogram(digits)
	}
	return l
}

// Record adds d. Callers that give different keys seldom wait for each other.
func (l *Latency) Record(key int, d time.Duration) {
	s := &l.shards[uint(key)%latencyShards]
	us := min(max(d.Microseconds(), minMicros), maxMicros)
	s.mu.Lock()
	// In range, so it cannot err.
	_ = s.hist.RecordValue(us)
	s.mu.Unlock()
}

// Quantiles are what is told of a latency, in milliseconds.
type Quantiles struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// Quantiles returns the figures over everything recorded; zeros when nothing was.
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

// Drain adds what was recorded to others, and begins anew without it.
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

// Histogram is how long things took that were drained of a Latency. It is for one goroutine.
type Histogram struct{ hist *hdrhistogram.Histogram }

// NewHistogram returns an empty one, for what comes from a NewRecent.
func NewHistogram() *Histogram { return &Histogram{newHistogram(coarseDigits)} }

// Take returns the figures over everything in it, zeros when there is nothing, and
// begins anew.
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
