// Package legacy lists the rules of the feature levels below 19, which only stored entries still need.
//
// No leader serves at those levels. But the state has no log of its own: a node that was killed, or a replica that lags,
// applies entries that an earlier release has proposed, and must reach the same state as that release did.
//
// To read today's rules, take each call of Replays as false, and skip the files named replay_*.go. TestReleasedEntries
// compares the old rules with the releases.
package legacy

// Rule is an old behaviour of Apply. Its value is the first feature level without it: never change that number.
type Rule uint64

// The rules that release 0.2.0 has ended.
const (
	AnyName             Rule = 5 // a new repository may have any name
	BlocksStay          Rule = 5 // a change of the order policy leaves blocked lanes blocked
	RedriveOnlyUnblocks Rule = 5 // the redrive of a blocker keeps its retention and its time to live
	RedriveDropsDelay   Rule = 5 // a dead letter forgets its packet's delay
	SweepTakesRedriven  Rule = 5 // a packet's retention also ends the redriven packets ahead of it
	NoOriginalSeq       Rule = 5 // a redriven packet and its result may lose the sequence that all groups know
	UnboundedExpiry     Rule = 5 // a grant ends any number of expired packets, and each one rewrites its run
	ResultsTakeIDs      Rule = 5 // a result can take an id from a newer packet, or shorten the time that another result gave it

	NoWorkers Rule = 7 // leases and failures record no worker

	NoNamespaces  Rule = 8 // a name's prefix means nothing
	NoWaitingIDs  Rule = 8 // an id ends with its bucket, even if its packet waits
	NoEviction    Rule = 8 // a full backlog evicts nothing
	NoWithdrawals Rule = 8 // a redrive leaves no record for a cancel, and a spill keeps the bytes between packets
	LooseRemoval  Rule = 8 // groups are removed in the order of their commands, and a step without room skips a priority
)

// The rules that release 0.3.0 has ended.
const (
	LateMarks       Rule = 10 // a seek or a purge affects a lane only when its walk arrives, and no record says what was skipped
	FixedDeadlines  Rule = 10 // a redriven packet keeps its deadline when a retention changes
	OneInPlace      Rule = 10 // a lane remembers one redrive in place, and only that of a published packet
	NoSpareBytes    Rule = 10 // evictable bytes are not counted, nor are dead bytes in a namespace without settings
	ShortIDs        Rule = 10 // a webhook's id has the usual window, and an erase does not outlast the id
	NoSuperseding   Rule = 11 // newest_by and its debounce have no effect
	NoLimits        Rule = 11 // limits, loans and holds have no effect
	NoUnordered     Rule = 11 // an unordered packet's repository is an ordinary one
	NoExpiryIndex   Rule = 11 // nothing reads the expiry index
	NoCancelInGroup Rule = 11 // a cancel in one group has no effect
)

// The rules that release 0.4.0 has ended.
const (
	NoAges           Rule = 13 // of two packets with the same value, the one that was stored later wins
	FailedStay       Rule = 13 // a packet that blocks its lane, has blocked it or is failing is never superseded
	ExactCase        Rule = 13 // a metadata name matches only in its own letter case
	EndlessDebounce  Rule = 13 // a debounce ignores the longest wait and the time to live
	HoldDelaysPacket Rule = 13 // a hold also delays its packet, and a resume does not end the hold
	EndlessBackoff   Rule = 13 // the back-off of uncharged retries keeps growing
	NoRefunds        Rule = 13 // packets that a worker never started stay charged
	OverBudgetBlocks Rule = 13 // the order policy also applies to a packet that costs more than a whole budget
	NoDroppedRecords Rule = 13 // a packet that was deleted with its group counts as processed
	NoIDHashes       Rule = 13 // results and outputs do not name their packet's id
	NoIDReuse        Rule = 13 // a known id is always a duplicate
	EmptyPayloads    Rule = 13 // a packet without a payload is accepted
	SeekUpwards      Rule = 13 // a seek in a group that filters by kind reads only up to the cursor
	ReusedSeqs       Rule = 13 // the sequences of deleted repositories are not recorded
	NoFinishing      Rule = 14 // each unordered repository gets an expiry check with its packet's id
	LateUnblocking   Rule = 14 // a redrive follows a changed order policy only once the lane was visited
	NoTenants        Rule = 15 // a group's removal leaves the table of tallies alone
	InOrderOnly      Rule = 17 // no packet is settled ahead or late, or returned while its lease continues
	NoIDWindows      Rule = 17 // id_window and forget_idle have no effect
	LimitedAttempts  Rule = 17 // MaxAttempts of 0 is not special for leases
	VisitsAllGroups  Rule = 17 // work for one repository visits all groups, and a group's removal all repositories
)

// The rules that release 0.5.0 has ended.
const (
	LeasesRestart       Rule = 18 // a lease records neither its outlet, nor the time that it has left, nor its packets' times
	NoQueueIDs          Rule = 18 // the repositories of a FIFO queue do not share their ids
	OneCopyPerID        Rule = 18 // of a mirror's copies with the same id, only the latest is known
	NoTenantHolds       Rule = 18 // a tenant cannot be held or paused
	TenantPaysRetries   Rule = 18 // a tenant pays for an uncharged retry
	TenantOfTakenKinds  Rule = 18 // only a packet that a group takes names its lane's tenant
	NoLateTrials        Rule = 18 // a trial without an answer is followed by no other
	NoBlame             Rule = 18 // a failure that counts no attempt is blamed on its packet
	UnguardedLateDone   Rule = 18 // a late `done` ignores seeks and the tokens that the lane remembers
	RedriveKeepsExpired Rule = 18 // a redrive in place keeps the attempts of expired leases
	ExpiryDeletesDead   Rule = 18 // an expiry without a dead letter deletes the packet's earlier dead letter
	RetentionWins       Rule = 18 // a namespace's retention and Config.RetentionBytes override a group's time to live
	NoLoweredLimits     Rule = 18 // a namespace does not record what it stored when a limit was lowered
	NoWorkerHeadroom    Rule = 18 // a worker's packets have the usual backlog limits
	SupersedesEarly     Rule = 18 // a delayed packet supersedes others before it is due
	NoSharedSpill       Rule = 18 // each dead letter copies its spilled payload
	UnevenSplit         Rule = 18 // a split's lower child keeps all charges, and the children share no retention
)

// The rules that release 0.6.0 has ended.
const (
	NoState         Rule = 19 // states, checkpoints, timers and sends have no effect
	NoTenantMarks   Rule = 19 // a mark cannot purge a tenant, and a lane does not record which packet named its tenant
	NoKindInIDs     Rule = 19 // an id's record lacks the hash of its packet's kind
	NoMissedSeqs    Rule = 19 // a lane does not record which packets were never leased
	UnstableReturns Rule = 19 // a lease's returned packets may count as done when packets leave the lane
	MarksHideValues Rule = 19 // every pending mark hides a lane's packets from superseding
	TakenRemain     Rule = 19 // erasing and eviction ignore the packets that a deleted group took by kind
	SharedTrials    Rule = 19 // a failed trial holds all groups that share the limit
	UnequalCosts    Rule = 19 // an uncharged retry costs a tenant's budget nothing
	JointRetries    Rule = 19 // leases that expire together are retried together
	BlindGrowth     Rule = 19 // packets that are added to an open lease are not checked for what they have superseded
)
