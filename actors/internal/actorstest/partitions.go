package actorstest

import "github.com/waystation/waystation/internal/protocol/partition"

// Partitions is a cluster that never splits, with the partitions in the order of their ids. All repositories belong to the first.
type Partitions[P any] []P

// Layout implements partitionset.Source.
func (s Partitions[P]) Layout() partition.Layout { return partition.Layout{Initial: len(s)} }

// Partition implements partitionset.Source.
func (s Partitions[P]) Partition(id partition.ID) P { return s[id] }

// PartitionOf implements partitionset.Source.
func (s Partitions[P]) PartitionOf([]byte) partition.ID { return 0 }
