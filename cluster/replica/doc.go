// Package replica is the deterministic core of one raft replica. It wraps go.etcd.io/raft and
// returns, as data, what must be written, applied, sent and truncated. It has no goroutine, clock
// or randomness of its own, and its only IO is through [LogReader]. Package cluster executes its
// jobs; the simulator does the same from one goroutine and one seed. Open replica.go first.
//
// # Inputs
//
// [Replica.Propose], [Replica.ProposeConf], [Replica.ReadIndex], [Replica.Step],
// [Replica.StepSnapshot], [Replica.Tick], [Replica.Campaign], [Replica.TransferLeader] and
// [Replica.Truncate] feed the replica. [Replica.Appended], [Replica.Applied], [Replica.Fetched] and
// [Replica.ReportSnapshot] report completed jobs. Calls must not overlap, so each replica has one
// owning goroutine.
//
// # Outputs
//
// [Replica.Ready] returns the next [Jobs] until there are none. For each replica:
//
//   - Append jobs must be written in order. [Replica.Appended] must be called in
//     that order, after the job and all earlier ones are on disk (synced, if the
//     job requires it).
//   - Apply jobs must be applied in order and reported with [Replica.Applied].
//     Their effects need not be durable by then.
//   - Fetch jobs may run in any order, and must be reported with [Replica.Fetched].
//   - Messages may be lost, duplicated and reordered.
//   - A truncation must be written after all append jobs returned before it.
//
// Append and apply jobs run concurrently; this is raft's asynchronous storage mode. An entry is
// applied only once it is in this replica's own synced log, because raft reads the entries to apply
// from Storage alone. To avoid a disk read per entry, the replica puts the entries of append jobs
// into a [Cache] of limited size.
//
// # Entries that are not cached
//
// The replica does not wait for the disk. When raft asks for uncached entries, to apply or to send
// them, it gets none, and the caller gets a [FetchJob] (fetch.go). Terms come from [Terms].
//
// A leader fetches one message at a time for each replica that is behind (catchup.go). The job is
// paced, and follows the acknowledgement of the previous message, unless:
//
//   - commits wait for the replica, or the leadership is being transferred to it;
//   - the replica is only just behind the cache;
//   - the job makes up for entries that were proposed during the catch-up. The pace thus limits
//     only how fast the replica gains on its leader.
//
// For a far replica, [Config].Window lets more messages be unacknowledged.
//
// Two rare reads go to [LogReader] directly: a term that [Terms] lacks, and the search for
// unapplied configuration changes before an election, if the entries are from before the start or
// include such a change.
//
// # The stale tail
//
// A new leader may overwrite entries that were never committed. All entries on disk from the first
// overwritten index on must be deleted in the same batch. Otherwise a restart could find an entry
// of an old term after the new ones. The tail ends at the last index of any append job returned so
// far, not at the last completed one, because both appends can be in one batch.
//
// # Commit indexes on disk
//
// A change of the commit index alone is not written; the next append includes it. After a crash the
// stored commit index may therefore be far behind the applied index, and [Reconcile] raises it.
//
// # Reads
//
// With a single voter, raft answers ReadIndex at once from its commit index. After a restart, that
// index may be behind entries that were already acknowledged. The replica therefore holds reads
// back until an entry of its own term is committed.
//
// # Membership
//
// [Conf] lists a group's replicas and is part of the state. To apply a configuration change
// ([IsConfChange]), the caller stores the result of [Conf.Next] together with the applied index.
// Only then does it call [Replica.Applied], which switches raft to the new configuration. Both use
// the same pure function, so a restart in between finds the same configuration. An invalid change
// is a no-op on every replica.
//
// A voter is always removed through a joint configuration. The removed voter may learn that the
// joint configuration has ended before the remaining voters do, because the leader can crash before
// it has written that entry itself. The remaining voters then still need the removed voter's vote.
// So a removed voter keeps granting votes (relaxVoteCheck). It is deleted, and further changes are
// accepted, only after a majority of the remaining voters have stored that the removal is committed
// (Status.Established).
//
// # Truncation
//
// A leader keeps the entries that any other replica still needs. A follower cannot know which those
// are. Keeping everything would fill its disk, and keeping almost nothing would cost a snapshot for
// each slightly lagging replica after an election. So the leader sends its bound in the Index field
// of its heartbeats, which raft does not use, and all replicas truncate at about the same index.
// The bound only affects which replicas will need a snapshot: a follower never truncates beyond its
// own durable state. The caller's floor limits how much is kept for a replica that is down for a
// long time.
//
// # Snapshots
//
// Raft returns a message with metadata only ([Jobs].Snapshots). The caller sends it, followed by
// the current state, and calls [Replica.ReportSnapshot]. The receiver stages all the data and
// passes the message to [Replica.StepSnapshot]. It installs the data only if an [AppendJob] has an
// Install, and follows [InstallSteps]. After a crash during the install, the next start either
// completes it or drops it ([Start]).
//
// # Lost data
//
// Raft assumes that a replica never loses synced data. A rolled-back data folder breaks that
// assumption. acked.go detects it before the replica votes, termjump.go keeps forgotten terms from
// being reused, and divergence.go detects committed entries that the rest of the group has lost.
package replica
