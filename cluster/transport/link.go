package transport

import (
	"net"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

// LinkStats is the kernel's view of the raft and append connections that this node has dialled to one peer.
type LinkStats struct {
	// RTT is the smoothed round-trip time of the current raft connection, or 0 if there is no connection.
	RTT time.Duration
	// Sent counts the TCP segments with data, including the Retransmitted ones. Both are totals over all
	// connections so far.
	Sent, Retransmitted uint64
}

// Link asks the kernel about the connection to a node. ok is false for an unknown node, and on systems
// other than Linux.
func (t *Transport) Link(n identity.NodeID) (s LinkStats, ok bool) {
	p := (*t.peers.Load())[n]
	if p == nil || !hasTCPInfo {
		return LinkStats{}, false
	}
	s = p.link.stats()
	for i := range p.appendLinks {
		appends := p.appendLinks[i].stats()
		s.Sent, s.Retransmitted = s.Sent+appends.Sent, s.Retransmitted+appends.Retransmitted
	}
	return s, true
}

// tcpInfo is one reading of a connection. The kernel's counters have 32 bits, and wrap around.
type tcpInfo struct {
	rtt                 time.Duration
	sent, retransmitted uint32
}

// linkMeter sums the readings of a peer's successive connections. It reads only when it is asked, and
// when a connection ends.
type linkMeter struct {
	mu    sync.Mutex
	read  func() (tcpInfo, bool) // of the current connection; nil without one
	last  tcpInfo
	total LinkStats
}

// begin starts to measure a new connection.
func (l *linkMeter) begin(read func() (tcpInfo, bool)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.read, l.last = read, tcpInfo{}
}

// end takes the last reading. It must precede the connection's Close: the retransmissions that matter
// most are those just before a connection breaks. Further calls do nothing.
func (l *linkMeter) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.update()
	l.read, l.total.RTT = nil, 0
}

func (l *linkMeter) stats() LinkStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.update()
	return l.total
}

func (l *linkMeter) update() {
	if l.read == nil {
		return
	}
	if now, ok := l.read(); ok {
		l.total.Sent += uint64(now.sent - l.last.sent)
		l.total.Retransmitted += uint64(now.retransmitted - l.last.retransmitted)
		l.total.RTT, l.last = now.rtt, now
	}
}

// withoutTLS returns the connection below TLS, or c itself.
func withoutTLS(c net.Conn) net.Conn {
	if o, ok := c.(interface{ NetConn() net.Conn }); ok {
		return o.NetConn()
	}
	return c
}
