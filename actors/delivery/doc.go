// Package delivery delivers packets to workers: it leases ready lanes to them, and proposes their settlements. It
// works on the partitions that this node leads.
//
// First read the comment on the type session in session.go. It follows a worker from its connection to its last
// settlement. Then:
//
//	dispatch.go       which worker gets a repository
//	scheduler.go      the lock around package fair, which decides which lane is next
//	tenant_*.go       its rounds for the tenants' limits, and the copies of their holds
//	leader.go         the goroutine of a led partition
//	leader_leases.go  deadlines, expiry, and loading leases after an election
//	leader_pages.go   reading the ready index into memory
//	settle.go         settlements
//	settle_ahead.go   settlements that overtake those of earlier packets
//	settle_late.go    settlements whose lease has ended
//	session_growth.go adding a busy lane's next packets to its lease
//	payloads.go       reading the packets that are handed out
//	values.go         the state and the checkpoint that they carry
//	backlog.go        letting new packets go before a backlog
//	lease_timing.go   spans, and slow packets
//	renew.go          renewals
//	renew_logged.go   renewals with a length, and leases with a stored end
//	take_back.go      leases that reached no worker
//	confirmation.go   leases that expire before their entry node has answered
//	revoke.go         leases that a cancel, seek or purge ends
//	*_limiter.go      pacing of groups and workers
//	borrower*.go      the calls and commands for a partition's share of a group's limits, and holds
//	lender.go         the same for the partition that lends
//	variant*.go       routing repositories to a group's variant
//
// # An example: a worker settles packets 3 and 5 of five
//
// A lease has the packets 1 to 5 of a repository, and the lane's cursor is 0. The worker reports 3 and 5 as done, in one request.
//
//  1. settle.go passes both settlements to the lease's lease.Batch. Packet 1 is still open, so the cursor cannot move.
//  2. The Batch returns one step that lists 3 and 5 as "ahead" (settle_ahead.go). The leader proposes it as one command.
//  3. Apply (settle_ahead.go in package repository) takes both packets from the lane. It stores their results, and notes them in the
//     lane's DoneAhead, so that a repeated command has no second effect. The worker now gets its answers.
//  4. If the lease expires now, only the packets 1, 2 and 4 are delivered again. If they are done instead, the cursor moves to 5.
//
// A stateful group is the exception, because each state builds on the one before. There the settlements of 3 and 5 wait in the
// leader's memory until the earlier packets are done, and are lost with the lease.
//
// # When the leader changes
//
// A lease survives a change of leader. Its grant and settlements are in the log, so every replica has its token,
// its session name and its unsettled packets. Only the deadline is in the leader's memory, because renewals are
// not logged. The exceptions are long leases and those with a stored end, whose time a new leader keeps (renew_logged.go),
// and inherited leases whose worker is silent (renew_inherited.go).
//
// The old leader refuses the settlements and renewals that it has not answered (suspendAll). The entry node or
// the client then sends them again under the same token. The new leader loads all open leases before it serves
// requests (loadLeases). It restarts each lease at its full length, so no lease ends earlier than promised. The
// new leader does not know which packets the worker has received. It therefore delivers all unsettled packets
// again under the same token. Before that, the worker must reconnect and a majority must confirm the leader
// (leaseHold). If the worker does not reconnect, the lease expires as usual.
//
// # Why three layers track the same leases
//
// The applied state alone decides who holds a lease. Three layers keep their own record in memory, because each
// record survives a different failure and answers a different question:
//
//   - This package, on the partition's leader, knows the leases of one partition. It turns the settlements
//     into commands, and decides when to propose an expiry. Its record ends with the leader's term.
//   - Package node/internal/route, on the worker's entry node, knows the worker's deliveries from all leaders. It
//     divides the worker's credit among the leaders. It also drops the packets that a new leader delivers again.
//     So no worker gets a packet twice under one token on one stream. That also protects workers that do not use
//     the Go client. Its record survives a change of leader, and ends with the worker's stream.
//   - Package client, in the worker's process, knows which packets are in a handler. It runs the packets of a
//     repository in order, renews leases, and cancels a handler before its lease can have expired on the leader.
//     Its record survives the stream. So after a reconnect, the client recognises packets that it has already
//     run, and resends unanswered settlements.
//
// The three layers usually run in different processes, so they cannot share one record.
package delivery
