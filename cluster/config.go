package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/space"
)

// StateStore is the part of the state that the engine uses for truncation and snapshots.
// *storage.State implements it.
type StateStore interface {
	// DiskBytes returns the size of the state on disk.
	DiskBytes() int64
	// Flush blocks until everything committed to the state is durable. An error is final: the
	// process must end.
	Flush() error
	// Durable returns a reader that sees only data which would survive a crash, and a function that
	// releases the reader.
	Durable() (r storage.Reader, release func())
	// SnapshotRange returns a consistent view of the keys in [lower, upper). The caller closes it.
	SnapshotRange(lower, upper []byte) *storage.StateSnapshot
	// NewStage, Install and DropStage replace a group's keys with staged data. See storage.Stage.
	NewStage(g storage.RaftGroupID) (*storage.Stage, error)
	Install(g storage.RaftGroupID, lower, upper []byte) error
	DropStage(g storage.RaftGroupID) error
	// Scrub and WaitForStage remove erased content from the files. See storage.State.Scrub.
	Scrub(ctx context.Context, lower, upper []byte, p storage.ScrubPacer) (storage.ReplacedFiles, error)
	WaitForStage(ctx context.Context, g storage.RaftGroupID) error
}

// Config configures an Engine. Zero sizes and durations are not defaults: start from DefaultConfig.
type Config struct {
	// Log stores the entries of all groups, State the result of applying them. The engine closes
	// neither.
	Log   *raftlog.Log
	State StateStore
	// Clock returns log time in milliseconds since the Unix epoch. It must never decrease, must be
	// safe for concurrent use and must not block.
	Clock func() int64
	// Fatal is called at most once, when the disk has failed, or a write to the log
	// hangs. It should end the process. It may run on one of the engine's goroutines, so it must
	// not wait for Stop.
	Fatal func(error)

	// OnLeaderChange, if set, is called when a group's term or leader, or the role of this node's
	// replica, has changed. It must not block.
	OnLeaderChange func(g storage.RaftGroupID)

	// OnTimedCheck, if set, is called every few seconds while entries are applied, and at least once
	// more afterwards. It is the moment to look for disk space to free. quiet means that the logs have
	// hardly grown since the previous call. It must not block.
	OnTimedCheck func(quiet bool)

	// ReadOnFollowers reports whether a group's state is also read on followers. Such followers are
	// sent each new commit index at once; others receive it with the next entries or the next tick.
	// nil means that no group is read on followers.
	ReadOnFollowers func(g storage.RaftGroupID) bool

	// HoldAtStart keeps restarted replicas out of their groups until Engine.EndStartupHold, so that
	// other nodes can first report whether the data folder was rolled back (Engine.CheckAcked). The
	// only replica of a group is never held.
	HoldAtStart bool

	// PartitionNumber returns the number under which users know the partition of a group, for events. It must not block.
	PartitionNumber func(g storage.RaftGroupID) int

	// Zone returns the zone of a replica's node, or "" if the node is unknown or has no zone. It must be fast. If Zone is nil, there are no zones.
	Zone func(g storage.RaftGroupID, r storage.ReplicaID) string

	// Transport connects to other nodes. It may be nil if there are none.
	Transport  Transport
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// Tick is the interval between raft ticks. ElectionTicks is how many ticks a follower waits for its leader before it starts an
	// election; it waits longer if the voters are far apart. HeartbeatTicks is the number of ticks between a leader's heartbeats.
	Tick                          time.Duration
	ElectionTicks, HeartbeatTicks int
	// Drivers is the number of goroutines that run the groups' raft cores. Raft copies each proposal in such a goroutine, so
	// a large machine needs more of them.
	Drivers int

	// CacheBytes limits the entry cache of a group on its leader, which reads recent entries to
	// deliver packets. FollowerCacheBytes is the limit on a follower, which needs an entry only
	// until it is applied, usually when the next append has carried its commit index. A cache
	// always keeps the newest entry.
	CacheBytes, FollowerCacheBytes int64
	// ExtraCacheBytes is additional cache memory that all groups share. A group gets a part of it if the group reads
	// entries that are too old for its normal cache of CacheBytes; see cachesizer.go. It may be 0.
	ExtraCacheBytes int64
	// GroupLogBytes is the size, in payload bytes, at which a group's log is truncated to about
	// half. TotalLogBytes is the same limit for all groups together. Entries that are still needed
	// are then detached, or else spilled, which writes them a second time. That starts in the background at three
	// quarters of a limit; see logfill.go.
	GroupLogBytes, TotalLogBytes int64
	// MaxLogBytes raises TotalLogBytes on a disk with enough space: the logs may then grow to a
	// quarter of the free space plus their own size, up to MaxLogBytes, and one group may use half
	// of that. An unsettled payload takes the same space in the log as in the spill, and leaving it
	// in the log saves a write. While MayDetach is true, that quarter also lowers TotalLogBytes, down to GroupLogBytes.
	MaxLogBytes int64
	// MayDetach reports whether unsettled entries may be detached instead of spilled; see Detacher. Older programs refuse
	// the log afterwards. It must be fast. nil means never.
	MayDetach func() bool
	// Room returns how many bytes an operation may write now: see space.Room. Without room for space.Commit, followers on this
	// node drop appends. It must be fast. nil means space.Unlimited.
	Room func(space.Op) int64
	// LogEntries is the number of entries in all logs together at which they are truncated
	// regardless of size. Each entry costs memory, and time at startup.
	LogEntries uint64
	// SettledLogBytes is how much all logs together grow between two truncations of settled
	// entries. Such a truncation keeps the newest SettledLogBytes/2.
	SettledLogBytes int64
	// HoldBytes is the most of a group's log, in payload bytes, that is kept for a lagging replica.
	// GroupLogBytes and TotalLogBytes still apply. A replica that is further behind gets a
	// snapshot.
	HoldBytes int64
	// SpillBytes is the most that one slice of a spill copies.
	SpillBytes int
	// BatchBytes is the size at which the log writer stops adding to a batch. A batch always takes
	// at least one request.
	BatchBytes int

	// QueuedProposals and QueuedBytes limit the proposals of one group that wait for its driver.
	// Further proposals fail with ErrDropped. An empty queue accepts a proposal of any size.
	QueuedProposals, QueuedBytes int
	// SnapshotWait is how long an incoming snapshot waits while another is being received.
	SnapshotWait time.Duration
	// IsUrgent reports whether a group is small, and other nodes cannot work without it. The snapshots of such groups do not
	// wait for this node's other snapshots, which may take minutes. nil means that no group is urgent.
	IsUrgent func(storage.RaftGroupID) bool
	// CheckSpace returns an error if the disk has no space for that many more bytes. It is called
	// before and while a snapshot is received. nil means no limit.
	CheckSpace func(bytes int64) error
	// ReplicaDiskFull reports that the node of another replica has no room for space.Commit. It must be fast. nil means never.
	ReplicaDiskFull func(g storage.RaftGroupID, r storage.ReplicaID) bool
	// HandoverAfter is how long one write to the log may take before this node transfers its
	// leaderships to other nodes.
	HandoverAfter time.Duration
	// SyncLimit is how long one write to the log may take before Fatal is called.
	SyncLimit time.Duration
}

