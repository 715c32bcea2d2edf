package storage

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// logMetrics holds the log's metrics. A nil *logMetrics does nothing.
type logMetrics struct {
	registerer   prometheus.Registerer
	syncDuration prometheus.Histogram
	diskBytes    prometheus.GaugeFunc
	registered   []prometheus.Collector
}

func newLogMetrics(r prometheus.Registerer) *logMetrics {
	if r == nil {
		return nil
	}
	return &logMetrics{
		registerer: r,
		syncDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "waystation_fsync_duration_seconds",
			Help:    "Duration of each sync of the log.",
			Buckets: prometheus.ExponentialBuckets(50e-6, 2, 18), // 50 µs to 6.5 s
		}),
	}
}

func (m *logMetrics) register(l *Log) error {
	if m == nil {
		return nil
	}
	m.diskBytes = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waystation_storage_log_bytes", Help: "Size of the log on disk.",
	}, func() float64 { return float64(l.DiskBytes()) })
	for _, c := range []prometheus.Collector{m.syncDuration, m.diskBytes} {
		if err := m.registerer.Register(c); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
		m.registered = append(m.registered, c)
	}
	return nil
}

func (m *logMetrics) observeSync(d time.Duration) {
	if m != nil {
		m.syncDuration.Observe(d.Seconds())
	}
}

func (m *logMetrics) close() {
	if m == nil {
		return
	}
	for _, c := range m.registered {
		m.registerer.Unregister(c)
	}
	m.registered = nil
}
