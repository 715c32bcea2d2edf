// Package split doubles a cluster's partitions, one partition at a time. docs/internals/splits.md has the rules that it must keep.
//
// How a partition, the "parent", becomes two "children":
//
//  1. While meta asks for more partitions, each replica of the next parent builds both children from its own state, and keeps them
//     close to the parent (job.go, builder.go).
//  2. Once all reachable voters are ready, the parent's leader proposes a seal (lead.go). The parent then accepts and answers nothing.
//  3. The leader tells meta, which switches the layout and assigns the children's replicas to the parent's nodes.
//  4. Each replica adds the last changes, and starts the children's raft groups. The parent's leader campaigns for both.
//  5. When both children have a leader, meta lets the nodes delete the parent.
//
// No step remembers anything but meta and the seal. So after a crash, a node deletes its unfinished children and repeats its part.
package split
