package flow_test

import (
	"context"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/admin/flow"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// node runs a Tracker for one partition. Its groups are numbered from 1, and all have the same samples.
type node struct {
	*flow.Tracker
	disk vfs.FS
	log  testkit.Buffer
	stop func()

	mu     sync.Mutex
	groups uint32
	sample *peerv1.SampledFlow // nil: the partition has no leader
	group  flow.Group
	offset time.Duration // added to the node's clock
}

func withNode(t *testing.T, test func(t *testing.T, n *node)) {
	testkit.Bubble(t, func(t *testing.T) {
		n := &node{disk: vfs.NewMem(), groups: 1, group: flow.Group{Name: namespace.ID(200).Qualify("ci")}}
		n.start()
		defer func() { n.stop() }()
		time.Sleep(2 * time.Second) // this offset makes each call of n.run cover whole minutes
		test(t, n)
	})
}

func (n *node) start() {
	self := identity.NodeID{1}
	n.Tracker = flow.New(flow.Config{
		Layout: func() partition.Layout { return partition.Layout{Initial: 1} },
		Sample: n.takeSample, Disk: n.disk, Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Leaders:   func() peers.Nodes { return peers.Nodes{IDs: []identity.NodeID{self}, Self: self} },
		Others:    func() peers.Nodes { return peers.Nodes{} },
		Group:     func(repository.GroupID) (g flow.Group) { n.locked(func() { g = n.group }); return g },
		WallClock: func() (now time.Time) { n.locked(func() { now = time.Now().Add(n.offset) }); return now },
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	n.stop = func() { cancel(); running.Wait() }
	synctest.Wait()
}

func (n *node) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *node) takeSample() *peerv1.SampleFlowsResponse {
	n.mu.Lock()
	defer n.mu.Unlock()
	out, x := &peerv1.SampleFlowsResponse{}, n.sample
	if x == nil {
		return out
	}
	out.Partitions = []uint32{0}
	for id := range n.groups {
		out.Groups = append(out.Groups, &peerv1.SampledFlow{Group: id + 1, Arrived: x.Arrived, Stable: x.Stable, Unsettled: x.Unsettled, Repositories: x.Repositories})
	}
	return out
}

func (n *node) run(minutes int, sample *peerv1.SampledFlow) {
	n.locked(func() { n.sample = sample })
	time.Sleep(time.Duration(minutes) * time.Minute)
}

// demands returns the demand of each minute in a group's history. A minute without a value yields -1.
func (n *node) demands(id repository.GroupID) (list []float64) {
	past, _ := n.History(id)
	for _, m := range past {
		if m.Demand == nil {
			list = append(list, -1)
		} else {
			list = append(list, math.Round(m.GetDemand()))
		}
	}
	return list
}

// sample returns a measurement in which each packet takes two seconds.
func sample(arrived, done float32, unsettled, repositories uint64) *peerv1.SampledFlow {
	return &peerv1.SampledFlow{Arrived: arrived, Stable: &peerv1.SampledWork{Done: done, Busy: 2 * done}, Unsettled: unsettled, Repositories: repositories}
}

func TestDemandDoesNotDependOnTheWorkers(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.run(1, sample(10, 10, 20, 20))   // enough workers
		n.run(1, sample(10, 1, 500, 500))  // too few workers
		n.run(1, sample(10, 0, 1100, 900)) // no workers
		n.run(1, sample(10, 28, 20, 400))  // enough workers to clear the backlog
		testkit.Equal(t, "demands", n.demands(1), []float64{20, 20, 20, 20})
	})
}

func TestFewRepositoriesSpreadABurstOverTime(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.run(1, sample(5, 0.5, 270, 4)) // 600 seconds of work arrive for one worker
		n.run(3, sample(0, 0.5, 200, 4))
		testkit.Equal(t, "demands", n.demands(1), []float64{4, 4, 2, 0})
	})
}

func TestOutagesAndPausesAreGaps(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.run(1, sample(10, 10, 20, 20))
		n.run(2, nil)
		_, ok := n.Rates(1)
		testkit.Equal(t, "rates in an outage", ok, false)
		n.locked(func() { n.group.Paused = true })
		n.run(1, sample(10, 0, 600, 0))
		_, ok = n.Peak(1, flow.Horizon)
		testkit.Equal(t, "a forecast in a pause", ok, false)
		n.locked(func() { n.group.Paused, n.group.MaxInFlight = false, 15 })
		n.run(1, sample(10, 10, 600, 600))
		testkit.Equal(t, "demands", n.demands(1), []float64{20, -1, 20})
		peak, _ := n.Peak(1, flow.Horizon)
		testkit.Equal(t, "the forecast with max_in_flight", peak, 15)
	})
}

