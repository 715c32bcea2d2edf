// Package groupcontrol purges and seeks consumer groups. Start with control.go. It also ends waits and promotes
// repositories (expedite.go), lists what a group is working on (activity.go, position.go), and shows and
// manages its tenants (tenants.go, tenant_control.go). It counts what a change would destroy (loss.go).
//
// A purge and a seek begin with a count, which asks every partition's leader behind a read barrier. If a partition
// does not answer, nothing has changed yet, and the request is refused. Then each partition applies
// one mark, and its maintenance moves the lanes in bounded steps (actors/repository, Mark).
//
// The partitions apply their marks independently, so a failure can leave some without it. The caller
// then repeats the request.
package groupcontrol

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// Config has what Control needs from its node.
type Config struct {
	// Cluster is the cluster's id.
	Cluster string
	// Layout returns the cluster's partitions, and Partition this node's object for one of them.
	Layout    func() partition.Layout
	Partition func(repository.PartitionID) Partition
	// CallLeader calls a method of the peer port on a partition's leader. If that is this node, it
	// only returns local.
	CallLeader func(ctx context.Context, p repository.PartitionID, method string, req proto.Message, resp any) (local bool, err error)
	// Group returns the id of the group with this plain name in the namespace of ctx, or a refusal.
	Group func(ctx context.Context, name string) (repository.GroupID, error)
	// Settings returns the settings of a group, or zero if it does not exist.
	Settings func(repository.GroupID) repository.GroupConfig
	// WhyWaiting and RecheckTenants are as in delivery.Service.
	WhyWaiting     func(p repository.PartitionID, id repository.GroupID, tenant string) diagnosis.Limit
	RecheckTenants func(repository.GroupID)
	// Repository returns the stored name and the partition of the repository with this plain name, or a refusal.
	Repository func(ctx context.Context, name string) (stored string, p repository.PartitionID, err error)
	// Unordered finds the unordered packets of a name. If it is nil, a name selects only its own repository.
	Unordered api.UnorderedIndex
	// SpreadLevel returns once all partitions have a feature level that the cluster has reached.
	SpreadLevel func(ctx context.Context, level uint32) error
	// FeatureLevel returns the cluster's current level.
	FeatureLevel func() uint32
	// DoneRate returns the packets per second that a group has finished recently, or 0.
	DoneRate func(repository.GroupID) float64
	// NowMs returns the log time in Unix milliseconds.
	NowMs func() int64
}

// Control purges and seeks groups. It is safe for concurrent use.
type Control struct {
	cfg    Config
	leader leaderService
}

// New returns the Control of a node.
func New(cfg Config) *Control {
	return &Control{cfg: cfg, leader: leaderService{layout: cfg.Layout, partition: cfg.Partition, nowMs: cfg.NowMs}}
}

