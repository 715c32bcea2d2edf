// Package cluster runs all raft groups of a node. Package replica decides what each replica must do; this package
// performs those actions, with goroutines, timers and disks. Open driver.go first, then logwriter.go and applier.go.
// docs/internals/replication.md lists the rules that the code must keep.
//
// # The raft loop
//
// The loop turns a proposal into an entry that is durable on a majority and applied. The expensive steps are the fsync
// and the network round trip. All groups share their fsyncs and round trips. A raft core (one replica's logic, from
// package replica) never waits for these steps.
//
//	Propose, ReadIndex, ─► groupInbox ─► raftDriver ─┬─► Transport ─► other nodes
//	Receive, ticks             ▲                     ├─► logWriter ─┐  append, fsync
//	                           │                     └─► applier ───┤  Apply, done
//	                           └────────── completed jobs ──────────┘
//
// 1. Queue (group.go). [Engine.Propose] adds the proposal to its group's inbox and returns. The same inbox also
// receives read requests, ticks, completed jobs and messages from other replicas. A full inbox rejects a proposal at
// once, so a slow disk never blocks the caller.
//
// 2. Step (driver.go). Each group belongs to one raftDriver. Only that goroutine uses the group's core, so the core
// needs no lock. The driver takes the whole inbox and feeds it to the core. The driver stamps each proposal with the
// term, a proposal number and the log time. It registers the waiting caller under the term and that number. The core
// returns jobs: append, apply, send. The driver does not write or apply entries itself. It visits all its groups that
// have input, collects their jobs, and queues the jobs together. With one goroutine per group, the jobs would reach the
// log writer one by one and share fewer fsyncs.
//
// 3. Replicate and write, in parallel. The leader sends new entries to its followers before it has written them itself.
// Two things thus overlap: the leader's fsync, and the round trip to a follower, which includes the follower's fsync. A
// commit takes as long as the slower of the two. Sending early is safe, because the leader counts itself towards the
// majority only after its own fsync. The single logWriter (logwriter.go) puts the queued appends of all groups into one
// batch with one fsync. Appends that arrive during the fsync form the next batch, so batches grow with the load and no
// timer is needed.
//
// 4. Acknowledge. After the fsync the log writer posts each job back to its group's inbox. Only then does the core
// release the responses attached to the job: a follower's acknowledgement, a vote, or the leader's acknowledgement to
// itself. So no replica promises anything that a crash could undo.
//
// 5. Apply (applier.go). When a majority has acknowledged an entry and it is in the local log, the core returns an
// apply job. Each group has its own applier, so groups apply side by side, each in its own order. The applier passes the
// entry to the group's [StateMachine], usually straight from the entry cache.
// The state machine writes the effects and the applied index in one batch, without an fsync. This is safe because the
// raft log is the state's write-ahead log: a restart replays the log from the durable applied index. The applier then
// calls the proposal's done function with the result, and completes the reads that waited for this index.
//
// 6. Truncate (truncator.go). The state refers to payloads in the log instead of copying them. So before a prefix of
// the log is dropped, the payloads that are still needed are copied into the state. This copying is called a spill. The
// state is then flushed, and the truncator checks that it is durable. Entries whose packets are settled are truncated
// early. Other entries are truncated only when the log is nearly full. Entries that a lagging replica needs are kept,
// up to Config.HoldBytes; a replica that is further behind gets a snapshot. Followers truncate where their leader does.
// If the log grows slowly, a timer starts the truncation (timedcheck.go). One slice of a spill runs at a time (spiller.go), and
// its log is read in parallel with the applier (spillreader.go). New entries have priority over a spill until the log nears its limit (logfill.go).
//
// A backlog is not spilled but detached (detach.go): its entries stay in the log's files, and the state records their
// places. The collector (collector.go) releases such a file once its entries are settled or spilled.
//
// The log cleaner (logcleaner.go) frees the disk space of truncated entries. It runs in parallel with the log writer,
// at a limited rate.
//
// A driver does not wait for disk reads either. Entries that have left the cache are read by a fetcher (fetcher.go),
// which posts them to the inbox. If commits do not depend on a replica, the fetches for that replica are rate-limited
// (background.go). Their unacknowledged bytes are limited too. A cache grows while its group reads older, uncached
// payloads (cachesizer.go).
//
// The ticker (ticker.go) drives the raft clocks. It aligns the heartbeats of all groups, so that the heartbeats share
// one network frame per peer. An idle node thus rarely wakes. The queues between driver, log writer and applier never
// block their producer, so the cycle above cannot deadlock. The queues are still bounded, because raft limits the
// uncommitted and the unapplied bytes.
//
// # Results of a proposal
//
// A proposal's done function is called exactly once. A nil error means that the entry is synced on a majority and
// applied on this replica. [ErrNotLeader], [ErrDropped] and [ErrStopped] mean that the entry was never proposed.
// [ErrUnknown] means that the term or the leadership changed, or the replica stopped, while the entry was in flight.
// The entry may still be applied later.
//
// LeaderStart is called only after the first entry of the new term is applied. By then the state includes every entry
// that an earlier leader acknowledged.
//
// # A failed fsync ends the process
//
// After a failed fsync the kernel may have dropped the unwritten pages, so a retry could report success for data that
// is lost. The engine never retries. Package storage returns storage.ErrSync from the commit. logWriter.loop then calls
// Engine.fatal (engine.go), and ends without reporting the batch. Engine.fatal stops every replica and calls
// Config.Fatal. Package node/internal/server sets that callback. The callback closes the API, stops the node and
// returns the error, so that the process exits with a failure. The stores report their own failures, such as a failed
// background flush, to the same callback.
//
// Engine.fatal is called in four more cases. First, the truncator cannot flush the state. Second, a sync fails while a
// replica is created, removed or replaced by a snapshot. Third, a replica stops because the disk fails a read.
// Fourth, one write takes longer than Config.SyncLimit (ticker.checkLogWriter). A node with a hung disk still sends
// heartbeats, so its followers would not replace it as leader. The node therefore transfers its leaderships much
// earlier, after the time Config.HandoverAfter.
//
// # Other failures stop one replica
//
// An error or a panic in one group stops that replica alone (raftGroup.fail). The reason is logged and shown in the
// replica's [Status]. A replica never skips an entry. If its log or state cannot be trusted, the replica is quarantined
// ([ErrQuarantined]). The quarantine is synced, so it survives a restart. It lasts until the replica is removed and a
// new one replaces it.
//
// # Membership and snapshots
//
// A group's configuration is part of its state ([Engine.ProposeConf]). A new replica ([Engine.JoinGroup]) starts empty
// and waits for a snapshot. [Engine.RemoveGroup] deletes a replica permanently.
//
// A snapshot is a copy of the group's keys in the state, taken between two entries. It also includes the payloads that
// these keys still reference in the log. A node sends one snapshot and receives one snapshot at a time. Other snapshots
// wait in the sender's queue (snapsend.go); urgent groups have their own.
// During a transfer, the sender (snaptransfer.go) keeps its log from being
// truncated. It sends the payloads as if they had been spilled, so the receiver needs none of the earlier entries. The
// receiver (snapreceive.go) does not know the size in advance, so it checks the free space repeatedly while it stages
// the data. Both ends work at the pace of background work (snappace.go). A separate goroutine (install.go) then
// installs the snapshot, in the order that package replica defines. Meanwhile the log writer holds back this group's
// writes, and other groups continue. If another replica is near the receiver, that replica sends the snapshot in the
// leader's place (snapdelegate.go).
package cluster
