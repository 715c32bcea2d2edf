// Package copies reads whole replicas across the cluster: it compares the replicas of each raft
// group (verify.go, start there), and streams one replica for a backup (export.go), or all
// partitions at one cut (cut.go). In this package, "group" means a raft group.
//
// Replicas are compared at the same applied index. The coordinating node picks an index slightly
// ahead of the leader's, and "arms" every replica: the replica will capture a view of its state at
// that index. The leader then proposes no-op entries until the index is reached. If a replica was
// already past the index, the next attempt picks an index further ahead.
package copies
