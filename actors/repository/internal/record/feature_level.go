package record

// These feature levels change the decisions or writes of Apply. Until a level is active, an older build may apply
// the same entries and must reach the same state. So the code checks the level for each change, and keeps the old
// rule too. The Feature constants of package meta have the same numbers.
const (
	// LevelCorrected enables fixes to the rules of Apply, for example for expiry and for the names of new repositories.
	LevelCorrected = 5
	// LevelUncharged allows retries and returns that do not count as an attempt.
	LevelUncharged = 6
	// LevelWorkerRecords makes leases and failures record their worker.
	LevelWorkerRecords = 7
	// LevelManaged allows namespaces, group filters, pauses, seeks, purges, cancellations and schedules.
	LevelManaged = 8
	// LevelInstantMarks makes a seek or a purge look complete at once. From this level a group also
	// remembers the packets that it has skipped, a disk limit evicts unclaimed packets, and webhooks'
	// ids are kept for longer. Level 9 changes nothing in partitions.
	LevelInstantMarks = 10
	// LevelCostly allows superseding, exact limits, holds, live output, next packets, unordered packets and a
	// cancel in one group.
	LevelCostly = 11
	// LevelPacked allows packed packets in entries, and leases that grow.
	LevelPacked = 12
	// LevelCombined corrects how the features of LevelCostly interact with each other and with older features.
	LevelCombined = 13
	// LevelFinished moves an unordered repository into a dedup bucket once its packets are settled. From this
	// level a redrive or discard also follows a changed order policy at once.
	LevelFinished = 14
	// LevelTenants allows groups with tenants, shared limits and limits with several periods. It also lets operators
	// end a wait or promote a lane.
	LevelTenants = 15
	// LevelSplits allows a partition to be sealed and split.
	LevelSplits = 16
	// LevelQueues allows settling in any order or late, renewals with a length, ids with a window, repositories that are forgotten,
	// unlimited attempts, expiry without dead letters, and labels.
	LevelQueues = 17
	// LevelProgress has all changes of release 0.5.0. They correct rules that stranded work or miscounted it.
	LevelProgress = 18
	// LevelWithdrawn has all changes of release 0.6.0, such as state, timers and sends, and the purge of one tenant by a mark.
	LevelWithdrawn = 19

	// LevelNewest is the level of a new cluster. A release adds at most one level.
	LevelNewest = LevelWithdrawn
)
