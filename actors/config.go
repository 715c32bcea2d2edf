package actors

import (
	"errors"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// Config configures a Relay.
type Config struct {
	// Partitions is the number of partitions with which the cluster was created. Splits is the number of splits
	// that are known at the start; see Relay.SetLayout.
	Partitions int
	Splits     int
	// HashSeed spreads repositories over partitions; part of the storage format.
	HashSeed uint64
	// Limits bound the size of a packet and of its fields. Offer refuses a packet that exceeds
	// them.
	Limits wire.Limits
	// Machine configures the core of each of the cluster's first partitions. A split divides its memory among the children.
	Machine repository.Options

	// MailboxPackets and MailboxBytes bound the mailbox of one repository's actor.
	MailboxPackets int
	MailboxBytes   int
	// IntakeBytes limits the total size of the packets that the node has received but not yet proposed. A partition
	// may have several entries in flight only while all entries in flight on the node total less than IntakeBytes/2.
	IntakeBytes int
	// InFlight bounds a producer's unanswered packets of one repository.
	InFlight int
	// EntryBytes and EntryPackets bound an entry. A larger packet gets an entry of its own. A
	// partition with a longer queue than the others gets up to twice EntryBytes; see entry_size.go.
	EntryBytes   int
	EntryPackets int
	// Beat is the interval at which partitions with followers propose together while packets flow
	// steadily; see beatClock. 0 means that each proposes as soon as it can.
	Beat time.Duration
	// SoleLeaderBeat replaces Beat while this node leads all partitions, because it then need not
	// align with other leaders.
	SoleLeaderBeat time.Duration
	// NoFollowerBeat replaces Beat for partitions without followers.
	NoFollowerBeat time.Duration
	// FarBeat is the minimum interval between two entries in flight if the round trip to the majority is long. No other batching delay
	// applies then.
	FarBeat time.Duration

	// MaxActors bounds the active repositories. Above it, the least recently used actors are
	// passivated. Above three quarters of it, an actor that got only one batch is recycled at once.
	// The actor of an unordered packet always is.
	MaxActors int
	// IdleAfter is how long an actor may be unused before it is passivated.
	IdleAfter time.Duration
	// RestartMin and RestartMax bound the delay before a failed actor's restart.
	RestartMin time.Duration
	RestartMax time.Duration
	// ParkAfter is the number of panics that parks a repository. The count restarts after
	// FailureWindow without a panic.
	ParkAfter     int
	FailureWindow time.Duration

	// NowMs returns the log time in Unix milliseconds. It ends the dedup window of an id while the
	// partition has no entries. If nil, the window ends with the next entry.
	NowMs func() int64
	// HasNoFollowers reports whether a raft group has no other replica, which makes its entries cheap. It
	// must not block. Nil means always.
	HasNoFollowers func(g storage.RaftGroupID) bool
	// CachedEntry is as in applied.Config.
	CachedEntry func(g storage.RaftGroupID, index uint64, n int) []byte
	// QuorumRoundTrip returns the round-trip time from this node to a majority of a raft group. It must not block. If it is nil, that time counts as 0.
	QuorumRoundTrip func(g storage.RaftGroupID) time.Duration
	// SpillPressure reports how far the spill is behind the log's growth: 0 if the log has space, 1 at
	// its limit. Packets are proposed more slowly as it rises. It must not block. Nil means 0.
	SpillPressure func() float64
	// PackShare returns which fraction of the compressible bytes should be compressed, from 0 to 1. It is called once for
	// each entry that has compressible bytes, and must be fast. If it is nil, the fraction is 1.
	PackShare func() float64
	// If NeverPack is true, all packets are stored uncompressed, even if they arrive compressed.
	NeverPack bool
	// Groups lists the cluster's consumer groups, so that each has its metrics on every node. It may be nil.
	Groups func() []string
	// HasGroup reports whether a group exists that Groups may have omitted. It may be nil.
	HasGroup func(name string) bool
	// Namespaces names the namespaces in metrics and messages. It may be nil.
	Namespaces namespace.Names
	// Tracer receives the commit span of each traced packet. Nil disables tracing.
	Tracer timing.Tracer
	// ReportsForLeaderless reports whether this node reports the queue depth of a leaderless partition from its
	// own replica. Nil means never.
	ReportsForLeaderless func(g storage.RaftGroupID) bool
	// NotProposed reports whether an error of the Proposer means that the entry was certainly not
	// proposed. After any other error the outcome is unknown. Nil means never.
	NotProposed func(error) bool
	// Damaged reports a damaged payload in the log or the spill. It returns true if other replicas
	// have the payload; this replica is then replaced, and the packet does not become a dead
	// letter. It may be called at any time and must not block. Nil means that there are no other
	// replicas.
	Damaged func(g storage.RaftGroupID, err error) bool
	// NeedsSettings is called when this node starts to lead a partition that waits for Partition.Configure. It must not block, and may be nil.
	NeedsSettings func()
	// OnSeal is called when this node has applied a partition's seal, or has received it in a snapshot. It is not called
	// for a seal from before the start. It must not block, and may be nil.
	OnSeal func(partition.ID)
}

// DefaultConfig returns the documented defaults.
func DefaultConfig() Config {
	return Config{
		Partitions:     6,
		Limits:         wire.DefaultLimits(),
		MailboxPackets: 1024,
		MailboxBytes:   8 << 20,
		IntakeBytes:    128 << 20,
		InFlight:       1024,
		EntryBytes:     512 << 10,
		EntryPackets:   4096,
		MaxActors:      50_000,
		IdleAfter:      time.Minute,
		RestartMin:     10 * time.Millisecond,
		RestartMax:     10 * time.Second,
		ParkAfter:      8,
		FailureWindow:  time.Minute,
	}
}

// Validate returns all faults of c, joined.
func (c *Config) Validate() error {
	errs := check.Faults{c.Limits.Validate(), check.Positive(map[string]int{
		"partitions":            c.Partitions,
		"mailbox packets":       c.MailboxPackets,
		"mailbox bytes":         c.MailboxBytes,
		"intake bytes":          c.IntakeBytes,
		"packets in flight":     c.InFlight,
		"entry bytes":           c.EntryBytes,
		"entry packets":         c.EntryPackets,
		"active repositories":   c.MaxActors,
		"failures until parked": c.ParkAfter,
		"idle time":             int(c.IdleAfter),
		"failure window":        int(c.FailureWindow),
		"restart delay":         int(c.RestartMin),
	})}
	errs.AddIf(c.Partitions > 1<<16, "partitions: %d, at most 65,536", c.Partitions)
	errs.AddIf(c.Splits < 0 || c.Splits > max(partition.MaxCount-c.Partitions, 0), "splits: %d, must leave at most %d partitions", c.Splits, partition.MaxCount)
	errs.AddIf(c.RestartMax < c.RestartMin, "restart delay: largest %v is below smallest %v", c.RestartMax, c.RestartMin)
	for _, b := range []struct {
		name  string
		every time.Duration
	}{{"beat", c.Beat}, {"sole beat", c.SoleLeaderBeat}, {"own beat", c.NoFollowerBeat}, {"far beat", c.FarBeat}} {
		errs.AddIf(b.every < 0 || b.every > 100*time.Millisecond, "%s: %v, must be between 0 and 100ms", b.name, b.every)
	}
	largest := c.Limits.MessageBytes()
	errs.AddIf(c.IntakeBytes < largest, "intake bytes: %d, must hold the largest packet of %d", c.IntakeBytes, largest)
	return errors.Join(errs...)
}
