// Package replica is the deterministic core of one raft replica. It wraps go.etcd.io/raft and returns, as data, what
// must be written, applied, sent and truncated. It has no goroutine, clock or randomness of its own, and its only IO is
// through [LogReader]. Package cluster executes this work, which is divided into jobs. The simulator executes the jobs
// too, in one goroutine and with one random seed. Open replica.go first.
//
// # Inputs
//
// [Replica.Propose], [Replica.ProposeConf], [Replica.ReadIndex], [Replica.Step], [Replica.StepSnapshot],
// [Replica.Tick], [Replica.Campaign], [Replica.TransferLeader] and [Replica.Truncate] feed the replica.
// [Replica.Appended], [Replica.Applied], [Replica.Fetched] and [Replica.ReportSnapshot] report completed jobs. Calls
// must not overlap, so each replica has one owning goroutine.
//
// # Outputs
//
// [Replica.Ready] returns the next [Jobs] until there are none. For each replica:
//
//   - Append jobs must be written in order. [Replica.Appended] must be called in the same order, once the job and all
//     earlier jobs are on disk. If the job requires a sync, they must be synced too.
//   - Apply jobs must be applied in order and reported with [Replica.Applied]. Their effects need not be durable by
//     then.
//   - Fetch jobs may run in any order, and must be reported with [Replica.Fetched].
//   - Messages may be lost, duplicated and reordered.
//   - A truncation must be written after all append jobs that Ready returned before the truncation.
//
// Append and apply jobs run concurrently; this is raft's asynchronous storage mode. An entry is applied only once it is
// in this replica's own synced log, because raft reads the entries to apply from Storage alone. To avoid a disk read
// per entry, the replica puts the entries of append jobs into a [Cache] of limited size.
//
// # Entries that are not cached
//
// The replica does not wait for the disk. Raft may ask for uncached entries, in order to apply or send them. Raft then
// gets no entries, and the caller gets a [FetchJob] (fetch.go). The terms of entries are looked up in [Terms].
//
// A leader fetches one message at a time for each replica that is behind (catchup.go). The job is rate-limited, and
// waits until the previous message is acknowledged. There are three exceptions:
//
//   - commits wait for the replica, or the leadership is being transferred to it;
//   - the replica needs entries that have only just left the cache;
//   - the job makes up for entries that were proposed during the catch-up. So the rate limit only restricts how fast
//     the replica's lag shrinks.
//
// For a far replica, [Config].Window lets more messages be unacknowledged.
//
// Two rare reads use [LogReader] directly. The first looks up a term that [Terms] lacks. The second happens before an
// election, and searches the unapplied entries for configuration changes. It is needed only if those entries were
// written before the replica started, or include such a change.
//
// # The stale tail
//
// A new leader may overwrite entries that were never committed. The old entries on disk, from the first overwritten
// index on, are the stale tail. They must be deleted in the batch that writes the new entries. Otherwise a restart
// could find an entry of an old term after the new ones. The tail ends at the last index of any append job that Ready
// has returned, even if that job is not yet complete. This matters because the old and the new append can be in the
// same batch.
//
// # Commit indexes on disk
//
// A change of the commit index alone is not written; the next append includes it. After a crash the stored commit index
// may therefore be far behind the applied index, and [Reconcile] raises it.
//
// # Reads
//
// With a single voter, raft answers ReadIndex at once from its commit index. After a restart, that index may be behind
// entries that were already acknowledged. The replica therefore holds reads back until an entry of its own term is
// committed.
//
// # Membership
//
// [Conf] lists a group's replicas and is part of the state. To apply a configuration change ([IsConfChange]), the
// caller stores the result of [Conf.Next] together with the applied index. Only then does it call [Replica.Applied],
// which switches raft to the new configuration. Conf.Next and Applied use the same pure function, so a restart between
// the two steps finds the same configuration. An invalid change is a no-op on every replica.
//
// A voter is always removed through a joint configuration. An entry ends that joint configuration. The leader can send
// this entry to the removed voter, and crash before it has written the entry itself. So the removed voter may learn of
// the end before the remaining voters do. The remaining voters then still need the removed voter's vote. So a removed
// voter keeps granting votes (relaxVoteCheck). A majority of the remaining voters must first store that the removal is
// committed (Status.Established). Only then is the removed voter deleted, and only then are further changes accepted.
//
// # Truncation
//
// A leader keeps the entries that any other replica still needs. A follower cannot know which entries those are. If it
// kept all entries, its disk would fill. If it kept almost none and then became the leader, each slightly lagging
// replica would need a snapshot. So the leader sends its truncation bound in its heartbeats, in the Index field, which
// raft does not use there. All replicas truncate at about the same index. The bound only affects which replicas will
// need a snapshot: a follower never truncates beyond its own durable state. The argument floor of [Replica.Truncate]
// limits how much is kept for a replica that is down for a long time.
//
// # Snapshots
//
// Raft returns a message with metadata only ([Jobs].Snapshots). The caller sends this message, followed by the current
// state, and calls [Replica.ReportSnapshot]. The receiver stages all the data and passes the message to
// [Replica.StepSnapshot]. The receiver installs the data only if an [AppendJob] has its field Install set. It then
// follows [InstallSteps]. After a crash during the install, the next start either completes or drops the install
// ([Start]).
//
// # Lost data
//
// Raft assumes that a replica never loses synced data. A rolled-back data folder breaks that assumption. acked.go
// detects the rollback before the replica votes. termjump.go prevents the reuse of forgotten terms. divergence.go
// detects committed entries that the rest of the group has lost.
package replica
