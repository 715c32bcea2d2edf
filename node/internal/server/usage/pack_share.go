package usage

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Compression spends CPU time to save disk and network bytes. The node compresses a fraction of the bytes. The fraction falls while the CPU
// is nearly saturated and busier than the log writer. Otherwise it rises. So under heavy load, the CPU and the log writer are equally busy.
// The network and the followers' disks are not measured: if they are the bottleneck, the leader's CPU is idle, so the fraction rises anyway.
const (
	packInterval = 100 * time.Millisecond
	packStep     = 1.0 / 8
	busyCPU      = 0.7
	// If the raft log is fuller than this ratio, disk space matters more than CPU. A backlog is then growing, and its packets
	// keep the size with which they were written.
	fullLog = 0.5
)

// PackShare decides how much a node compresses. It measures the load only in calls of Share, so it costs nothing
// while no compressible packets arrive. It is safe for concurrent use.
type PackShare struct {
	meter   *Collector
	logFill func() float64
	skipped atomic.Uint64 // 1 minus the share, as math.Float64bits

	mu   sync.Mutex // held during a measurement; concurrent callers skip the measurement
	last sample
}

// NewPackShare returns a PackShare that starts by compressing everything. logFill returns how full the raft log is, from 0 to 1.
func NewPackShare(cfg Config, logFill func() float64) *PackShare {
	meter := NewCollector(cfg)
	return &PackShare{meter: meter, logFill: logFill, last: meter.window.newer}
}

// Share returns which fraction of the compressible bytes should be compressed, from 0 to 1.
func (s *PackShare) Share() float64 {
	if s.mu.TryLock() {
		if time.Since(s.last.at) >= packInterval {
			s.adjust()
		}
		s.mu.Unlock()
	}
	return 1 - math.Float64frombits(s.skipped.Load())
}

func (s *PackShare) adjust() {
	now := s.meter.takeSample()
	limit, _, _ := s.meter.readCPULimit()
	u := utilizations(s.last, now, limit)
	skipped := math.Float64frombits(s.skipped.Load())
	if u.CPU > max(u.Log, busyCPU) && s.logFill() < fullLog {
		skipped += packStep
	} else {
		skipped -= packStep * float64(now.at.Sub(s.last.at)/packInterval) // one step per elapsed interval, so that the share recovers during idle time
	}
	s.last = now
	s.skipped.Store(math.Float64bits(min(max(skipped, 0), 1)))
}
