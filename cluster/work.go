package cluster

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/waystation/waystation/storage"
)

// Work is what the log writer and the apply loops have done since the engine was opened. Each is one
// goroutine, so none can be busy for more than a second per second.
type Work struct {
	LogTime   time.Duration // in synced writes
	LogWrites uint64        // synced writes
	LogBytes  uint64
	// ApplyTimes has the time of each group's apply loop, including the entry that is being applied.
	ApplyTimes map[storage.RaftGroupID]time.Duration
	// ParallelApplies is how many of these loops can be busy at the same time.
	ParallelApplies int
}

// Work returns the engine's totals.
func (e *Engine) Work() Work {
	applyTimes := map[storage.RaftGroupID]time.Duration{}
	for _, g := range e.allGroups() {
		applyTimes[g.id] = time.Duration(g.applyTimer.total.Load()) + g.applyTimer.current()
	}
	syncs := readHistogram(e.metrics.logSync)
	return Work{
		LogTime: time.Duration(syncs.GetSampleSum() * float64(time.Second)), LogWrites: syncs.GetSampleCount(),
		LogBytes:   uint64(readHistogram(e.metrics.logBatchBytes).GetSampleSum()),
		ApplyTimes: applyTimes, ParallelApplies: cap(e.applySemaphore),
	}
}

func readHistogram(h prometheus.Histogram) *dto.Histogram {
	var m dto.Metric
	_ = h.Write(&m) // a histogram's Write cannot fail
	return m.GetHistogram()
}
