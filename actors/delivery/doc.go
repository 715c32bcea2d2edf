// Package delivery delivers packets to workers: it leases ready lanes to them, and proposes their settlements. It
// works on the partitions that this node leads.
//
// Read the comment on session in session.go first; it follows a worker from its connection to its
// last settlement. Then:
//
//	dispatch.go       which worker gets a repository
//	leader.go         the goroutine of a led partition
//	leader_leases.go  deadlines, expiry, and loading leases after an election
//	settle.go         settlements
//	session_growth.go adding a busy lane's next packets to its lease
//	payloads.go       reading the packets that are handed out
//	backlog_*.go      making a backlog give way to new packets
//	lease_timing.go   spans, and slow packets
//	renew.go          renewals
//	revoke.go         leases that a cancel, seek or purge ends
//	*_limiter.go      pacing of groups and workers
//	borrower*.go      a partition's share of a group's limits, and holds
//	lender.go         dividing those limits among the partitions
//	variant*.go       routing repositories to a group's variant
//
// # When the leader changes
//
// A lease survives a change of leader. Its grant and settlements are in the log, so every replica
// has its token, its session name and its unsettled packets. Only the deadline is in the leader's
// memory, because renewals are not logged.
//
// The old leader refuses the settlements and renewals that it has not answered (suspendAll), and
// the entry node or the client sends them again under the same token. The new leader loads all open
// leases before it serves (loadLeases), and gives each its full length again, so no lease ends
// earlier than its worker was promised. It does not know which packets the worker has received. It
// therefore delivers all unsettled ones again under the same token, once the worker has reconnected
// and a majority has confirmed the leader (leaseHold). If the worker does not return, the lease
// expires as usual.
//
// # Why three layers track the same leases
//
// The applied state alone decides who holds a lease. Three layers keep their own record in memory,
// because each outlives a different failure and answers a different question:
//
//   - This package, on the partition's leader, knows the leases of one partition. It orders
//     settlements into prefixes, and decides when to propose an expiry. Its record ends with the
//     leader's term.
//   - Package node/internal/route, on the worker's entry node, knows the worker's deliveries from all
//     leaders. It divides one credit among them, and drops the packets that a new leader delivers
//     again, so that no worker gets a packet twice under one token on one stream. That also protects
//     workers that do not use the Go client. Its record survives a change of leader, and ends with
//     the worker's stream.
//   - Package client, in the worker's process, knows which packets are in a handler. It runs the
//     packets of a repository in order, renews leases, and cancels a handler before its lease can
//     have expired on the leader. Its record survives the stream, so after a reconnect it recognises
//     packets that it has already run, and resends unanswered settlements.
//
// The three usually run in different processes, so they cannot share one record.
package delivery
