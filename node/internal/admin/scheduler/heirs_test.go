package scheduler

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// In this layout, the heirs of partition 0 are 6, 7 and 3.
var threeSplits = partition.Layout{Initial: 2, Splits: 3}

type namedPartition struct {
	Partition
	id partition.ID
}

func (p namedPartition) ID() partition.ID { return p.id }

func loaded(cfg RunnerConfig, id partition.ID, s *meta.Schedule) *partitionRunner {
	cfg.Layout = func() partition.Layout { return threeSplits }
	cfg.View = func() *meta.View { return &meta.View{Cluster: meta.Cluster{HashSeed: 9}} }
	p := &partitionRunner{Runner: &Runner{cfg: cfg}, partition: namedPartition{id: id}}
	p.load(1, &meta.Schedules{Revision: 5, List: []*meta.Schedule{s}})
	return p
}

func TestOnlyTheHeirWithTheRepositoryPublishes(t *testing.T) {
	for i := range 30 {
		ns, repo := namespace.ID(i%3), fmt.Sprint("r", i)
		owner := threeSplits.Of(partition.HashString(9, ns.Qualify(repo)))
		s := &meta.Schedule{
			Name: ns.Qualify("s"), Partition: uint16(owner.AncestorIn(partition.Layout{Initial: 2})),
			Definition: testkit.Must(proto.Marshal(&waystationv1.ScheduleDefinition{Packet: &waystationv1.CodePacket{RepoId: repo}})),
		}
		for id := range threeSplits.Live() {
			testkit.Equal(t, fmt.Sprint(repo, " in partition ", id), len(loaded(RunnerConfig{}, id, s).entries) == 1, id == owner)
		}
	}
}

func TestHeirsHandOverTheirLatestTimeOnce(t *testing.T) {
	s, stored := &meta.Schedule{ID: 1, Partition: 4, Moving: true, From: 0}, map[uint32]int64{6: 10, 7: 30}
	var steps []string
	cfg := RunnerConfig{
		Fence: func(_ context.Context, revision uint64) error {
			steps = append(steps, fmt.Sprint("fence ", revision))
			return nil
		},
		LastTimes: func(_ context.Context, list []*meta.Schedule) map[uint64]repository.ScheduleTime {
			steps = append(steps, "read")
			return CollectTimes(threeSplits, list, func(q *peerv1.LastTimesRequest) []*peerv1.ScheduleTime {
				if ms, ok := stored[q.GetPartition()]; ok {
					return []*peerv1.ScheduleTime{{Id: 1, AtMs: ms}}
				}
				return nil
			})
		},
		HandOver: func(_ context.Context, x meta.HandOverSchedule) error {
			steps = append(steps, fmt.Sprint("hand over ", x.LastMs))
			return nil
		},
	}
	lowest := loaded(cfg, 6, s)
	testkit.Equal(t, "while an heir is silent", lowest.handOverForHeirs(t.Context(), lowest.leaving), errHeirSilent)
	steps, stored[3] = nil, 0
	for id := range threeSplits.Live() {
		p := loaded(cfg, id, s)
		testkit.Equal(t, "keeps the time", len(p.leaving) == 1, threeSplits.Descends(id, 0))
		testkit.NoError(t, p.handOverForHeirs(t.Context(), p.leaving))
	}
	testkit.Equal(t, "steps", steps, []string{"fence 5", "read", "hand over 30"})
}
