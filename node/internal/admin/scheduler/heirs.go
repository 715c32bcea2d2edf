package scheduler

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// publishes reports whether a schedule belongs to this partition. A split does not change meta's record of a schedule. Both
// children get its last time, and the child that has the schedule's repository continues.
func (p *partitionRunner) publishes(l partition.Layout, s *meta.Schedule) bool {
	id, recorded := p.partition.ID(), partition.ID(s.Partition)
	if id == recorded || !l.Descends(id, recorded) {
		return id == recorded
	}
	d, _ := decode(s) // the heir that gets an unreadable schedule reports the error
	return l.Owns(id, partition.HashString(p.cfg.View().Cluster.HashSeed, namespace.Of(s.Name).Qualify(d.GetPacket().GetRepoId())))
}

var errHeirSilent = errors.New("a partition has not reported a schedule's last time")

// handOverForHeirs ends the moves away from partitions that have been split. Meta does not know a schedule's former repository, so any
// heir may have published last. The lowest heir therefore stops all of them from publishing, and hands over the latest of their times.
func (p *partitionRunner) handOverForHeirs(ctx context.Context, list []*meta.Schedule) error {
	l := p.cfg.Layout()
	list = slices.DeleteFunc(list, func(s *meta.Schedule) bool { return l.Heirs(partition.ID(s.From))[0] != p.partition.ID() })
	if len(list) == 0 {
		return nil
	}
	if err := p.cfg.Fence(ctx, p.revision); err != nil {
		return err
	}
	times := p.cfg.LastTimes(ctx, list)
	for _, s := range list {
		stored, ok := times[s.ID]
		if !ok {
			return errHeirSilent
		}
		if err := p.handOverTime(ctx, s, lastTime(s, stored)); err != nil {
			return err
		}
	}
	return nil
}

// CollectTimes returns the stored times of schedules, by id. It calls ask concurrently, once for each partition that may store one of
// them. If a schedule's partition has been split, the result has the latest time of all heirs, or none if one of them has not answered.
func CollectTimes(l partition.Layout, list []*meta.Schedule, ask func(*peerv1.LastTimesRequest) []*peerv1.ScheduleTime) map[uint64]repository.ScheduleTime {
	requests, unanswered := map[partition.ID]*peerv1.LastTimesRequest{}, map[uint64]int{}
	for _, s := range list {
		recorded := s.Partition
		if s.Moving {
			recorded = s.From
		}
		for _, p := range l.Heirs(partition.ID(recorded)) {
			if requests[p] == nil {
				requests[p] = &peerv1.LastTimesRequest{Partition: uint32(p)}
			}
			requests[p].Ids = append(requests[p].Ids, s.ID)
			unanswered[s.ID]++
		}
	}
	times := map[uint64]repository.ScheduleTime{}
	for _, t := range slices.Concat(parallel.Each(slices.Collect(maps.Values(requests)), ask)...) {
		if unanswered[t.GetId()]--; t.GetAtMs() >= times[t.GetId()].AtMs {
			times[t.GetId()] = repository.ScheduleTime{AtMs: t.GetAtMs(), Local: t.GetLocal()}
		}
	}
	maps.DeleteFunc(times, func(id uint64, _ repository.ScheduleTime) bool { return unanswered[id] > 0 })
	return times
}
