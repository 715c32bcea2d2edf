package transport

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
)

// Reasons for dropping a message, used as label values.
const (
	dropFull    = "full"        // the peer's queue was full
	dropDown    = "unreachable" // the peer was unreachable
	dropBroken  = "broken"      // the connection broke during the write
	dropUnknown = "unknown"     // the recipient's node is unknown
	dropLarge   = "large"       // larger than MessageBytes
	dropForeign = "foreign"     // received from a node that does not host the sending replica
)

type metrics struct {
	*metric.Set
	framesSent, framesReceived     prometheus.Counter
	messagesSent, messagesReceived prometheus.Counter
	bytesSent, bytesReceived       prometheus.Counter
	dropped                        *prometheus.CounterVec
	connects                       prometheus.Counter
	disconnects                    prometheus.Counter
	detours                        prometheus.Counter
	refused                        prometheus.Counter
	foreign                        prometheus.Counter
	damaged                        prometheus.Counter
	snapshotsSent                  prometheus.Counter
	snapshotsReceived              prometheus.Counter
	snapshotsFailed                prometheus.Counter
	snapshotBytes                  prometheus.Counter
	roundTrip                      prometheus.Histogram
}

func newMetrics(r prometheus.Registerer, peers, queued func() float64) (*metrics, error) {
	s := new(metric.Set)
	m := &metrics{
		Set:              s,
		framesSent:       s.Counter("waystation_transport_frames_sent_total", "Frames of raft messages written to peers."),
		framesReceived:   s.Counter("waystation_transport_frames_received_total", "Frames of raft messages read from peers."),
		messagesSent:     s.Counter("waystation_transport_messages_sent_total", "Raft messages written to peers."),
		messagesReceived: s.Counter("waystation_transport_messages_received_total", "Raft messages read from peers."),
		bytesSent:        s.Counter("waystation_transport_sent_bytes_total", "Bytes of raft messages written to peers."),
		bytesReceived:    s.Counter("waystation_transport_received_bytes_total", "Bytes of raft messages read from peers."),
		dropped: s.Counters("waystation_transport_messages_dropped_total", "Raft messages that were dropped, by reason. Raft sends them again.",
			"reason", dropFull, dropDown, dropBroken, dropUnknown, dropLarge, dropForeign),
		connects:          s.Counter("waystation_transport_connects_total", "Connections to peers that were made."),
		disconnects:       s.Counter("waystation_transport_disconnects_total", "Connections to peers that broke."),
		detours:           s.Counter("waystation_transport_detours_total", "Connections to peers that were made through another node, because the direct link was broken."),
		refused:           s.Counter("waystation_transport_refused_total", "Hellos that were refused, here or by peers."),
		foreign:           s.Counter("waystation_transport_foreign_connections_total", "Connections closed because they sent nothing or used another protocol."),
		damaged:           s.Counter("waystation_transport_damaged_frames_total", "Connections closed because of a malformed frame."),
		snapshotsSent:     s.Counter("waystation_transport_snapshots_sent_total", "Snapshots that a peer accepted."),
		snapshotsReceived: s.Counter("waystation_transport_snapshots_received_total", "Snapshots accepted from peers."),
		snapshotsFailed:   s.Counter("waystation_transport_snapshots_failed_total", "Snapshots that failed, sent or received. Waiting for a busy receiver is not a failure."),
		snapshotBytes:     s.Counter("waystation_transport_snapshot_sent_bytes_total", "Bytes of snapshots written to peers."),
		roundTrip:         s.Histogram("waystation_transport_round_trip_seconds", "Round-trip time of a ping and its pong.", prometheus.ExponentialBuckets(50e-6, 2, 16)),
	}
	s.GaugeFunc("waystation_transport_connected_peers", "Peers that this node has a connection to.", peers)
	s.GaugeFunc("waystation_transport_queued_bytes", "Bytes of raft messages queued for all peers.", queued)
	return m, s.Register(r)
}

// countSent counts one frame of messages.
func (m *metrics) countSent(messages, bytes int) {
	m.framesSent.Inc()
	m.messagesSent.Add(float64(messages))
	m.bytesSent.Add(float64(bytes))
}
