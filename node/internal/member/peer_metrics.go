package member

import (
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/metric"
)

// peerCollector exports the connection to each other member. It keeps no series, so those of a removed
// node disappear. Meta guarantees that the members' names differ.
type peerCollector struct {
	metric.Families
	m                                                      *Member
	connected, clockOffset, roundTrip, sent, retransmitted metric.Family
}

// PeerCollector returns a collector for the connections to the other members, labelled with their names.
func (m *Member) PeerCollector() prometheus.Collector {
	c := &peerCollector{m: m}
	c.connected = c.Gauge("waystation_transport_peer_connected", "1 if this node has a raft connection to the peer.", "peer")
	c.clockOffset = c.Gauge("waystation_transport_peer_clock_offset_seconds", "How far the peer's clock is ahead of this node's; negative if it is behind.", "peer")
	c.roundTrip = c.Gauge("waystation_transport_peer_round_trip_seconds", "The kernel's smoothed round-trip time of the raft connection to the peer.", "peer")
	c.sent = c.Counter("waystation_transport_peer_sent_segments_total", "TCP segments with data sent on raft connections to the peer, including retransmissions.", "peer")
	c.retransmitted = c.Counter("waystation_transport_peer_retransmitted_segments_total", "TCP segments retransmitted on raft connections to the peer.", "peer")
	return c
}

// Collect sends what is known about each peer.
func (c *peerCollector) Collect(ch chan<- prometheus.Metric) {
	v := c.m.cfg.View()
	for _, s := range c.m.transport.Peers() {
		if n, ok := v.Node(s.Node); ok && n.State != meta.NodeRemoved && utf8.ValidString(n.Name) {
			c.collectPeer(ch, &s, n.Name)
		}
	}
}

func (c *peerCollector) collectPeer(ch chan<- prometheus.Metric, s *transport.PeerStatus, name string) {
	c.connected.Send(ch, enum.Bit[float64](s.Connected), name)
	if s.Measured {
		c.clockOffset.Send(ch, s.Offset.Seconds(), name)
	}
	link, ok := c.m.transport.Link(s.Node)
	if !ok {
		return
	}
	c.sent.Send(ch, float64(link.Sent), name)
	c.retransmitted.Send(ch, float64(link.Retransmitted), name)
	if link.RTT > 0 {
		c.roundTrip.Send(ch, link.RTT.Seconds(), name)
	}
}
