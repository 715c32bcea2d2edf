package delivery

import (
	"context"
	"runtime"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Config configures a Service.
type Config struct {
	// WindowLanes bounds the ready lanes that are kept in memory, for each group,
	// partition and priority.
	WindowLanes int
	// GrantBytes bounds the packets of one grant. A larger packet is granted alone.
	GrantBytes uint32
	// TakeBytes bounds the packets of one Take or Pull. A larger packet is returned alone.
	TakeBytes int
	// BacklogTurns is the number of workers for which a node reads a backlog at the same time, while new packets arrive.
	BacklogTurns int
	// Buffers, if not nil, provides the memory for the packets of Take.
	Buffers BufferPool
	// MaxCredit bounds the packets that one session holds.
	MaxCredit int
	// MaintainEvery is the time between a leader's checks for due maintenance.
	MaintainEvery time.Duration
	// MaintainItems bounds the items of one maintenance or backfill command.
	MaintainItems uint32
	// Room returns a partition's room on disk. It must be fast. Nil means that there is always room.
	Room func(repository.PartitionID) maintenance.Room
	// DisksFull reports whether full disks keep a partition from committing. It is used only to explain a wait, and may be nil.
	DisksFull func(repository.PartitionID) bool
	// SettleWait is how long Service.Settle waits for the settlements of earlier packets. It then
	// answers UNAVAILABLE, but the settlement still takes effect after them.
	SettleWait time.Duration
	// StopVariant stops a group's variant in the whole cluster, if run still equals its
	// Variant.Run, and returns once that is committed. why is shown with the group's settings. If
	// nil, a failing variant is stopped on this node only.
	StopVariant func(ctx context.Context, group string, run uint64, why string) error
	// Groups lists the cluster's consumer groups, so that each has its metrics on every node. It may be nil.
	Groups func() []string
	// Namespaces names the namespaces in metrics and messages. It may be nil.
	Namespaces namespace.Names
	// Tracer records spans for the waiting time and the settlement of traced packets. If it is nil, tracing is off.
	Tracer timing.Tracer
	// Workers returns the workers of all nodes by group, at least for the given groups of one namespace,
	// to explain why a repository waits. The Service does not modify the result.
	// If nil, only this node's sessions are considered.
	Workers func(ctx context.Context, groups []string) map[string][]diagnosis.Worker
	// CallLeader calls a method of peerv1.Peer on a partition's leader. If this node is the leader, CallLeader makes no
	// call and returns true. If CallLeader is nil, this node must lead all partitions.
	CallLeader func(ctx context.Context, p repository.PartitionID, method string, request proto.Message, answer any) (local bool, err error)
	// NowMs returns the log time in Unix milliseconds. Nil means the wall clock.
	NowMs func() int64
	// Mono is the monotonic clock by which leases expire. It should skip pauses of this process, in
	// which no worker could renew or settle. Nil means the time since New.
	Mono func() time.Duration
}

// DefaultConfig returns the documented defaults.
func DefaultConfig() Config {
	return Config{
		WindowLanes: 1024, GrantBytes: 4 << 20, TakeBytes: 4 << 20, BacklogTurns: runtime.GOMAXPROCS(0), MaxCredit: 16_384,
		MaintainEvery: time.Second, MaintainItems: 1000, SettleWait: 5 * time.Second,
	}
}

// Validate returns all faults of c, joined.
func (c *Config) Validate() error {
	return check.Positive(map[string]int{
		"window lanes":         c.WindowLanes,
		"grant bytes":          int(c.GrantBytes),
		"take bytes":           c.TakeBytes,
		"backlog turns":        c.BacklogTurns,
		"largest credit":       c.MaxCredit,
		"maintenance interval": int(c.MaintainEvery),
		"maintenance items":    int(c.MaintainItems),
		"settle wait":          int(c.SettleWait),
	})
}
