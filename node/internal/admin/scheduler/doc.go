// Package scheduler manages schedules and publishes their packets. Start with runner.go.
//
// Meta stores the definitions, and each partition stores the last published time of the schedules
// whose repositories it has. [Service] implements the public calls on any node. [Runner] publishes
// for the partitions that this node leads. Package actors/schedule decides which time is due.
//
// Three rules make each time publish once:
//
//   - Apply stores the time in the same batch as the packet, and refuses a time that is not later.
//   - A packet carries the revision of meta's schedules from which it was built. A partition refuses
//     older revisions than it has seen, and a change returns only once all partitions have seen it.
//   - If a change moves a schedule to another partition, the old partition's leader first raises its
//     revision, and then hands the last time over through meta. The new partition waits for that.
//
// heirs.go keeps these rules when a partition is split.
package scheduler
