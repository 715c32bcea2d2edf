// Package lease is the core of leases on a partition's leader. It has no goroutine, clock, lock or IO: times and
// random numbers are arguments. Read batch.go first.
//
// This package does not change the replicated state. Grants and settlements take effect only in Apply (package
// repository; docs/internals/replication.md, "Leases and settlement"). If a Batch or a Credit is lost,
// the result is at worst a redelivery or a useless proposal. No packet is lost.
//
// # Inputs and outputs
//
//   - [ChooseWorker] and [StickyOwner] (choose_worker.go) take the waiting workers, and return the one that gets a
//     repository.
//   - [Credit] (credit.go) takes a worker's reservations and releases, and returns how many more packets it may
//     get.
//   - [SpeedEstimator] (speed.go) takes settlement times, and returns a worker's batch size.
//   - [Sizer] (size.go) also takes settlement times. It returns the size of a lease, and the credit that it uses.
//   - [AdaptiveRate] (adaptive_rate.go) takes settlement times and failures, and returns a worker's rate limit.
//   - [Batch] (batch*.go) takes one lease's settlements in any order, and returns each [Step] to propose and the
//     answers to the worker. A packet can be done before earlier ones. The first failure ends the lease.
//   - [Deadlines] (deadlines.go) takes renewals and the time, and returns the expired leases.
//   - [EndTimes] (end_times.go) takes the times that renewals give to single packets, and returns the lease's end.
//
// # What the caller must do
//
//   - Guard each value with a lock: no type is safe for concurrent use.
//   - Propose each Step from [Batch.NextStep]. Report its outcome with [Batch.StepApplied] or [Batch.StepFailed]
//     before asking for the next Step. Do not report a Step that [Batch.Overtake] has abandoned.
package lease
