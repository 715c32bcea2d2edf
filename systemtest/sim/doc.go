// Package sim is a deterministic simulator of whole clusters. It contains only tests. A run
// executes its nodes, disks, network, clocks and clients in one goroutine and depends only on its
// seed, so every failure can be reproduced.
//
// A simulated node uses the real cores: replica.Replica around raft, repository.Machine, and
// intake's Filter and Batcher. They run on raftlog.Log and storage.State over memstore, which
// tracks which writes are durable. The simulator replaces only the shells. Goroutines, timers,
// sockets and disks become events, called ops, that run one at a time in an order chosen by the
// seed. A script is a list of ops; it can be replayed without the driver that chose them.
//
// A run has three phases. boot forms the cluster. The driver then chooses random ops, including
// faults. Finally heal ends the faults and requires all work to finish. Throughout, the oracle
// compares what nodes and clients see with its own model of the committed state (promises P1 to P4
// and P7 in docs/ARCHITECTURE.md).
//
// Every second seed gives a managed run, which uses namespaces, filters, pauses, seeks, purges, cancellations
// and schedules. See catalog_test.go for these runs, and oraclemanaged_test.go for their checks. A third of
// the managed runs are also costly runs, which use the features of level 11: see costly_test.go.
//
// In a zoned run (zone_test.go), messages between zones are delayed, and zones and links fail. Such a run also changes which zones are preferred or drained.
//
// Start with the function run in run_test.go. op_test.go lists the ops, and world_test.go
// dispatches them. The checks begin in oracle_test.go.
//
// Scripts in testdata depend on the op names and the field names of settings. A seed gives the same
// run only while the order of random draws stays the same.
package sim
