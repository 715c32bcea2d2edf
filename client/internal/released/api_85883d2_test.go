package main

import (
	"context"
	"iter"
	"log/slog"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

// The additions of commit 85883d2 to package client. Together with api_test.go, this is its whole
// API at that commit.
func _() {
	is[func(func(context.Context, []*client.Delivery) error) client.BatchHandler](client.AllOrNothing)
	is[func(context.Context, client.DeadLetterQuery) iter.Seq2[client.DeadLetter, error]](new(client.Client).AllDeadLetters)
	is[func(context.Context, string, uint64) iter.Seq2[client.StoredPacket, error]](new(client.Client).AllPackets)
	is[func(context.Context, string, client.GroupSettings) (*client.GroupInfo, error)](new(client.Client).CreateGroup)
	is[func(context.Context, string) error](new(client.Client).DeleteGroup)
	is[func(context.Context, string, string, uint64) error](new(client.Client).DiscardDeadLetter)
	is[func(context.Context, string) (*client.GroupInfo, error)](new(client.Client).Group)
	is[func(context.Context) ([]client.GroupInfo, error)](new(client.Client).ListGroups)
	is[func(context.Context, string, string, uint64) error](new(client.Client).RedriveDeadLetter)
	is[func(context.Context, string, client.GroupSettings) (*client.GroupInfo, error)](new(client.Client).UpdateGroup)
	isComparable[client.ClusterEvent]()
	is[time.Time](client.ClusterEvent{}.At)
	is[string](client.ClusterEvent{}.Cause)
	is[uint32](client.ClusterEvent{}.Count)
	is[string](client.ClusterEvent{}.Name)
	is[string](client.ClusterEvent{}.Node)
	is[[]client.ClusterEvent](client.ClusterInfo{}.Events)
	is[uint64](client.DeadLetter{}.FirstSequence)
	is[func() string](client.DeadLetter{}.Key)
	is[string](client.DeadLetter{}.Worker)
	is[string](client.DeadLetter{}.WorkerVersion)
	is[uint64](client.Delivery{}.FirstSequence)
	is[func() string](new(client.Delivery).Key)
	is[error](client.ErrGroupExists)
	is[error](client.ErrResultTooLarge)
	is[error](client.ErrWindowFull)
	is[string](client.Failure{}.Worker)
	is[string](client.Failure{}.WorkerVersion)
	is[uint64](client.GroupCursor{}.DeadLetters)
	is[bool](client.GroupCursor{}.DeadLettersCapped)
	is[string](client.GroupCursor{}.LastError)
	is[float64](client.GroupCursor{}.Rate)
	is[client.LaneStatus](client.GroupCursor{}.Status)
	is[bool](client.GroupCursor{}.WaitingCapped)
	is[string](client.GroupCursor{}.Worker)
	is[string](client.GroupInfo{}.Name)
	is[client.GroupSettings](client.GroupInfo{}.Settings)
	is[string](client.GroupInfo{}.VariantStopped)
	is[uint32](client.GroupInfo{}.Version)
	is[*time.Duration](client.GroupSettings{}.BackoffBase)
	is[*time.Duration](client.GroupSettings{}.BackoffMax)
	is[map[string]time.Duration](client.GroupSettings{}.KindResultTTL)
	is[*time.Duration](client.GroupSettings{}.Lease)
	is[*int](client.GroupSettings{}.MaxAttempts)
	is[*int](client.GroupSettings{}.MaxBatch)
	is[*string](client.GroupSettings{}.OrderPolicy)
	is[*int](client.GroupSettings{}.RateLimit)
	is[*time.Duration](client.GroupSettings{}.ResultTTL)
	is[*string](client.GroupSettings{}.Start)
	is[*string](client.GroupSettings{}.Strategy)
	is[*time.Duration](client.GroupSettings{}.TimeToLive)
	is[*string](client.GroupSettings{}.Variant)
	is[*string](client.GroupSettings{}.VariantMatch)
	is[*int](client.GroupSettings{}.VariantMaxFailures)
	is[*int](client.GroupSettings{}.VariantShare)
	is[*int](client.GroupSettings{}.WorkerRate)
	is[*int](client.GroupSettings{}.WorkerRateMin)
	isComparable[client.LaneStatus]()
	is[string](client.LaneStatus{}.Reason)
	is[string](client.LaneStatus{}.Remedy)
	is[time.Time](client.LaneStatus{}.Since)
	is[string](client.LaneStatus{}.Text)
	is[time.Time](client.LaneStatus{}.Until)
	is[func(client.PublishEvent)](client.Observer{}.OnPublished)
	is[func(client.WorkEvent)](client.Observer{}.OnWorked)
	is[client.Option](nil)
	_ = holds{false: 0, client.PublishAccepted == client.PublishOutcome("accepted"): 0}
	_ = holds{false: 0, client.PublishDuplicate == client.PublishOutcome("duplicate"): 0}
	isComparable[client.PublishEvent]()
	is[int](client.PublishEvent{}.Bytes)
	is[context.Context](client.PublishEvent{}.Context)
	is[time.Duration](client.PublishEvent{}.Duration)
	is[error](client.PublishEvent{}.Err)
	is[string](client.PublishEvent{}.Kind)
	is[client.PublishOutcome](client.PublishEvent{}.Outcome)
	is[string](client.PublishEvent{}.PacketID)
	is[string](client.PublishEvent{}.RepoID)
	is[uint64](client.PublishEvent{}.Sequence)
	is[time.Time](client.PublishEvent{}.Start)
	is[string](client.PublishEvent{}.Traceparent)
	_ = holds{false: 0, client.PublishFailed == client.PublishOutcome("failed"): 0}
	_ = (*string)(new(client.PublishOutcome))
	isComparable[client.PublishOutcome]()
	_ = holds{false: 0, client.PublishUnknown == client.PublishOutcome("unknown"): 0}
	is[bool](client.RepositoryInfo{}.Full)
	is[func() client.WorkOption](client.WithExistingGroup)
	_ = holds{false: 0, client.WorkDead == client.WorkOutcome("dead"): 0}
	_ = holds{false: 0, client.WorkDone == client.WorkOutcome("done"): 0}
	isComparable[client.WorkEvent]()
	is[*client.Delivery](client.WorkEvent{}.Delivery)
	is[time.Duration](client.WorkEvent{}.Duration)
	is[error](client.WorkEvent{}.Err)
	is[string](client.WorkEvent{}.Group)
	is[client.WorkOutcome](client.WorkEvent{}.Outcome)
	is[error](client.WorkEvent{}.SettleErr)
	is[time.Time](client.WorkEvent{}.Start)
	is[string](client.WorkEvent{}.Worker)
	_ = holds{false: 0, client.WorkInterrupted == client.WorkOutcome("interrupted"): 0}
	is[client.WorkOption](nil)
	_ = (*string)(new(client.WorkOutcome))
	isComparable[client.WorkOutcome]()
	_ = holds{false: 0, client.WorkRetry == client.WorkOutcome("retry"): 0}
	_ = holds{false: 0, client.WorkUnsettled == client.WorkOutcome("unsettled"): 0}
}

// The API of package clienttest at commit 85883d2.
func _() {
	is[func(testing.TB, ...clienttest.Option) *clienttest.Relay](clienttest.New)
	is[clienttest.Option](nil)
	is[func() string](new(clienttest.Relay).Addr)
	is[func(testing.TB, ...client.Option) *client.Client](new(clienttest.Relay).Client)
	is[func() error](new(clienttest.Relay).Close)
	is[func() client.Option](new(clienttest.Relay).DialOption)
	is[func(...clienttest.Option) (*clienttest.Relay, error)](clienttest.Start)
	is[func(*slog.Logger) clienttest.Option](clienttest.WithLogger)
	is[func() clienttest.Option](clienttest.WithLoopback)
}
