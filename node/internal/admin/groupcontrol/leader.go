package groupcontrol

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// Partition is what Control needs from a partition; *actors.Partition implements it. Barrier and
// Command fail unless this node leads.
type Partition interface {
	View(f func(m *repository.View) error) error
	ViewSnapshotOf(scope repository.Scope, f func(m *repository.View) error) error
	Payload(ref repository.Ref, dst []byte) ([]byte, error)
	Barrier(done func(error))
	Command(add func(*repository.EntryBuilder), done func(*repository.Results, error))
}

// leaderService counts and marks in the partitions that this node leads.
type leaderService struct {
	layout    func() partition.Layout
	partition func(repository.PartitionID) Partition
	nowMs     func() int64
}

// CountGroup implements peerv1.PeerServer.
func (c *Control) CountGroup(ctx context.Context, q *peerv1.CountGroupRequest) (*peerv1.CountGroupResponse, error) {
	resp, err := c.leader.count(ctx, q)
	return resp, api.GRPCError(err)
}

// MarkGroup implements peerv1.PeerServer.
func (c *Control) MarkGroup(ctx context.Context, q *peerv1.MarkGroupRequest) (*peerv1.MarkGroupResponse, error) {
	return &peerv1.MarkGroupResponse{}, api.GRPCError(c.leader.mark(ctx, q))
}

var (
	refusedKind    = refuse.Invalid("kind", "is neither a seek nor a purge")
	refusedNoGroup = &refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: time.Second, Message: "the group is being created or deleted"}
	refusedPending = &refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: time.Second, Message: "earlier seeks and purges of the group have not ended yet"}
)

// live returns a partition that another node has named. That node may know another layout, so the refusal is retriable.
func (s *leaderService) live(id uint32) (Partition, error) {
	if l := s.layout(); id >= uint32(l.End()) || l.IsRetired(partition.ID(id)) {
		return nil, refuse.NotLeader
	}
	return s.partition(partition.ID(id)), nil
}

// current returns a partition that this node leads, once its state includes all that was committed before the call.
func (s *leaderService) current(ctx context.Context, id uint32) (Partition, error) {
	p, err := s.live(id)
	if err != nil {
		return nil, err
	}
	return p, cadence.Await(ctx, p.Barrier)
}

func (s *leaderService) count(ctx context.Context, q *peerv1.CountGroupRequest) (resp *peerv1.CountGroupResponse, err error) {
	p, err := s.current(ctx, q.GetPartition())
	if err != nil {
		return nil, err
	}
	err = p.View(func(m *repository.View) error {
		x, ok := m.GroupProgress(repository.GroupID(q.GetGroup()))
		if !ok {
			return refusedNoGroup
		}
		_, limits, _ := m.Namespace(namespace.ID(q.GetNamespace())) // it exists, because its group does
		resp = &peerv1.CountGroupResponse{Packets: x.Unsettled, Counting: !x.Final, KeepMs: limits.KeepMs, Index: x.Index, TimeMs: x.AtMs}
		resp.Held, resp.HeldUntilMs = s.hold(m, repository.PartitionID(q.GetPartition()), repository.GroupID(q.GetGroup()))
		shared, use := m.SharedUse(repository.GroupID(q.GetGroup()), s.nowMs())
		resp.SharedUse = describeUse(shared, &use, s.nowMs())
		return nil
	})
	s.awaitTime(resp.GetTimeMs() + 1) // a packet redriven after this count needs a later time, so that the purge skips it
	return resp, err
}

// maxClockWaitMs limits how long CountGroup and MarkGroup wait for the clock to reach a given time.
const maxClockWaitMs = 100

func (s *leaderService) awaitTime(atMs int64) {
	time.Sleep(time.Duration(min(atMs-s.nowMs(), maxClockWaitMs)) * time.Millisecond)
}

func (s *leaderService) mark(ctx context.Context, q *peerv1.MarkGroupRequest) error {
	if kind := q.GetKind(); kind != uint32(repository.MarkSeek) && kind != uint32(repository.MarkPurge) {
		return refusedKind
	}
	p, err := s.live(q.GetPartition())
	if err != nil {
		return err
	}
	// Apply limits the time to that of its entry. A seek to now must also pass the packets of the current
	// millisecond, and those of a leader whose clock is slightly behind the caller's.
	s.awaitTime(q.GetAtMs())
	x := &repository.Mark{Group: repository.GroupID(q.GetGroup()), Request: q.GetRequest(), Kind: repository.MarkKind(q.GetKind()), AtMs: q.GetAtMs(), Index: q.GetIndex()}
	x.ResetsState, x.Rebuilds = q.GetResetsState(), q.GetRebuilds()
	return storeMark(ctx, p, x)
}

// storeMark returns once a partition has stored a mark, and has had some time to move the lanes.
func storeMark(ctx context.Context, p Partition, x *repository.Mark) error {
	err := cadence.Await(ctx, func(done func(error)) {
		p.Command(func(e *repository.EntryBuilder) { e.AddMark(x) }, func(_ *repository.Results, err error) { done(err) })
	})
	if err != nil {
		return err
	}
	if err := p.View(func(m *repository.View) error { return checkStored(m, x) }); err != nil {
		return err
	}
	awaitWalk(ctx, p, x.Group)
	return nil
}

const (
	// maxWalkWait is how long a seek or purge waits for its walk. It leaves half of attemptTimeout for the mark.
	maxWalkWait = attemptTimeout / 2
	walkPoll    = 2 * time.Millisecond
)

// awaitWalk waits briefly until a group's lanes have moved. A lane is not granted before that, so a pull without a wait would miss a
// packet that the caller sends next.
func awaitWalk(ctx context.Context, p Partition, g repository.GroupID) {
	ctx, cancel := context.WithTimeout(ctx, maxWalkWait)
	defer cancel()
	isWalking := func(m *repository.View) bool {
		x, _ := m.GroupProgress(g)
		return x.Walking
	}
	for repository.Read(p, isWalking) {
		if !cadence.Sleep(ctx, walkPoll) {
			return
		}
	}
}

// checkStored returns the reason why Apply has ignored a mark, or nil.
func checkStored(m *repository.View, x *repository.Mark) error {
	if m.HasMark(x.Group, x.Request) {
		return nil
	}
	if _, ok := m.GroupProgress(x.Group); !ok {
		return refusedNoGroup
	}
	return refusedPending
}
