package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
)

type metrics struct {
	*metric.Set
	proposals      prometheus.Counter
	applied        prometheus.Counter
	logEntries     prometheus.Counter
	logSync        prometheus.Histogram
	logBatchBytes  prometheus.Histogram
	fetchedBytes   prometheus.Counter
	uncachedBytes  prometheus.Counter
	truncations    prometheus.Counter
	replicasFailed prometheus.Counter

	snapshotsSent     prometheus.Counter
	snapshotsReceived prometheus.Counter
	applySeconds      prometheus.Histogram
}

func newMetrics(r prometheus.Registerer, quarantined, strain, busy func() float64) (*metrics, error) {
	s := new(metric.Set)
	m := &metrics{
		Set:               s,
		proposals:         s.Counter("waystation_cluster_proposals_total", "Proposals that raft accepted."),
		applied:           s.Counter("waystation_cluster_entries_applied_total", "Entries applied, of all groups."),
		logEntries:        s.Counter("waystation_cluster_log_entries_total", "Entries written to the raft log."),
		fetchedBytes:      s.Counter("waystation_cluster_log_fetched_bytes_total", "Bytes of entries read from the raft log to apply them, or for replicas that are behind."),
		uncachedBytes:     s.Counter("waystation_cluster_log_payload_read_bytes_total", "Bytes of payloads read from the raft log's files, because they were no longer in memory."),
		truncations:       s.Counter("waystation_cluster_log_truncations_total", "Truncations of a group's log."),
		replicasFailed:    s.Counter("waystation_cluster_replicas_stopped_total", "Replicas that stopped because of an error."),
		snapshotsSent:     s.Counter("waystation_cluster_snapshots_sent_total", "Snapshots that another replica has installed."),
		snapshotsReceived: s.Counter("waystation_cluster_snapshots_installed_total", "Snapshots of other replicas that were installed here."),
		applySeconds:      s.Histogram("waystation_cluster_apply_seconds", "Time to apply one entry. The partition's later entries wait that long.", prometheus.ExponentialBuckets(250e-6, 4, 10)),
		logSync:           s.Histogram("waystation_cluster_log_sync_seconds", "Time to write and sync one batch of the raft log.", prometheus.ExponentialBuckets(50e-6, 2, 18)),
		logBatchBytes:     s.Histogram("waystation_cluster_log_batch_bytes", "Size of the batches written to the raft log.", prometheus.ExponentialBuckets(256, 4, 9)),
	}
	s.GaugeFunc("waystation_cluster_quarantined_replicas", "Replicas on this node that are quarantined and wait to be replaced.", quarantined)
	s.GaugeFunc("waystation_cluster_log_hold_strain_ratio", "How close the log kept for a snapshot in progress is to its limit, from 0 to 1. Publishing slows down as it rises.", strain)
	s.GaugeFunc("waystation_cluster_apply_busy_seconds", "How long the entry that is being applied now has taken so far; 0 if there is none.", busy)
	return m, s.Register(r)
}