// PurgeGroup counts a group's packets, or removes those up to the mark of an earlier count. It blocks
// until all partitions have answered, for at most ten seconds.
func (c *Control) PurgeGroup(ctx context.Context, q *waystationv1.PurgeGroupRequest) (*waystationv1.PurgeGroupResponse, error) {
	id, err := c.cfg.Group(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	if q.GetMark() != "" {
		return c.purge(ctx, id, q.GetMark())
	}
	now, err := c.count(ctx, id)
	if err != nil {
		return nil, err
	}
	return &waystationv1.PurgeGroupResponse{Packets: now.packets, Counting: now.counting, Mark: now.encode(c.cfg.Cluster)}, nil
}

// checkMark returns the count that a mark encodes. salt is the argument with which it must have been encoded.
func (c *Control) checkMark(ctx context.Context, id repository.GroupID, mark, salt string) (*count, error) {
	then, ok := decodeCount(mark, salt)
	switch {
	case !ok || len(then.positions) < c.cfg.Layout().Initial:
		return nil, refuseMark("is incomplete, or was not made by this cluster for this purge")
	case then.group != id:
		return nil, refuseMark("belongs to another group, or to a deleted group of this name")
	}
	now, err := c.count(ctx, id)
	if err != nil {
		return nil, err
	}
	if then.isAfter(now, c.cfg.Layout().Initial) {
		return nil, refuseMark("lies in the future, as it can after a restore from a backup")
	}
	return then, nil
}

func (c *Control) purge(ctx context.Context, id repository.GroupID, mark string) (*waystationv1.PurgeGroupResponse, error) {
	then, err := c.checkMark(ctx, id, mark, c.cfg.Cluster)
	if err != nil {
		return nil, err
	}
	resp := &waystationv1.PurgeGroupResponse{Packets: then.packets, Counting: then.counting, Mark: mark, Purged: true}
	remedy := "the purge may take effect in some partitions: repeat the purge with the same mark"
	if err := c.mark(ctx, repository.Mark{Group: id, Kind: repository.MarkPurge}, then, remedy); err != nil {
		return nil, err
	}
	return resp, nil
}

func refuseMark(why string) error {
	return refuse.Invalid("mark", why+": count again, and pass the new mark unchanged")
}

// SeekGroup makes a group continue with the stored packets that were accepted at or after a time. It
// blocks until all partitions have answered, for at most ten seconds.
func (c *Control) SeekGroup(ctx context.Context, q *waystationv1.SeekGroupRequest) (*waystationv1.SeekGroupResponse, error) {
	x, err := c.planSeek(ctx, q)
	if err != nil {
		return nil, err
	}
	if x.atMs > 0 && x.atMs < x.nowMs && !q.GetAcceptLoss() { // a seek to now names what it drops, and so does a reset
		if err := RequireNoLoss(c.LossOf(ctx, &waystationv1.Loss{}, x.change(ctx, false))); err != nil {
			return nil, err
		}
	}
	rebuilds := x.resets && !q.GetRepeatEffects()
	if rebuilds && c.cfg.FeatureLevel() < feature.Rebuilds {
		return nil, refuse.Invalid("state", "reset would repeat sends and timers at this feature level: run `waystation upgrade`, or ask for that with repeat_effects")
	}
	if rebuilds { // wait until all partitions have the level too
		if err := c.cfg.SpreadLevel(ctx, feature.Rebuilds); err != nil {
			return nil, err
		}
	}
	at := time.UnixMilli(x.atMs).UTC()
	for i := range x.positions {
		x.positions[i] = position{timeMs: x.atMs}
	}
	remedy := fmt.Sprintf("the seek may take effect in some partitions: seek again to %s, which delivers their packets since then once more", at.Format(time.RFC3339Nano))
	if err := c.mark(ctx, repository.Mark{Group: x.group, Kind: repository.MarkSeek, ResetsState: x.resets, Rebuilds: rebuilds}, x.count, remedy); err != nil {
		return nil, err
	}
	return &waystationv1.SeekGroupResponse{To: timestamppb.New(at), Keep: durationpb.New(time.Duration(x.keepMs) * time.Millisecond)}, nil
}

// seek is a request that can reach its time.
type seek struct {
	*count
	atMs, nowMs int64
	resets      bool
}

func (x *seek) change(ctx context.Context, resets bool) *peerv1.CountChangeRequest {
	return &peerv1.CountChangeRequest{Namespace: uint32(namespace.FromContext(ctx).ID), Group: uint32(x.group), SeekMs: &x.atMs, ResetsState: resets}
}

// planSeek checks a request, and changes nothing.
func (c *Control) planSeek(ctx context.Context, q *waystationv1.SeekGroupRequest) (*seek, error) {
	if err := checkSeek(q); err != nil {
		return nil, err
	}
	id, err := c.cfg.Group(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	x := &seek{}
	if x.resets, err = resetsState(q.GetState(), c.cfg.Settings(id).Stateful); err != nil {
		return nil, err
	}
	if x.count, err = c.count(ctx, id); err != nil {
		return nil, err
	}
	// A leader's clock may be ahead of this node's, and a seek to now must pass all its packets.
	x.nowMs = max(c.cfg.NowMs(), x.latestMs()+1)
	if x.atMs, err = seekTime(q, x.nowMs); err != nil {
		return nil, err
	}
	return x, c.checkHistory(ctx, x)
}

// resetsState reads a seek's choice. A stateful group has no default, because either choice can spoil its states.
func resetsState(choice string, stateful bool) (bool, error) {
	switch {
	case choice == "" && stateful:
		return false, refuse.Invalid("state", "is missing, and the group is stateful: give keep to apply the packets to the present states, or reset to delete all states first")
	case choice != "" && choice != "keep" && choice != "reset":
		return false, refuse.Invalid("state", fmt.Sprintf("%.40q is unknown: want keep or reset", choice))
	}
	return choice == "reset" && stateful, nil
}

func checkSeek(q *waystationv1.SeekGroupRequest) error {
	switch to, ago := q.GetTo(), q.GetAgo(); {
	case to == nil && ago == nil:
		return refuse.Invalid("to", "is missing: give the time to continue from")
	case to != nil && ago != nil:
		return refuse.Invalid("ago", "replaces to: give one of the two")
	case to != nil && (to.CheckValid() != nil || to.GetSeconds() < 0):
		return refuse.Invalid("to", "must be a time since 1970")
	case ago != nil && (ago.CheckValid() != nil || ago.AsDuration() < 0):
		return refuse.Invalid("ago", "must not be negative")
	}
	return nil
}

// clockSlackMs is how far a caller's "now" may be ahead of the cluster's.
const clockSlackMs = 5000

// seekTime returns the log time that q asks for. It rounds up to the millisecond, so that the group
// gets no packet from before that time.
func seekTime(q *waystationv1.SeekGroupRequest, nowMs int64) (int64, error) {
	if q.GetAgo() != nil {
		return max(nowMs-q.GetAgo().AsDuration().Milliseconds(), 0), nil
	}
	atMs := q.GetTo().AsTime().Add(time.Millisecond - time.Nanosecond).UnixMilli()
	if atMs > nowMs+clockSlackMs {
		return 0, refuse.Invalid("to", fmt.Sprintf("lies in the future: the cluster's time is %s. To skip all packets, seek to now", time.UnixMilli(nowMs).UTC().Format(time.RFC3339)))
	}
	return min(atMs, nowMs), nil
}

// checkHistory refuses a seek to a time since which packets may have been deleted. A seek to earliest asks only for the stored
// packets, unless it deletes the states that all packets have built.
func (c *Control) checkHistory(ctx context.Context, x *seek) error {
	if x.nowMs-x.atMs <= int64(x.keepMs)+clockSlackMs || x.atMs == 0 && !x.resets {
		return nil
	}
	q := x.change(ctx, false)
	q.ChecksHistory = true
	answers, err := c.askAboutChange(ctx, q)
	deleted := int64(0)
	for _, a := range answers {
		deleted += a.value.GetDeletedSince()
	}
	if err != nil || deleted <= 0 {
		return err
	}
	keeps, other := "no settled packets", "earliest for all stored packets"
	if x.keepMs > 0 {
		keeps = "settled packets for only " + days.Format(time.Duration(x.keepMs)*time.Millisecond)
	}
	if x.resets {
		other = "earliest with the state keep"
	}
	return refuse.Invalid("to", fmt.Sprintf("packets since that time may have been deleted, because the namespace keeps %s. Nothing was changed: "+
		"seek to a later time, or to %s. `namespace set %s --keep DURATION` keeps packets from now on", keeps, other, namespace.FromContext(ctx).Name))
}

// count asks all partitions for the group's packets.
func (c *Control) count(ctx context.Context, id repository.GroupID) (*count, error) {
	answers, err := c.askLeaders(ctx, id)
	if err != nil {
		return nil, err
	}
	layout := c.cfg.Layout()
	sum := &count{group: id, positions: make([]position, layout.Count())}
	for _, a := range answers {
		x := a.value
		sum.packets, sum.counting = sum.packets+x.GetPackets(), sum.counting || x.GetCounting()
		sum.keepMs = max(sum.keepMs, x.GetKeepMs())
		for _, heir := range layout.Heirs(a.partition) {
			sum.positions[heir-layout.NextParent()] = position{x.GetIndex(), x.GetTimeMs()}
		}
	}
	return sum, nil
}

// askLeaders returns the group's count in each partition. After an error, some counts are empty or nil.
func (c *Control) askLeaders(ctx context.Context, id repository.GroupID) ([]answer[*peerv1.CountGroupResponse], error) {
	remedy := "nothing has changed: see `status`, and try again"
	return inAllPartitions(ctx, c, "did not answer", remedy, func(ctx context.Context, p repository.PartitionID) (*peerv1.CountGroupResponse, error) {
		req := &peerv1.CountGroupRequest{Partition: uint32(p), Group: uint32(id), Namespace: uint32(namespace.FromContext(ctx).ID)}
		return callLeader(ctx, c, req, peerv1.Peer_CountGroup_FullMethodName, c.leader.count)
	})
}

// mark makes every partition apply a mark at its position. All attempts carry the same request number, so a partition
// applies the mark once, even if its answer is lost. Its children remember the number too.
func (c *Control) mark(ctx context.Context, x repository.Mark, counted *count, remedy string) error {
	request := rand.Uint64() | 1 // never 0
	_, err := inAllPartitions(ctx, c, "did not confirm", remedy, func(ctx context.Context, p repository.PartitionID) (*peerv1.MarkGroupResponse, error) {
		at := counted.positionOf(p, c.cfg.Layout().Initial)
		req := &peerv1.MarkGroupRequest{
			Partition: uint32(p), Group: uint32(x.Group), Request: request, Kind: uint32(x.Kind), AtMs: at.timeMs, Index: at.index,
			ResetsState: x.ResetsState, Rebuilds: x.Rebuilds,
		}
		return callLeader(ctx, c, req, peerv1.Peer_MarkGroup_FullMethodName, func(ctx context.Context, q *peerv1.MarkGroupRequest) (*peerv1.MarkGroupResponse, error) {
			return &peerv1.MarkGroupResponse{}, c.leader.mark(ctx, q)
		})
	})
	return err
}
