// Package workload generates the packets of a load test: real code from a folder (source.go), or
// incompressible bytes (synthetic.go). The same seed gives the same order and contents.
package workload

import "time"

// MaxContent is the relay's limit for one packet's content, in bytes.
const MaxContent = 8 << 20

// SendInterval is the interval at which a fixed-rate load sends a batch of packets. To wake up for each packet would cost more than to
// send it. The nodes propose their entries on a regular beat, so the interval must not be exactly 1 ms. Otherwise all packets of one test
// would arrive at the same offset from that beat, and the latency would differ by 0.5 ms between tests.
const SendInterval = 1037 * time.Microsecond

// Packet is one packet to send.
type Packet struct {
	// Repo is an index into Stream.Repos.
	Repo int
	// Path of the file that is replayed; empty for synthetic packets.
	Path string
	// Content is read-only unless Writable is set.
	Content []byte
	// Writable is set if the caller owns Content. It is then stamped, and ready for Mark.Restamp.
	Writable bool
	// Sum is the Sum of Content, unless Writable is set.
	Sum uint32
}

// Stream is an endless source of packets. It is not safe for concurrent use.
type Stream interface {
	// Repos returns the names of the repositories, without the test's prefix.
	Repos() []string
	// Next returns the next packet, and may use buf for its content. buf is empty or the content of
	// an earlier Writable packet.
	Next(buf []byte) (Packet, error)
}
