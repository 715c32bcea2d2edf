package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// Jobs is the work that a replica asks its caller to do. Append and Apply may be nil. The parts may
// run concurrently.
type Jobs struct {
	Append *AppendJob
	Apply  *ApplyJob
	// Send holds messages to send at once, without waiting for Append.
	Send []*pb.Message
	// Fetch holds reads of entries that are no longer cached. They may run in any order.
	Fetch []*FetchJob
	// Reads holds confirmed reads. Each may be answered once its index is applied.
	Reads []Read
	// LeadershipChange is set if the term, the leader or this replica's role has changed.
	LeadershipChange *Leadership
	// Snapshots holds messages for replicas that need truncated entries. The caller replaces each
	// message's snapshot metadata with that of the state it sends. It reports success or failure
	// with ReportSnapshot, unless the leadership has ended.
	Snapshots []*pb.Message
}

// AppendJob is written to the log in one batch: the stale tail is deleted, then Entries and
// HardState are written. If Install is set, the install runs first and writes HardState.
type AppendJob struct {
	// Install is a snapshot that replaces state and log.
	Install *Install
	// StaleFrom to StaleTo, inclusive, are written entries that must be deleted because Entries
	// overwrites them. StaleFrom is 0 if there are none.
	StaleFrom, StaleTo uint64
	// Entries and their payloads are shared and must not be modified.
	Entries   []storage.Entry
	HardState *storage.HardState
	// Terms holds the terms of all entries if they have changed, and is nil otherwise. It is
	// written in the same batch, or with an Install's marker, and becomes StoredState.Terms at the
	// next start.
	Terms Terms
	// Sync means that the job must be synced before Appended is called. A job without Sync, even an
	// empty one, still completes only after the jobs before it.
	Sync bool

	responses []*pb.Message
}

// Empty reports whether the job writes nothing and only waits for earlier jobs.
func (j *AppendJob) Empty() bool {
	return len(j.Entries) == 0 && j.HardState == nil && j.Install == nil
}

// ApplyJob is a sequence of committed entries to apply. A normal entry without data has no
// commands; each leader begins its term with one. For a configuration change (IsConfChange), the
// caller stores the result of Conf.Next with the applied index.
type ApplyJob struct {
	// Entries and their payloads are shared and must not be modified.
	Entries []storage.Entry

	responses []*pb.Message
}

// TruncateJob truncates the log up to and including To.
type TruncateJob struct{ To storage.LogPosition }

// Read is a confirmed read. The request with this ID may be answered from a state that is applied
// at least up to Index.
type Read struct{ ID, Index uint64 }

// Leadership is a new term, leader or role.
type Leadership struct {
	Term uint64
	// Leader is 0 if unknown.
	Leader storage.ReplicaID
	// Leads is set if this replica is the leader. The first entry of its term may not be committed
	// yet.
	Leads bool
}