// DefaultConfig returns a node's default settings. The caller adds the stores and the callbacks.
func DefaultConfig() Config {
	return Config{
		PartitionNumber:    func(g storage.RaftGroupID) int { return int(g) - 1 },
		Tick:               50 * time.Millisecond,
		ElectionTicks:      10,
		HeartbeatTicks:     3,
		Drivers:            max(2, runtime.GOMAXPROCS(0)/4),
		CacheBytes:         8 << 20,
		FollowerCacheBytes: 2 << 20,
		GroupLogBytes:      256 << 20,
		TotalLogBytes:      2 << 30,
		MaxLogBytes:        16 << 30,
		LogEntries:         1 << 18,
		SettledLogBytes:    64 << 20,
		HoldBytes:          256 << 20,
		SpillBytes:         1 << 20,
		BatchBytes:         8 << 20,
		QueuedProposals:    1024,
		QueuedBytes:        64 << 20,
		SnapshotWait:       2 * time.Second,
		HandoverAfter:      time.Second,
		SyncLimit:          20 * time.Second,
	}
}

// Validate returns all errors in c, joined.
func (c *Config) Validate() error {
	var errs check.Faults
	errs.Need(c.Log != nil, "log is missing")
	errs.Need(c.State != nil, "state is missing")
	errs.Need(c.Clock != nil, "clock is missing")
	errs.Need(c.Fatal != nil, "fatal handler is missing")
	errs.Need(c.Logger != nil, "logger is missing")
	errs.Need(c.Registerer != nil, "registerer is missing")
	errs.Need(c.Tick > 0, "tick must be positive")
	errs.Need(c.HeartbeatTicks > 0 && c.ElectionTicks > c.HeartbeatTicks, "election ticks must be more than heartbeat ticks")
	errs.Need(c.Drivers > 0, "drivers must be positive")
	errs.Need(c.CacheBytes > 0 && c.FollowerCacheBytes > 0, "cache bytes must be positive")
	errs.Need(c.GroupLogBytes > 0 && c.TotalLogBytes >= c.GroupLogBytes, "total log bytes must be at least a group's log bytes")
	errs.Need(c.LogEntries > 0, "log entries must be positive")
	errs.Need(c.SettledLogBytes > 0, "settled log bytes must be positive")
	errs.Need(c.HoldBytes > 0, "hold bytes must be positive")
	errs.Need(c.SpillBytes > 0 && c.BatchBytes > 0, "spill and batch bytes must be positive")
	errs.Need(c.QueuedProposals > 0 && c.QueuedBytes > 0, "queue limits must be positive")
	errs.Need(c.SnapshotWait > 0, "snapshot wait must be positive")
	errs.Need(c.HandoverAfter > 0, "handover limit must be positive")
	errs.Need(c.SyncLimit > 0, "sync limit must be positive")
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("engine configuration: %w", err)
	}
	return nil
}
