package actors

import "time"

// When the log nears its limit, a partition pauses its packets after each entry, in proportion to
// the entry's size and to the square of Config.SpillPressure. Publishing thereby settles at the rate
// that the spill can sustain. Senders see later receipts, not refusals. Settlements and grants
// continue, because they make the log's entries unnecessary.
const (
	// fullPressureRate is the most that a node proposes at a pressure of 1, in bytes per second.
	fullPressureRate = 64 << 20
	// maxPacketPause bounds the pause after one entry.
	maxPacketPause = 100 * time.Millisecond
)

// packetPause returns the pause after an entry with that many bytes of packets, on a node that leads
// led partitions.
func packetPause(pressure float64, bytes, led int) time.Duration {
	seconds := pressure * pressure * float64(bytes) * float64(max(led, 1)) / fullPressureRate
	return min(time.Duration(seconds*float64(time.Second)), maxPacketPause)
}

// pausePackets starts the pause after an entry, if there is pressure.
func (p *Partition) pausePackets(bytes int) {
	if p.relay.cfg.SpillPressure == nil {
		return
	}
	if pause := packetPause(p.relay.cfg.SpillPressure(), bytes, int(p.relay.ledPartitions.Load())); pause > 0 {
		p.loop.packetsFrom = p.relay.now() + pause
		time.AfterFunc(pause, p.wakeLoop)
	}
}

// packetsPaused reports whether the queued packets must wait. The caller holds p.mu.
func (p *Partition) packetsPaused() bool {
	l := &p.loop
	if l.packetsFrom != 0 && (p.draining || p.relay.now() >= l.packetsFrom) {
		l.packetsFrom = 0
	}
	return l.packetsFrom != 0
}
