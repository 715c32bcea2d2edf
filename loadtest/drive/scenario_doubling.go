package drive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/workload"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// doublingScenario checks that a cluster with a large backlog can grow under load. The partitions are doubled, three nodes become six, and the
// partitions are doubled again while replicas move. The replicas are then compared, and the backlog is worked off.
// doubling_report.go measures the splits.
type doublingScenario struct {
	r      *testRun
	params *options.DoublingParams
	splits *splitRecorder
	// fullSpeed is set once the workers may work off the backlog.
	fullSpeed atomic.Bool

	// kills counts the kills at each of fleet.SplitSteps.
	kills []int
	// doublings holds each doubling's duration, and spreadTime the time until the partitions were spread afterwards.
	doublings  []time.Duration
	spreadTime time.Duration
	// backlog is the number of unsettled packets after the last doubling.
	backlog int64
	// replicas is the number of replicas that were compared. disagreements lists the problems among them.
	replicas      int
	disagreements []string
}

const (
	// killAway is how long a killed node stays down.
	killAway = time.Second
	// verifyTries is how often the replicas are compared if some of them cannot be reached.
	verifyTries = 5
)

func newDoublingScenario(r *testRun) *doublingScenario {
	d := &doublingScenario{r: r, params: &r.o.Scenario.Doubling, splits: &splitRecorder{}, kills: make([]int, len(fleet.SplitSteps()))}
	r.publisher.maxUnsettled, r.publisher.splits = 0, d.splits
	// The overall latencies cover the fixed rate: see startFixedRate.
	r.publisher.ackLatency.begin, r.publisher.ackLatency.end = maxRunDuration, maxRunDuration
	r.handler.deliveryLatency.begin, r.handler.deliveryLatency.end = 0, maxRunDuration
	// The workers only keep up with the new packets. So each split meets the whole backlog, and open leases.
	perPacket := min(time.Second, time.Duration(float64(r.o.Workers*workerConcurrency)/r.o.Rate*float64(time.Second)))
	r.handler.process = func(ctx context.Context, _ int, _ *client.Delivery) error {
		if !d.fullSpeed.Load() {
			sleep(ctx, perPacket)
		}
		return nil
	}
	return d
}

func (d *doublingScenario) run(ctx context.Context) error {
	r := d.r
	before, begin := r.usage(), r.clock.now()
	if err := d.step(ctx, "fill", d.fill); err != nil {
		return err
	}
	stopWorkers := sync.OnceFunc(r.startWorkers(ctx))
	defer stopWorkers()
	if err := d.growUnderLoad(ctx); err != nil {
		return err
	}
	r.flush(ctx)
	r.recordWholeRun(before, begin)
	r.measured = [2]time.Duration{begin, begin + r.figures.Measured}
	if err := d.step(ctx, "verify", d.compareReplicas); err != nil {
		return err
	}
	d.fullSpeed.Store(true)
	return r.verifyRest(ctx, stopWorkers)
}

// step announces a step, and runs it for at most --drain.
func (d *doublingScenario) step(ctx context.Context, name string, do func(context.Context) error) error {
	r := d.r
	r.setPhase(name)
	r.announce(r.clock.now(), "step "+name)
	r.sampler.addEvent(r.clock.now(), name)
	ctx, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	if err := do(ctx); err != nil {
		return fmt.Errorf("step %s: %w", name, err)
	}
	return nil
}

// fill publishes the backlog at full speed, to one repository after another.
func (d *doublingScenario) fill(ctx context.Context) error {
	r, sent := d.r, -1
	r.publisher.rate, r.publisher.precise = 0, false
	inTurn := workload.MapRepos(r.cfg.Stream, func(int) int { sent++; return sent % r.o.Repos })
	return r.publishCount(ctx, inTurn, d.params.Backlog/int64(r.o.Size))
}

// growUnderLoad publishes at the fixed rate while it adds nodes and partitions.
func (d *doublingScenario) growUnderLoad(ctx context.Context) error {
	r := d.r
	defer r.startFixedRate(ctx)()
	sleep(ctx, r.o.Warmup)
	d.splits.begin(r.figures.Partitions, r.clock.now())
	first, second := 2*r.figures.Partitions, 4*r.figures.Partitions
	if err := d.double(ctx, first); err != nil {
		return err
	}
	if err := d.step(ctx, "grow", d.grow); err != nil {
		return err
	}
	if err := d.double(ctx, second); err != nil {
		return err
	}
	d.splits.end(r.clock.now())
	d.backlog = r.verifier.Live().Open
	return d.step(ctx, "spread", d.awaitSpread)
}

// grow returns when the new nodes are ready. Replicas still move to them.
func (d *doublingScenario) grow(ctx context.Context) error {
	r := d.r
	r.figures.Nodes = options.DoubledNodes
	return r.faults.track("resize", func(began func(string)) error { return r.cfg.Fleet.Resize(ctx, options.DoubledNodes, began) })
}

func (d *doublingScenario) double(ctx context.Context, target int) error {
	return d.step(ctx, fmt.Sprint("double to ", target), func(ctx context.Context) error { return d.runDoubling(ctx, target) })
}

