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

// latencyShards reduces lock contention. A shard takes about 200 KiB.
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

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(minMicros, maxMicros, 3) }

// NewLatency returns an empty Latency with three significant digits.
func NewLatency() *Latency {
	l := &Latency{}
	for i := range l.shards {
		l.shards[i].hist = newHistogram()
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
	all := newHistogram()
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		all.Merge(s.hist)
		s.mu.Unlock()
	}
	if all.TotalCount() == 0 {
		return Quantiles{}
	}
	at := func(q float64) float64 { return float64(all.ValueAtQuantile(q)) / 1000 }
	return Quantiles{P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(all.Max()) / 1000}
}
