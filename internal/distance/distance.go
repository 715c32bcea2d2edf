// Package distance fits time limits to the round trip between two nodes. The limits in the code are
// chosen for a local network, and Allow extends them.
package distance

import "time"

const (
	// farFrom is the shortest round trip for which time limits are extended. Round trips within one region are shorter.
	farFrom = 5 * time.Millisecond
	// maxRoundTrip exceeds the round trip between any two places on earth. A longer measurement comes from a stall,
	// which must not delay the detection of failures.
	maxRoundTrip = 500 * time.Millisecond
	// spareRoundTrips is enough time to open a TLS connection, or for TCP to send a segment three times.
	spareRoundTrips = 4
)

// Far reports whether a node with this round trip is beyond the local network.
func Far(roundTrip time.Duration) bool { return roundTrip >= farFrom }

// Allow returns the time limit for a node with this round trip, given the limit on a local network. It adds four round
// trips, at most 2 s, or nothing if the node is not Far. Pass 0 for a round trip that is unknown.
func Allow(local, roundTrip time.Duration) time.Duration {
	if !Far(roundTrip) {
		return local
	}
	return local + spareRoundTrips*min(roundTrip, maxRoundTrip)
}
