package replica

import (
	"errors"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/storage"
)

// LogReader reads the written part of the raft logs. *raftlog.Log implements it.
//
// Entries returns entries in [lo, hi). It returns at least one entry, and further entries as long as the total fits
// into maxBytes. It returns storage.ErrCompacted if lo was truncated. The caller owns the result and its data.
type LogReader interface {
	Entries(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error)
	Term(g storage.RaftGroupID, index uint64) (uint64, error)
}

// Cache keeps the newest entries of append jobs in memory. *entrycache.Cache implements it. The
// entries are shared and must not be modified.
type Cache interface {
	// Put drops the entries that ents overwrite, and appends ents.
	Put(ents []*pb.Entry)
	// Slice returns entries in [lo, hi): at least one, and more only within maxBytes. It returns
	// nil if lo is not cached. The caller owns the slice.
	Slice(lo, hi, maxBytes uint64) []*pb.Entry
	// First returns the oldest cached index, or 0.
	First() uint64
	Term(index uint64) (term uint64, held bool)
	// Clear drops all entries, when a snapshot replaces the log.
	Clear()
}

// Config configures a Replica.
type Config struct {
	// Group is the raft group, ID this replica's id in it.
	Group storage.RaftGroupID
	ID    storage.ReplicaID
	// Start is the result of Reconcile.
	Start Start
	// Log serves the few reads that are not fetch jobs; see the package documentation.
	Log LogReader
	// Cache keeps the newest entries.
	Cache Cache
	// Acked is the Status.Acked that was stored before the restart.
	Acked []Acked
	// HoldAtStart keeps the replica out of its group until EndStartupHold, so that it can first be
	// checked against other nodes' records of what it acknowledged. A new replica, or the only one
	// of its group, is never held.
	HoldAtStart bool
	// StartedAt is the process's start time in Unix seconds, or 0 if unknown. See termJump.
	StartedAt uint64

	// A follower starts an election after ElectionTicks without a leader. A leader sends heartbeats
	// every HeartbeatTicks.
	ElectionTicks, HeartbeatTicks int
	// MaxMessageBytes limits one append message. A larger entry is sent alone.
	MaxMessageBytes uint64
	// MaxUncommittedBytes limits the proposed entries that are not committed yet. Further proposals
	// are dropped. A larger entry is accepted if it is the only one.
	MaxUncommittedBytes uint64
	// MaxApplyingBytes limits the entries in unfinished apply jobs.
	MaxApplyingBytes uint64
	// MaxInflightMessages limits the unacknowledged append messages to one peer. Their size is limited to
	// inflightFullMessages × MaxMessageBytes.
	MaxInflightMessages int
	// Window returns the extra bytes that may be unacknowledged during a replica's catch-up, beyond the limit for a local
	// network. The result is positive for a far replica, and 0 for any other replica. If Window is nil, no replica is far.
	Window func(storage.ReplicaID) int64
	// DelayCommits delays an append that carries only a new commit index until the next tick, and
	// drops it if entries are sent to the same peer first. Use it if nothing waits for followers to
	// apply.
	DelayCommits bool

	// Logger receives raft's log lines. If it is nil, raft uses its default logger, which writes to stderr.
	Logger raft.Logger
}

// DefaultConfig returns the default limits. With ticks of 50 ms, elections start after 0.5 to 1 s
// and heartbeats are sent every 100 ms.
func DefaultConfig() Config {
	return Config{
		ElectionTicks:       10,
		HeartbeatTicks:      2,
		MaxMessageBytes:     1 << 20,
		MaxUncommittedBytes: 64 << 20,
		MaxApplyingBytes:    16 << 20,
		MaxInflightMessages: 256,
	}
}

// inflightFullMessages limits one peer's unacknowledged bytes, in units of MaxMessageBytes. MaxInflightMessages, which
// limits the number of messages, is higher, because hundreds of small entries are written in one long round trip.
const inflightFullMessages = 64

// Validate returns all errors in c, joined.
func (c *Config) Validate() error {
	var errs check.Faults
	errs.AddIf(c.ID == 0, "replica id is zero")
	errs.AddIf(c.Log == nil || c.Cache == nil, "log reader or cache is missing")
	errs.AddIf(c.HeartbeatTicks < 1 || c.ElectionTicks <= c.HeartbeatTicks, "election ticks %d must be more than heartbeat ticks %d, and those at least 1",
		c.ElectionTicks, c.HeartbeatTicks)
	errs.AddIf(c.MaxMessageBytes == 0 || c.MaxUncommittedBytes == 0 || c.MaxApplyingBytes == 0 || c.MaxInflightMessages < 1, "a size limit is zero")
	return errors.Join(errs...)
}

// maxTicks is the most ticks that one call of Tick counts. Without the limit, a process would start
// elections as soon as it resumed from a stall.
func (c *Config) maxTicks() int { return max(1, c.ElectionTicks/5) }
