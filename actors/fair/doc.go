// Package fair is the scheduler of a leader: it decides which lane is granted next, and says why the others wait. It has no
// goroutine, clock, randomness, lock or IO. Events and the time go in, and effects come out. Package delivery and the simulator drive it.
//
// # The rules, in the order in which they apply
//
//  1. Pause. A paused group gets nothing. A paused or held tenant, or one at its limit, is "parked": its lanes keep their order,
//     and take no turns (parked_tenants.go).
//  2. Pace. A rate per second is spread evenly over the second (pace.go).
//  3. Promotion. A lane that an operator has promoted goes first (pick.go).
//  4. Priority. High, normal and low share the lanes as 16 : 4 : 1 (priority_scheduler.go).
//  5. Tenant. Within a priority the tenants take turns by weight and cost (tenant_clock.go), and a tenant's lanes go in the order
//     of their arrival (lane_queue.go). Without tenants, the partitions get equal parts. The nodes count each other's turns (shared_clock.go).
//  6. The group's limits and hold. A grant must fit into the share that its partition has borrowed. Otherwise its lane waits, no
//     other lane of the partition passes it, and it goes first once the loan has come (borrower*.go).
//  7. Loans. One partition lends each limit, and releases half of it evenly (lender_release.go).
//     It serves the requests by the turns of the priorities (priority_turns.go), then by
//     those of groups and tenants, then in the order of their arrival. It saves up for the first of each priority (lender*.go).
//  8. The tenant's limits, hold and pause. A grant must fit beside the tenant's use and its more urgent claims in all partitions.
//     Otherwise the tenant is parked until it fits (round.go, tenant_claims.go).
//  9. Trial. After a hold one packet goes alone. A group's trials rotate over its tenants (trial.go).
//
// [Why] names the rule that delays a packet, and the time at which that ends. Apply enforces the group's limits, the holds and the
// pauses again, so a mistake about those costs only a refused command.
//
// # What the caller must do
//
//   - Keep one [Scheduler] for each group, with a [Window] for each led partition. Add a [Borrower] once the group has had a limit
//     or a hold. One lock must guard them all. Call [Scheduler.Flush] before releasing it.
//   - Keep one [Lender] for each pool of limits whose home it leads.
//   - Call everything whose name begins with Read without that lock: it reads the applied state, and changes nothing that is shared.
//   - Let no entry be applied between [ReadState] and the call that gets its result.
//   - Ask [Scheduler.Passes] before a Pick for a worker that other nodes can serve too.
//   - End each [Pick] with Skip, PutBack or Drop, or as a [Grant].
package fair