func TestAClockThatIsSetBackRepeatsNoMinute(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.run(10, sample(10, 10, 20, 20))
		n.locked(func() { n.offset = -8 * time.Minute })
		n.run(2, sample(5, 5, 10, 10))
		testkit.Equal(t, "demands", n.demands(1), []float64{20, 20, 10, 10})
	})
}

func TestTheHistoryOfADeletedGroupIsDropped(t *testing.T) {
	for _, g := range []flow.Group{{Deleted: true}, {Name: "another"}} {
		withNode(t, func(t *testing.T, n *node) {
			n.run(1, sample(10, 10, 20, 20))
			n.locked(func() { n.group, n.groups = g, 0 })
			n.run(1, sample(0, 0, 0, 0))
			page := testkit.Must(n.CopyFlows(t.Context(), &peerv1.CopyFlowsRequest{}))
			testkit.Equal(t, "histories", len(page.GetGroups()), 0)
		})
	}
}

func TestHistoriesSurviveARestartAndADamagedFileIsDropped(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		const groups = 150 // enough groups to fill several pages
		n.locked(func() { n.groups = groups })
		n.run(2, sample(10, 10, 20, 20))
		n.stop()
		saved := testkit.Must(io.ReadAll(testkit.Must(n.disk.Open("group-history"))))
		time.Sleep(3 * time.Minute)
		n.start()
		testkit.Equal(t, "demands", n.demands(groups), []float64{20, 20})
		peak, _ := n.Peak(groups, flow.Horizon)
		testkit.Equal(t, "forecast", math.Round(peak), 20)
		r := rand.New(rand.NewPCG(1, 0))
		const gzipHeader = 10 // damage in the header may go unnoticed, because no checksum covers its timestamp
		for i := range 20 {
			n.stop()
			damaged, at := append([]byte(nil), saved...), gzipHeader+r.IntN(len(saved)-gzipHeader)
			if damaged[at] ^= 0xff; i%2 == 0 {
				damaged = damaged[:at]
			}
			f := testkit.Must(n.disk.Create("group-history", vfs.WriteCategoryUnspecified))
			testkit.Must(f.Write(damaged))
			testkit.NoError(t, f.Close())
			n.start()
			testkit.Equal(t, "demands, warnings", []int{len(n.demands(1)), strings.Count(n.log.String(), "history is dropped")}, []int{0, i + 1})
		}
	})
}

func TestAFullDiskKeepsTheOldFileAndNoPartOfTheNewOne(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.run(1, sample(10, 10, 20, 20))
		n.stop()
		disk := n.disk
		n.disk = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite {
				return syscall.ENOSPC
			}
			return nil
		}))
		n.start()
		n.stop()
		testkit.Equal(t, "warnings", strings.Count(n.log.String(), "history is not saved"), 1)
		testkit.Equal(t, "files", testkit.Must(disk.List("")), []string{"group-history"})
		n.start()
		testkit.Equal(t, "demands", n.demands(1), []float64{20})
	})
}

func TestOutlook(t *testing.T) {
	for _, c := range []struct {
		done, failed, growth float64
		waiting, inFlight    uint64
		state                string
		catchUp              time.Duration
	}{
		{state: flow.KeepingUp},
		{inFlight: 1, state: flow.KeepingUp},
		{done: 100, growth: 1, waiting: 50, state: flow.KeepingUp},
		{done: 100, growth: -10, waiting: 6000, state: flow.CatchingUp, catchUp: 10 * time.Minute},
		{done: 100, waiting: 6000, state: flow.FallingBehind},
		{done: 100, growth: -1e-9, waiting: 6000, state: flow.FallingBehind},
		{waiting: 5, inFlight: 1, state: flow.FallingBehind},
		{waiting: 5, state: flow.Stalled},
		{failed: 1, state: flow.Stalled},
	} {
		r := flow.Rates{Stable: flow.Work{Done: c.done, Failed: c.failed}, Growth: c.growth, Unsettled: 1}
		if state, catchUp := r.Outlook(c.waiting, c.inFlight); state != c.state || catchUp != c.catchUp {
			t.Errorf("%+v: %s, %v", c, state, catchUp)
		}
	}
}
