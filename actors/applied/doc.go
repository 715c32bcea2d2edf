// Package applied is the applied state of one partition on one node, on leaders and followers
// alike. It is the shell of the core in package repository: it runs committed entries through the
// core, writes their effects to the state database, and guards the core with a lock for readers.
//
// Start with state.go: State.Apply is the write path and State.View the read path. payload.go reads
// a packet's bytes from the log or the spill, and watches.go wakes callers that wait for a packet
// to be settled. The tests that need committed entries are in package actors, which builds them.
package applied
