// Package distance adapts time limits to the round-trip time between two nodes. The limits in the code are chosen for a
// local network, and Allow extends them.
package distance

import "time"

const (
	// farFrom is the shortest round trip for which time limits are extended. Round trips within one region are shorter.
	farFrom = 5 * time.Millisecond
	// maxRoundTrip exceeds the round trip between any two places on earth. A longer measurement comes from a stall,
	// which must not delay the detection of failures.
	maxRoundTrip = 500 * time.Millisecond
	// spareRoundTrips is how many round trips Allow adds. They suffice to open a TLS connection, or for TCP to send a segment three times.
	spareRoundTrips = 4
)

// Far reports whether a round trip is so long that the node must be outside the local network.
func Far(roundTrip time.Duration) bool { return roundTrip >= farFrom }

// Allow extends a time limit that was chosen for a local network. If the round trip shows that the node is
// outside the local network, Allow adds four round trips, but at most 2 s. Pass 0 if the round trip is unknown.
func Allow(local, roundTrip time.Duration) time.Duration {
	if !Far(roundTrip) {
		return local
	}
	return local + spareRoundTrips*min(roundTrip, maxRoundTrip)
}
