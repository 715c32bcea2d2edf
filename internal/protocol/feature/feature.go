// Package feature maps each behaviour to the feature level that switches it on.
//
// Below a behaviour's level, an older build may apply the same entries and must reach the same state, or may silently ignore a
// request's field. So the code checks the level for each behaviour, and keeps the old rule too.
package feature

const (
	// Oldest is the lowest level at which a node serves. It is the newest level of the previous release.
	Oldest = 19
	// Newest is the level of a new cluster. A release adds at most one level.
	Newest = 20
)

// The behaviours. A cluster's level is stored on disk: never change the number of a behaviour that was released.
const (
	First      = 1 // the lowest level
	RaisedSeqs = 2 // a recovered or restored cluster has sequences above those that the raft index implies
	StartTime  = 3 // a group starts at a given time
	WorkerRate = 4 // a group limits each worker's rate

	StoredLevel       = 5 // the partitions and the data folder record the cluster's level
	NameRules         = 5 // Apply refuses a new repository whose name is not allowed
	Unblocking        = 5 // blocked lanes continue when their group's order policy changes
	RedriveInPlace    = 5 // a redriven packet that blocks its lane keeps its sequence
	RedriveKeepsDelay = 5 // a dead letter remembers its packet's delay
	RedrivenRetention = 5 // the sweep follows the retention of redriven packets
	OriginalSeq       = 5 // a redriven packet and its result keep the sequence that all groups know
	BoundedExpiry     = 5 // a command does a bounded amount of work for expired packets
	ResultKeepsID     = 5 // an id stays known for as long as its result exists

	Uncharged     = 6  // a retry or a return counts no attempt
	WorkerRecords = 7  // leases and failures record their worker
	Managed       = 8  // namespaces, filters, pauses, seeks, purges, cancellations and schedules
	Keys          = 9  // access keys, their limits, preferred zones and the audit
	InstantMarks  = 10 // a seek or a purge looks complete at once, a group remembers what it skipped, and a disk limit evicts unclaimed packets

	Superseding   = 11 // newest_by and its debounce
	ExactLimits   = 11 // budgets, limits in flight and rates, which the partitions lend each other
	Holds         = 11 // a worker holds its group
	LiveOutput    = 11 // a worker streams a packet's output
	NextPackets   = 11 // a settlement publishes packets
	Unordered     = 11 // unordered packets, and ids by content
	CancelInGroup = 11 // a packet is cancelled in one group
	Packed        = 12 // leaders compress packets, and leases grow

	SupersedeByAge  = 13 // of two packets with the same value, the younger one wins, even if it was stored first
	SupersedeFailed = 13 // a packet that blocks its lane, or would become a dead letter, is superseded too
	AnyCaseMetadata = 13 // a metadata name matches in any letter case
	BoundedDebounce = 13 // a debounce ends after the longest wait, and before the time to live
	ResumeEndsHold  = 13 // a hold delays no packet by itself, so a resume ends it
	BoundedBackoff  = 13 // the back-off of uncharged retries stops growing
	UnstartedRefund = 13 // packets that a worker never started are refunded
	OverBudgetSkips = 13 // a packet that costs more than a whole budget blocks no lane
	DroppedRecords  = 13 // a packet that was deleted with its group does not count as processed
	EraseByID       = 13 // erasing an id finds all its packets
	IDReuse         = 13 // a known id gets a new sequence in the cases of id_reuse.go
	StrippedResends = 13 // a resend is proposed without its payload
	SeekDownwards   = 13 // a seek in a group that filters by kind reads downwards, and finds removed packets
	ForgottenSeqs   = 13 // a repository's sequences start above those of all deleted repositories
	DetachedEntries = 13 // a backlog stays in the log's files

	Finished = 14 // a settled unordered repository moves into a dedup bucket, and a redrive follows a changed order policy at once
	Tenants  = 15 // tenants, shared limits, limits with several periods, `retry` and `promote`
	Splits   = 16 // a partition is sealed and split
	Queues   = 17 // what SQS needs: settling in any order or late, id windows, forgotten repositories, unlimited attempts, labels, keys that sign

	TimeLeft          = 18 // a new leader gives a long lease only the time that it had left
	SeparateReturns   = 18 // the packets of a FIFO queue return one by one
	QueueIDs          = 18 // the repositories of a wide FIFO queue share a partition and their ids
	MirrorCopies      = 18 // a mirror's copy is known by its origin
	Outlets           = 18 // a lease records the pull or stream that may take it back
	TenantHolds       = 18 // a tenant is held, paused, reset or purged, and its workers know its name
	TenantRefunds     = 18 // an attempt that is free for the packet is free for its tenant
	TenantOfAnyKind   = 18 // a packet names its lane's tenant, even if the group does not take its kind
	LateTrials        = 18 // a trial without an answer is followed by another
	Blame             = 18 // a failure that counts no attempt records its cause
	LateDoneGuards    = 18 // a late `done` counts if the lane remembers its token, unless a seek came in between
	RedriveResets     = 18 // a redrive in place resets the attempts
	KeptDeadLetters   = 18 // an expiry without a dead letter keeps the packet's earlier dead letter
	ExtendedRetention = 18 // a group's time to live overrides every retention
	LoweredLimits     = 18 // a namespace records what it stored when a limit was lowered
	WorkerHeadroom    = 18 // a worker's packets have higher backlog limits
	SupersedeWhenDue  = 18 // a delayed packet supersedes others only once it is due
	SharedSpill       = 18 // the dead letters of several groups share a spilled payload
	SplitCharges      = 18 // a split divides the charges of open leases
	SplitRetention    = 18 // the children of a split share their parent's retention
	ReservedEpochs    = 18 // a producer reserves a range of epochs
	ReplaceNode       = 18 // one command adds a node and removes another
	Declarations      = 18 // issuers, rules and declared keys

	State            = 19 // a group keeps a state for each repository
	Checkpoints      = 19 // a worker stores a packet's progress
	Timers           = 19 // a packet waits under a name until it is due
	Sends            = 19 // a settlement publishes to other repositories
	TenantPurgeMarks = 19 // one mark purges a tenant
	TenantNaming     = 19 // a lane records which packet named its tenant
	ResumeEndsDelays = 19 // a resume ends the delays that a hold caused
	KindInIDs        = 19 // an id's record has the hash of its packet's kind
	MissedSeqs       = 19 // a lane records which packets were never leased
	StableReturns    = 19 // a lease's returned packets stay returned when packets leave the lane
	OwnComparePass   = 19 // a pass that supersedes does not hide the packets that it has passed
	TakenCleanup     = 19 // erasing and eviction also handle the packets that a deleted group took by kind
	NamedPlaces      = 19 // the operations log names partitions and nodes
	OwnTrials        = 19 // a failed trial holds only its own group, and not those that share its limit
	EqualCosts       = 19 // an uncharged retry costs a tenant's budget as much as its group's
	SpreadRetries    = 19 // leases that expire together are retried at different times
	GrownSuccessors  = 19 // a packet that is added to an open lease reports the packets that it has superseded

	BlockByDefault   = 20 // the order policy block-unless-rejected, which new groups have
	RetryKeepsDelays = 20 // a retry of all repositories ends only back-offs
	NeededStays      = 20 // no retention ends what a stateful group needs, or lets a packet pass a blocker
	UntakenStays     = 20 // a packet that no group takes is kept like a dead letter, and is never evicted
	EndlessChains    = 20 // a chain of packets ends only at a depth that its group has set
	IDConflicts      = 20 // an id that returns with another kind or content is refused
	KnownOutcomes    = 20 // a group knows which packets its workers have finished
	KeyScopes        = 20 // packet keys differ between namespaces and clusters
	TimerLimits      = 20 // a repository's timers are counted and limited
	EarlierFirings   = 20 // a timer remembers all its packets that a group may still cancel
	Rebuilds         = 20 // a seek can run packets again without their effects on others
)