// runDoubling requests a doubling, and follows it to its end. The kills begin after the request, which needs an answer from all nodes.
func (d *doublingScenario) runDoubling(ctx context.Context, target int) error {
	r := d.r
	var err error
	ended := await(ctx, func() bool {
		api, at := r.admin.api()
		if _, err = api.DoublePartitions(ctx, &waystationv1.DoublePartitionsRequest{Target: uint32(target)}); err != nil {
			r.admin.failOver(at)
		}
		return status.Code(err) != codes.Unavailable
	})
	if err != nil || ended != nil {
		return fmt.Errorf("request the doubling: %w", cmp.Or(err, ended))
	}
	begin := r.clock.now()
	if d.params.Kills {
		defer r.start(ctx, func(doubling context.Context) error { return d.killInTurn(doubling, ctx) })()
	}
	var progress *waystationv1.Doubling
	err = await(ctx, func() bool {
		asked := r.clock.now()
		cluster := d.describe(ctx)
		if cluster == nil {
			return false
		}
		d.followLayout(cluster, asked)
		progress = cluster.GetDoubling()
		return r.figures.Partitions == target && progress == nil
	})
	if err != nil {
		return fmt.Errorf("%w: the doubling stands at {%v}", err, progress)
	}
	d.doublings = append(d.doublings, r.clock.now()-begin)
	return nil
}

// killInTurn kills one node after another until ctx ends, each at the step that has had the fewest kills.
func (d *doublingScenario) killInTurn(ctx, life context.Context) error {
	for ctx.Err() == nil {
		i := slices.Index(d.kills, slices.Min(d.kills))
		step := fleet.SplitSteps()[i]
		err := d.r.faults.track("kill at "+step, func(began func(string)) error {
			return d.r.cfg.Fleet.KillInSplit(ctx, life, step, killAway, func(what string) { d.kills[i]++; began(what) })
		})
		if err != nil {
			return fmt.Errorf("kill at the step %s: %w", step, err)
		}
	}
	return nil
}

// describe returns nil if the cluster does not answer.
func (d *doublingScenario) describe(ctx context.Context) *waystationv1.DescribeClusterResponse {
	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	api, at := d.r.admin.api()
	cluster, err := api.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		d.r.admin.failOver(at)
	}
	return cluster
}

// followLayout records the splits that are new in a description of the cluster.
func (d *doublingScenario) followLayout(cluster *waystationv1.DescribeClusterResponse, asked time.Duration) {
	r, info := d.r, &client.ClusterInfo{HashSeed: cluster.GetHashSeed()}
	for _, p := range cluster.GetPartitions() {
		info.Partitions = append(info.Partitions, client.PartitionInfo{ID: p.GetId()})
	}
	count := len(info.DistinctPartitions())
	d.splits.observe(count, info.HashSeed, asked, r.clock.now())
	if count > r.figures.Partitions {
		r.figures.Partitions = count
		r.announce(r.clock.now(), fmt.Sprint(count, " partitions"))
		r.outages.repartition(partitionsOf(r.names.repos, info))
	}
}

// awaitSpread waits until each node leads a partition, and no replica moves.
func (d *doublingScenario) awaitSpread(ctx context.Context) error {
	begin := d.r.clock.now()
	defer func() { d.spreadTime = d.r.clock.now() - begin }()
	return await(ctx, func() bool {
		cluster := d.describe(ctx)
		return cluster != nil && cluster.GetMoving() == "" &&
			!slices.ContainsFunc(cluster.GetNodes(), func(n *waystationv1.Node) bool { return n.GetLeaders() == 0 }) &&
			!slices.ContainsFunc(cluster.GetPartitions(), func(p *waystationv1.Partition) bool { return p.GetLeader() == "" || p.GetMoving() != "" })
	})
}

// compareReplicas does what `waystation verify` does. It tries again if the only problem is a replica that was not compared.
func (d *doublingScenario) compareReplicas(ctx context.Context) error {
	for try := 1; ; try++ {
		api, _ := d.r.admin.api()
		verified, err := api.VerifyCluster(ctx, &waystationv1.VerifyClusterRequest{LimitMs: uint32(min(d.r.o.Drain, time.Hour).Milliseconds())})
		if err != nil {
			return err
		}
		var wrong, skipped []string
		d.replicas, wrong, skipped = judgeReplicas(verified)
		d.disagreements = append(wrong, skipped...)
		if len(wrong) > 0 || len(skipped) == 0 || try == verifyTries || !sleep(ctx, time.Second) {
			return nil
		}
		d.r.announce(d.r.clock.now(), skipped[0]+"; trying again")
	}
}

// judgeReplicas counts the replicas. It describes those that differ or are damaged, and those that were not compared.
func judgeReplicas(verified *waystationv1.VerifyClusterResponse) (replicas int, wrong, skipped []string) {
	for _, g := range verified.GetGroups() {
		what := fmt.Sprint("partition ", g.GetPartition())
		if g.GetMeta() {
			what = "the cluster's own state"
		}
		if g.GetError() != "" || len(g.GetReplicas()) == 0 {
			skipped = append(skipped, fmt.Sprintf("%s was not compared: %s", what, g.GetError()))
		}
		for _, x := range g.GetReplicas() {
			replicas++
			switch {
			case x.GetDamaged():
				wrong = append(wrong, fmt.Sprintf("%s is damaged on %s: %s", what, x.GetNode(), x.GetError()))
			case x.GetError() != "":
				skipped = append(skipped, fmt.Sprintf("%s was not compared on %s: %s", what, x.GetNode(), x.GetError()))
			case x.GetDiffers():
				wrong = append(wrong, fmt.Sprintf("%s differs on %s", what, x.GetNode()))
			}
		}
	}
	return replicas, wrong, skipped
}
