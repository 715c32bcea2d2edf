package admin

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/admin/scheduler"
)

// scheduleReadTimeout limits how long a listing of schedules waits for the partitions' leaders. It
// then answers with what it has.
const scheduleReadTimeout = 2 * time.Second

func (a *Admin) newScheduleRunner() (*scheduler.Runner, error) {
	return scheduler.NewRunner(scheduler.RunnerConfig{
		Layout: a.Relay.Layout, Partition: func(id repository.PartitionID) scheduler.Partition { return a.Relay.Partition(id) },
		View: a.Meta.View, HandOver: a.Calls.HandOverSchedule, Fence: scheduleHost{a}.Fence, LastTimes: scheduleHost{a}.LastTimes,
		NowMs: a.Clock.NowMs, NamespaceName: a.NamespaceName, Logger: a.Logger,
	}, a.Registerer)
}

// scheduleHost implements scheduler.Cluster.
type scheduleHost struct{ admin *Admin }

// CurrentView implements scheduler.Cluster.
func (h scheduleHost) CurrentView(ctx context.Context, patient bool) (*meta.View, error) {
	for {
		v, err := h.admin.views.current(ctx)
		if err == nil || !patient {
			return v, err
		}
		if !cadence.Sleep(ctx, commandRetryDelay) { // meta may be electing a leader
			return nil, err
		}
	}
}

// Fence implements scheduler.Cluster.
func (h scheduleHost) Fence(ctx context.Context, revision uint64) error {
	return h.admin.broadcaster.broadcast(ctx, &peerv1.SpreadRequest{What: &peerv1.SpreadRequest_ScheduleRevision{ScheduleRevision: revision}})
}

// hasScheduleRevision reports whether a partition already refuses the packets of lower revisions.
func hasScheduleRevision(p *actors.Partition, revision uint64) bool {
	var have uint64
	err := p.View(func(m *repository.View) (err error) { have, err = m.ScheduleRevision(); return err })
	return err == nil && have >= revision
}

// PartitionOf implements scheduler.Cluster.
func (h scheduleHost) PartitionOf(repo []byte) repository.PartitionID {
	return h.admin.Relay.PartitionOf(repo)
}

// Limits implements scheduler.Cluster.
func (h scheduleHost) Limits(id namespace.ID) wire.Limits {
	record, _ := h.admin.Meta.View().NamespaceByID(id) // meta refuses a schedule of a deleted namespace
	c, _ := decodeNamespace(record)                    // unreadable settings are reported where they are applied
	return h.admin.limitsWithContent(c.PacketBytes)
}

// limitsWithContent returns the node's limits for packets, with a namespace's limit unless that is 0.
func (a *Admin) limitsWithContent(maxPacketBytes uint64) wire.Limits {
	l := a.Limits
	if maxPacketBytes > 0 {
		l.Content = int(min(uint64(l.Content), maxPacketBytes))
	}
	return l
}

// NowMs implements scheduler.Cluster.
func (h scheduleHost) NowMs() int64 { return h.admin.Clock.NowMs() }

// LastTimes implements scheduler.Cluster.
func (h scheduleHost) LastTimes(ctx context.Context, list []*meta.Schedule) map[uint64]repository.ScheduleTime {
	ctx, cancel := context.WithTimeout(ctx, scheduleReadTimeout)
	defer cancel()
	return scheduler.CollectTimes(h.admin.Relay.Layout(), list, func(q *peerv1.LastTimesRequest) []*peerv1.ScheduleTime { return h.askLeader(ctx, q) })
}

// askLeader returns nil if the partition's leader does not answer.
func (h scheduleHost) askLeader(ctx context.Context, q *peerv1.LastTimesRequest) []*peerv1.ScheduleTime {
	resp := &peerv1.LastTimesResponse{}
	local, err := h.admin.router.CallLeader(ctx, repository.PartitionID(q.GetPartition()), peerv1.Peer_LastTimes_FullMethodName, q, resp)
	if local {
		resp, err = h.admin.Peer.LastTimes(ctx, q)
	}
	if err != nil {
		return nil
	}
	return resp.GetTimes()
}

// LastTimes implements peerv1.PeerServer.
func (s *PeerService) LastTimes(ctx context.Context, q *peerv1.LastTimesRequest) (*peerv1.LastTimesResponse, error) {
	resp := &peerv1.LastTimesResponse{}
	p, leads := s.admin.ledPartition(q.GetPartition())
	if !leads {
		return resp, nil
	}
	if _, isHeir := s.admin.Relay.Layout().Parent(p.ID()); isHeir { // the time may be handed over, so a deposed leader must not answer
		if err := cadence.Await(ctx, p.Barrier); err != nil {
			return nil, err
		}
	}
	err := p.View(func(m *repository.View) error {
		for _, id := range q.GetIds() {
			t, err := m.ScheduleTime(id)
			if err != nil {
				return err
			}
			resp.Times = append(resp.Times, &peerv1.ScheduleTime{Id: id, AtMs: t.AtMs, Local: t.Local})
		}
		return nil
	})
	return resp, err
}
