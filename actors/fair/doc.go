// Package fair is the scheduler of a leader: it decides which lane is granted next, and says why the others wait. It has no
// goroutine, clock, randomness, lock or IO. Events and the time go in, and effects come out. Package delivery and the simulator drive it.
//
// # Terms
//
//   - A lane is one repository as one consumer group sees it. A grant is the replicated command that leases a lane to a worker.
//   - The ready index is the replicated list of lanes that can be leased. A page is one read of that list.
//   - A window is the part of the ready index that a leader has in memory, for one group and one partition.
//   - A pick is a lane that was taken from its window for a worker, and is not granted yet.
//   - A tenant is a customer who owns some repositories. A parked tenant's lanes stay in the window, but cannot be picked.
//   - A variant is a subset of a group's workers, such as a canary. The other workers are the stable workers.
//   - A turn is a place in a fair order of priorities, tenants or groups. As a number it is a virtual time: the lowest goes first.
//   - A limit bounds the open leases, the packets per period (a rate limit), or their cost per period (a budget).
//   - A hold stops a group or a tenant for a time. Trial packets follow it. A restraint is a tenant's hold or pause.
//   - A pool is the limits of one group, or of all groups with the same shared limit. Its home is the partition that lends them.
//   - A loan records how much the home has lent to one partition, and how much that has returned. The difference is the partition's share.
//   - A ticket is the number of one lane's wait for a loan. In each partition, only one lane of a group waits at a time.
//   - A tally is what one partition has granted within a tenant's limits. Those limits are not lent.
//   - A claim asks for room in a tenant's limits. (The type [Claim] asks for share instead, and [ReadyWindow.Claim] takes a lane.)
//   - A round is one exchange with the leaders of all partitions. It collects tallies and claims, and decides which claims fit.
//
// # The rules, in the order in which they apply
//
//  1. Pause. A paused group gets nothing. A tenant that is paused, held or at its limit is parked (parked_tenants.go).
//  2. Pace. A rate per second is spread evenly over the second (pace.go).
//  3. Promotion. A lane that an operator has promoted goes first (pick.go).
//  4. Priority. High, normal and low get lanes in the ratio 16 : 4 : 1 (priority_scheduler.go).
//  5. Tenant. Within a priority the tenants take turns by weight and cost (tenant_clock.go), and a tenant's lanes go in the order of their
//     arrival (lane_queue.go). The nodes count each other's turns (shared_clock.go). Without tenants, the partitions get equal parts.
//  6. The group's limits and hold. A grant must fit into its partition's share. Otherwise its lane waits, and blocks the partition's
//     other lanes. It goes first once the loan has arrived (borrower*.go).
//  7. Loans. The home keeps half of each rate limit and budget free for bursts, and releases the rest evenly (lender_release.go).
//     It orders the requests by the turns of priorities (priority_turns.go), then of groups and tenants, then by arrival.
//     If too little is free, it saves up for the first request of each priority (lender*.go).
//  8. The tenant's limits, hold and pause. A grant must fit beside the tenant's use and its more urgent claims in all partitions.
//     Otherwise the tenant is parked until it fits (round.go, tenant_claims.go).
//  9. Trial. After a hold one packet goes alone. A group's trials rotate over its tenants (trial.go).
//
// [Why] names the limit, hold or pause that delays a packet, and when the delay ends. Apply enforces the group's limits, the holds and the
// pauses again, so a mistake about those costs only a refused command.
//
// # What the caller must do
//
//   - Keep one [Scheduler] for each group, with a [Window] for each partition that the node leads. Add a [Borrower] for each partition once
//     the group has had a limit or a hold. One lock must guard them all. Call [Scheduler.Flush] before releasing it.
//   - Keep one [Lender] for each pool whose home the node leads.
//   - Do not hold the lock in a call whose name begins with Read. Such a call reads the applied state, and changes no shared data.
//   - Let no entry be applied between [ReadState] and the call that gets its result.
//   - Call [Scheduler.TryPass] before [Scheduler.Pick] if other nodes can serve the worker too.
//   - End each [Pick] with Skip, PutBack, Drop or a successful Divert, or as a [Grant].
package fair
