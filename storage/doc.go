// Package storage and its subpackage raftlog hold a node's durable data in two ordered stores:
//
//   - raftlog.Log has the raft logs, hard states and replica records of all raft groups, and the
//     node's identity and boot counter. A commit is synced before it is acknowledged. A payload is
//     written here once; the state only refers to it.
//   - State (state.go) has the results of applying the entries. The raft log is the state's write-ahead log. Each batch
//     contains its applied index, so a crash leaves an earlier, consistent state, and the log is
//     replayed from there.
//
// In this package, "group" means a raft group, "frame" means one commit in a segment file of the log, and "manifest" means Pebble's
// manifest. To "drain" a write buffer is to write its records to the key-value store (KV). A payload is "spilled" when it is copied
// from the log into the state.
//
// # Rules for the caller
//
//  1. Call LockDir before opening anything in the data folder.
//  2. Acknowledge an entry only after its LogBatch was committed with sync.
//  3. Truncate the log only up to an index that State.Durable shows as applied and spilled: call
//     State.Flush, read through State.Durable, then call LogBatch.Truncate.
//  4. End the process on ErrSync, and when LogConfig.Fatal or StateConfig.Fatal is called. After a
//     failed fsync the content of the disk is unknown, and a successful retry proves nothing. So
//     the store refuses all further calls (faultLatch.Set in fault_latch.go).
//
// # Files
//
// Start with state.go. State is built on the interface KV, and Log on its subset LogKV (kv.go).
//
//   - pebble*.go implement KV with Pebble; state_buffer.go is the write buffer in front of it.
//   - stage.go and range_*.go transfer and install snapshots.
//   - state_scrub.go removes deleted data from the files, for an erase.
//   - damage.go, retry_fs.go and failstop_fs.go handle disk errors; verify.go searches for damage.
//
// Package memstore implements both interfaces in memory, for the simulator. Package storagetest is
// the conformance suite of all implementations. The byte layouts are in docs/internals/storage-format.md.
package storage
