package usage

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Compression uses CPU time to save disk and network bytes. The compressed share decreases while the CPU is nearly
// saturated and busier than the log writer, and increases otherwise. Under heavy load, the two utilizations
// therefore become equal. The network and the followers' disks are not measured, because the leader's CPU is idle
// when they are the bottleneck.
const (
	packInterval = 100 * time.Millisecond
	packStep     = 1.0 / 8
	busyCPU      = 0.7
	// If the log is fuller than the ratio fullLog, disk space matters more than CPU. A backlog is then growing, and copying
	// it to the state would soon cost more than compressing it.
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

// NewPackShare returns a PackShare whose initial share is 1. Pass cluster.Engine.LogFill as logFill.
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
	log, _, cpu := utilizations(s.last, now, limit)
	skipped := math.Float64frombits(s.skipped.Load())
	if cpu > max(log, busyCPU) && s.logFill() < fullLog {
		skipped += packStep
	} else {
		skipped -= packStep * float64(now.at.Sub(s.last.at)/packInterval) // one step per elapsed interval, so that the share recovers during idle time
	}
	s.last = now
	s.skipped.Store(math.Float64bits(min(max(skipped, 0), 1)))
}
