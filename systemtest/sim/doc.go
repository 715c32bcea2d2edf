// Package sim is a deterministic simulator of whole clusters. It contains only tests. A run
// executes its nodes, disks, network, clocks and clients in one goroutine and depends only on its
// seed, so every failure can be reproduced.
//
// A simulated node uses the real state machines: replica.Replica around raft, repository.Machine, and intake's Filter and Batcher.
// They run on raftlog.Log and storage.State over memstore, which tracks which writes are durable. The simulator replaces only the
// code around them. Goroutines, timers, sockets and disks become events, called ops. The ops run one at a time. A driver chooses
// their order from the seed. A script is a list of ops, and can be replayed without the driver.
//
// A run has three phases. First, the function `boot` forms the cluster. The driver then chooses random ops, including faults. Finally, the
// function `heal` ends the faults and requires all work to finish. A checker, the oracle, keeps its own model of the committed state. In all
// phases, it compares the views of nodes and clients with that model (promises P1 to P4 and P7 in docs/ARCHITECTURE.md).
// It also checks that packets reach idle workers in time (oracleprogress_test.go), and that the books balance (oraclebooks_test.go).
//
// Half of the seeds give a "managed" run. Such a run uses namespaces, filters, pauses, seeks, purges, cancellations and schedules.
// See catalog_test.go for these runs, and oraclemanaged_test.go for their checks. A third of the managed runs are also "costly"
// runs, which use limits, superseding and live output: see costly_test.go and sharedlimit_test.go.
//
// Another third are "stateful" runs, with states, timers and sends: see stateful_test.go.
//
// Some managed runs are also "splitting" runs, in which partitions are split among all the faults: see split_test.go.
//
// In three runs of four the leaders run the real scheduler: see scheduler_test.go. Package fairness compares it with an ideal one.
//
// Every run has the newest feature level, or starts at the level of the previous release and rises: see level_test.go.
//
// In a zoned run (zone_test.go), messages between zones are delayed, and zones and links fail. Such a run also changes which zones are preferred or drained.
//
// Start with the function `run` in run_test.go. op_test.go lists the ops, and world_test.go dispatches them. The checks begin in
// oracle_test.go.
//
// Scripts in testdata depend on the op names and the field names of settings. A seed gives the same run only as long as the code
// draws its random numbers in the same order.
package sim
