// Package actors is a packet's way into a node, from a received frame to its receipt.
//
// Read offer.go first. Relay.Offer validates a frame, groups its packets by repository (frame.go),
// and posts each batch to the mailbox of the repository's actor. A full mailbox refuses at once.
// The actor runs the packets through its filter (batch_handler.go), which answers known duplicates
// and attaches resends to packets in flight. The other packets are queued with the Partition, whose
// loop proposes them and sends the receipts. The comment in partition_loop.go describes that loop.
//
// An actor is only a cache of the applied state. Stopping one at any moment loses no packet,
// because the entry that carries a packet also records the sink that waits for it.
//
// The package knows neither raft nor gRPC. It reaches replication through Proposer, senders through
// Sink, and the way out through PartitionListener.
//
// # Subpackages
//
//	delivery     the way out: sessions, leases, dispatch, variants
//	query        packets, results, status and dead letters
//	applied      a partition's applied state on each replica
//	maintenance  expiry, retention and the spill
//	refuse       refusals and their codes
//
// The deterministic cores are repository (Apply), intake (filter, batcher, budget), lease and
// diagnosis.
package actors
