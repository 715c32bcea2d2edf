package demand

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/member/peers"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// leader leads one partition, in which the group with the id n has the demand n × factor.
type leader struct {
	grpc.ClientConnInterface
	partition repository.PartitionID
	factor    uint64
	fail      func(ctx context.Context, call int64) error // may be nil
	calls     atomic.Int64
}

func (l *leader) CountDemands(queries []*peerv1.DemandQuery) *peerv1.CountDemandResponse {
	out := &peerv1.CountDemandResponse{Partitions: []uint32{uint32(l.partition)}}
	for _, q := range queries {
		n := uint64(q.Group) * l.factor
		out.Groups = append(out.Groups, &peerv1.GroupDemand{Repositories: n, Active: n > 0})
	}
	return out
}

func (l *leader) Invoke(ctx context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	if call := l.calls.Add(1); l.fail != nil {
		if err := l.fail(ctx, call); err != nil {
			return err
		}
	}
	answer, err := New(l, nil, nil).CountDemand(ctx, request.(*peerv1.CountDemandRequest))
	proto.Merge(response.(proto.Message), answer)
	return err
}

// others is a Cluster whose groups are named by their ids.
type others []grpc.ClientConnInterface

func (o others) Leaders() peers.Nodes {
	return peers.Nodes{IDs: []identity.NodeID{{0}, {1}, {2}}, Client: func(n identity.NodeID) (peerv1.PeerClient, error) {
		return peerv1.NewPeerClient(o[n[0]-1]), nil
	}}
}

func (others) GroupID(_ context.Context, name string) (repository.GroupID, error) {
	id, err := strconv.Atoi(name)
	return repository.GroupID(id), err
}

// withMeter runs test on a node whose partition has the factor 1. A second leader has 2, and third has 10.
func withMeter(t *testing.T, fail func(context.Context, int64) error, test func(t *testing.T, m *Meter, third *leader)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		third := &leader{partition: 2, factor: 10, fail: fail}
		m := New(&leader{factor: 1}, others{&leader{partition: 1, factor: 2}, third}, func() partition.Layout { return partition.Layout{Initial: 3} })
		ctx, stop := context.WithCancel(t.Context())
		go m.Run(ctx)
		test(t, m, third)
		stop()
		<-m.stopped
		if _, err := m.Measure(t.Context(), "12345", false); !errors.Is(err, refuse.Stopping) {
			t.Errorf("after the stop: %v", err)
		}
	})
}

func wantDemand(t *testing.T, m *Meter, group int, want uint64) {
	t.Helper()
	if d, err := m.Measure(t.Context(), strconv.Itoa(group), false); err != nil || d.Repositories != want || d.Active != (want > 0) {
		t.Errorf("group %d: %+v, %v; want %d", group, d, err, want)
	}
}

func TestThousandsOfCallersShareOneCallToEachLeader(t *testing.T) {
	withMeter(t, nil, func(t *testing.T, m *Meter, third *leader) {
		var callers sync.WaitGroup
		for group := range 2000 {
			callers.Go(func() {
				wantDemand(t, m, group, 13*uint64(group))
				wantDemand(t, m, group, 13*uint64(group))
			})
		}
		callers.Wait()
		time.Sleep(time.Hour)
		if n := third.calls.Load(); n != 1 {
			t.Errorf("%d calls, want 1", n)
		}
		third.factor = 0
		wantDemand(t, m, 1, 3)
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.latest) != 1 {
			t.Errorf("%d answers are kept, want 1", len(m.latest))
		}
	})
}

func TestMissingPartitionNeverLooksLikeNoWork(t *testing.T) {
	for cause, fail := range map[string]func(context.Context, int64) error{
		"1 of 3 partitions have no leader": func(context.Context, int64) error { return status.Error(codes.Unavailable, "") },
		"no leader that answers":           func(ctx context.Context, _ int64) error { <-ctx.Done(); return ctx.Err() },
	} {
		withMeter(t, fail, func(t *testing.T, m *Meter, third *leader) {
			_, err := m.Measure(t.Context(), "0", false)
			if r, ok := errors.AsType[*refuse.Refusal](err); !ok || r.Code != refuse.CodeUnavailable || !strings.Contains(r.Message, cause) {
				t.Errorf("got %v, want UNAVAILABLE with %q", err, cause)
			}
			before := third.calls.Load()
			wantDemand(t, m, 1, 5) // 3 in two partitions, so 4.5 in three
			if n := third.calls.Load() - before; n != 1 {
				t.Errorf("%d calls in a round during an outage, want 1", n)
			}
		})
	}
}

func TestHandoverCausesNoError(t *testing.T) {
	withMeter(t, func(_ context.Context, call int64) error {
		if call == 1 {
			return status.Error(codes.Unavailable, "")
		}
		return nil
	}, func(t *testing.T, m *Meter, _ *leader) { wantDemand(t, m, 0, 0) })
}

func TestCallerThatLeavesDoesNotEndTheRound(t *testing.T) {
	withMeter(t, nil, func(t *testing.T, m *Meter, _ *leader) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := m.Measure(ctx, "1", false); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		wantDemand(t, m, 1, 13)
	})
}

func TestMaxInFlightCapsTheDemand(t *testing.T) {
	x := newTally(partition.Layout{Initial: 2}, 1)
	for p := range uint32(2) {
		x.add(&peerv1.CountDemandResponse{Partitions: []uint32{p}, Groups: []*peerv1.GroupDemand{{Repositories: 3, Active: true, MaxInFlight: 4}}})
		testkit.Equal(t, "repositories", testkit.Must(x.estimate(0)).GetRepositories(), uint64(4))
	}
}

func TestDemandDuringADoubling(t *testing.T) {
	x := newTally(partition.Layout{Initial: 2, Splits: 1}, 1)
	add := func(repositories uint64, ids ...uint32) uint64 {
		x.add(&peerv1.CountDemandResponse{Partitions: ids, Groups: []*peerv1.GroupDemand{{Repositories: repositories, Active: true}}})
		return testkit.Must(x.estimate(0)).GetRepositories()
	}
	testkit.Equal(t, "from a quarter of the hashes", add(10, 2), uint64(40))
	testkit.Equal(t, "with the answer of its parent's deposed leader", add(50, 0), uint64(40))
	testkit.Equal(t, "from all", add(33, 3, 1), uint64(43))
}
