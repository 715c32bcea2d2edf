package cluster

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	proposals      prometheus.Counter
	applied        prometheus.Counter
	logEntries     prometheus.Counter
	logSync        prometheus.Histogram
	logBatchBytes  prometheus.Histogram
	fetchedBytes   prometheus.Counter
	truncations    prometheus.Counter
	replicasFailed prometheus.Counter

	snapshotsSent     prometheus.Counter
	snapshotsReceived prometheus.Counter
	quarantined       prometheus.GaugeFunc
	holdPressure      prometheus.GaugeFunc
	applyBusy         prometheus.GaugeFunc
	applySeconds      prometheus.Histogram
}

func newMetrics(r prometheus.Registerer, quarantined, strain, busy func() float64) (*metrics, error) {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "waystation", Subsystem: "cluster", Name: name, Help: help})
	}
	m := &metrics{
		proposals:         counter("proposals_total", "Proposals that raft accepted."),
		applied:           counter("entries_applied_total", "Entries applied, of all groups."),
		logEntries:        counter("log_entries_total", "Entries written to the raft log."),
		fetchedBytes:      counter("log_fetched_bytes_total", "Bytes of entries read from the raft log to apply them, or for replicas that are behind."),
		truncations:       counter("log_truncations_total", "Truncations of a group's log."),
		replicasFailed:    counter("replicas_stopped_total", "Replicas that stopped because of an error."),
		snapshotsSent:     counter("snapshots_sent_total", "Snapshots that another replica has installed."),
		snapshotsReceived: counter("snapshots_installed_total", "Snapshots of other replicas that were installed here."),
		quarantined: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "quarantined_replicas",
			Help: "Replicas on this node that are quarantined and wait to be replaced.",
		}, quarantined),
		holdPressure: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "log_hold_strain_ratio",
			Help: "How close the log kept for a snapshot in progress is to its limit, from 0 to 1. Publishing slows down as it rises.",
		}, strain),
		applyBusy: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "apply_busy_seconds",
			Help: "How long the entry that is being applied now has taken so far; 0 if there is none.",
		}, busy),
		applySeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "apply_seconds",
			Help:    "Time to apply one entry. All later entries wait that long.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 4, 10),
		}),
		logSync: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "log_sync_seconds",
			Help:    "Time to write and sync one batch of the raft log.",
			Buckets: prometheus.ExponentialBuckets(50e-6, 2, 18),
		}),
		logBatchBytes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "waystation", Subsystem: "cluster", Name: "log_batch_bytes",
			Help:    "Size of the batches written to the raft log.",
			Buckets: prometheus.ExponentialBuckets(256, 4, 9),
		}),
	}
	for _, c := range m.all() {
		if err := r.Register(c); err != nil {
			m.unregister(r)
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return m, nil
}

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{
		m.proposals, m.applied, m.logEntries, m.fetchedBytes, m.logSync, m.logBatchBytes, m.truncations, m.replicasFailed,
		m.snapshotsSent, m.snapshotsReceived, m.quarantined, m.holdPressure, m.applyBusy, m.applySeconds,
	}
}

func (m *metrics) unregister(r prometheus.Registerer) {
	for _, c := range m.all() {
		r.Unregister(c)
	}
}
