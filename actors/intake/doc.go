// Package intake decides on a partition's leader what happens to a packet before it is proposed.
// Open filter.go first.
//
// The package is a core: it has no goroutine, clock, lock, randomness or IO. No type is safe for
// concurrent use.
//
// # Filter
//
// A [Filter] (filter.go, position.go) answers resends without a proposal. Each active repository
// has one. Its inputs are a packet's id and position, and the applied [State]. Its output is a
// [Verdict]:
//
//   - If the state shows that the packet was accepted, the receipt is repeated.
//   - If the same id or position is in flight, the packet gets the outcome of that flight.
//   - If earlier positions are missing, the packet is refused as a gap.
//   - Otherwise the packet is proposed, and Apply alone decides (package repository).
//
// To save a state read, the filter may assume that the first position it sees of a producer is the
// next one, and propose the packet: see Packet.AssumeNext.
//
// The caller must propose packets in the order of their verdicts. It must pass every [Flight] to
// [Filter.Resolve] exactly once, in the same order, when the outcome is known or can no longer be
// learned. A Filter may be discarded at any time. That costs at most a resend, or an entry that
// Apply finds to be a duplicate.
//
// # Batcher
//
// A [Batcher] (batcher.go) chooses the packets of the next entry. Each partition has one. Its input
// is items, queued in one [Flow] per repository. Its output is the next entry's items, chosen by
// deficit round-robin, so that other repositories delay a repository by at most one entry.
//
// # Budget
//
// A [Budget] (budget.go) limits the memory of admitted packets. Each node has one. Its inputs are
// reservations and releases of bytes. Its outputs are whether a packet fits and, if not, a retry
// delay. The caller must reserve a packet's bytes before queueing it, and release them exactly
// once. [RetrySchedule] (retry.go) computes the delays.
package intake
