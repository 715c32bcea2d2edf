// Package member manages a node's cluster membership. It finds the other nodes, creates or joins a
// cluster, and runs the replicas that the placement map assigns to this node. It also moves the
// replicas of the groups that this node leads and, on meta's leader, updates the placement map.
// Start reading at member.go, then run.go. In this package, "group" alone means a raft group.
//
// # Startup order
//
//  1. [Open] starts gossip and opens the peer port, which carries raft streams and gRPC calls.
//     Nothing is replicated yet.
//  2. [Member.JoinOrCreate] determines the cluster: the one recorded in the data folder, a new one, or
//     one that accepts this node. It syncs the result to the data folder before it returns.
//  3. The caller opens the engine on [Member.Transport], adds the replica of meta, and calls
//     [Member.Attach].
//  4. [Member.Run] starts the background loops, which run until [Member.Stop].
//
// # Background loops
//
//   - recordStart (run.go) records this start in meta and activates the node.
//   - watchForeignNodes (foreign.go) finds and logs the nodes of other clusters.
//   - reconcileLoop (replicas.go) starts and deletes local replicas to match the map.
//   - leaderTableLoop (leaders.go) tracks the leader of each partition, for routing. It watches other nodes' replicas (leader_reports.go).
//   - moverLoop (moves.go) runs package mover for each group that this node leads.
//   - placementLoop (placement.go) runs package placement while this node leads meta.
//   - watchOutages (outage.go) logs unreachable nodes and leaderless partitions.
//
// # When a node stops
//
// A member stops for its own removal, or because a copy of its data folder runs in its place. A starting
// member also stops if all other members refuse its build. A node of another cluster can cause none of these.
// No message advises emptying the data folder, which may have the only copy of some packets.
package member
