// Package lease is the core of delivery on a partition's leader. It has no goroutine, clock, lock
// or IO: times and random numbers are arguments. Open batch.go first.
//
// Nothing here decides for the cluster. Grants and settlements take effect only in Apply (package
// repository; docs/internals/replication.md, "Leases and settlement"). Losing a Batch, ReadyWindow or Credit
// costs a redelivery or a useless proposal, never a packet.
//
// # Inputs and outputs
//
//   - [ReadyWindow] (ready_window.go) takes lane events and pages of the replicated ready index, and
//     returns the next lane to grant.
//   - [PriorityScheduler] (priority_scheduler.go) and [PlanShares] (plan.go) take counts of ready lanes, and return
//     how many to take from each priority and each partition.
//   - [ChooseWorker] and [StickyOwner] (choose_worker.go) take the waiting workers, and return the one that
//     gets a repository.
//   - [Credit] (credit.go) takes a worker's reservations and releases, and returns how many more
//     packets it may get.
//   - [SpeedEstimator] (speed.go) takes settlement times, and returns a worker's batch size.
//   - [LargeLeaseLimit] (large_lease.go) takes the same times, and returns how far a grant for a lane
//     with a backlog may exceed that size, and how far a lease may grow.
//   - [AdaptiveRate] (adaptive_rate.go) takes settlement times and failures, and returns a worker's
//     rate limit.
//   - [Batch] (batch*.go) takes one lease's settlements in any order, and returns each [Step] to
//     propose and the answers to the worker. A lease settles a prefix of its packets and at
//     most one failure, which ends it.
//   - [Deadlines] (deadlines.go) takes renewals and the time, and returns the expired leases.
//   - [Borrower] (borrower.go) takes a partition's share of a group's limits, and returns the grants that
//     fit, the share to give back, and the request to the group's home.
//   - [Lender] (lender.go) takes those requests, and returns the loans to propose and the answers.
//
// # What the caller must do
//
//   - Guard each value with a lock: no type is safe for concurrent use.
//   - Propose each Step from [Batch.NextStep]. Report its outcome with [Batch.StepApplied] or
//     [Batch.StepFailed] before asking for the next one, unless [Batch.Overtake] has abandoned it.
//   - Return each lane taken from a ReadyWindow with [ReadyWindow.Put], [ReadyWindow.Drop] or
//     [ReadyWindow.DropUntil].
//   - Call [ReadyWindow.BeginPage] before reading a page of the ready index, and [ReadyWindow.EndPage]
//     after adding its lanes.
package lease
