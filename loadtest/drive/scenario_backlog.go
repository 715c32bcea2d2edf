package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// backlogScenario checks that a large backlog is delivered as fast as a small one. It fills a few
// lanes and then starts the workers, for several rounds. Then it does the same once with many
// lanes. The consumer group is created before the first packet is published.
type backlogScenario struct {
	r      *testRun
	stages []*backlogStage
	// firstDeliveryAt is the time of the current round's first delivery, or 0 before it.
	firstDeliveryAt atomic.Int64
	// leftover is the number of packets still unsettled at the end. lanesChecked lanes with such
	// packets were looked up, and lost packets were missing from them.
	leftover, lost int64
	lanesChecked   int
}

// backlogStage is the small or the large backlog, with its measurements.
type backlogStage struct {
	name             string
	firstRepo, lanes int
	packets          int
	// rounds counts how often the stage was filled and drained. Rounds repeat until the measured
	// time reaches minMeasured.
	rounds      int
	minMeasured time.Duration
	fillTime    time.Duration // of the last round
	// firstDelivery is the longest time, over all rounds, from the workers' start to the first
	// delivery.
	firstDelivery time.Duration
	// earlyRate is the first round's settled/s, from the first delivery until 90% as many packets
	// as the small backlog has are settled.
	earlyRate float64
	// settled packets were counted during the time measured, which starts at each round's first
	// delivery.
	settled  int64
	measured time.Duration
	// cpu is the nodes' CPU time for the handled packets, from the workers' start; -1 if unknown.
	cpu     time.Duration
	handled int64
	points  [][2]float64 // of the last round
}

// rate returns the packets settled per second.
func (s *backlogStage) rate() float64 {
	if s.measured <= 0 {
		return s.earlyRate
	}
	return float64(s.settled) / s.measured.Seconds()
}

const (
	// smallMinMeasured is how long the small backlog is measured in total. A single round ends
	// before the throughput is steady.
	smallMinMeasured = 3 * time.Second
	smallMaxRounds   = 20
)

func (s *backlogStage) needsAnotherRound() bool {
	return s.measured < s.minMeasured && s.rounds < smallMaxRounds
}

func newBacklogScenario(r *testRun) *backlogScenario {
	small := r.o.SmallLanes()
	b := &backlogScenario{r: r}
	b.stages = []*backlogStage{
		{name: "small", firstRepo: 0, lanes: small, packets: small * r.o.Scenario.Depth, minMeasured: smallMinMeasured},
		{name: "large", firstRepo: small, lanes: r.o.Repos, packets: r.o.Repos * r.o.Scenario.Depth},
	}
	r.publisher.maxUnsettled = 0
	r.handler.onFirstDelivery = func(int, time.Duration, time.Duration) { b.firstDeliveryAt.CompareAndSwap(0, int64(r.clock.now())) }
	return b
}

// run fills and drains both stages.
func (b *backlogScenario) run(ctx context.Context) error {
	// The verifier's records of a million lanes are costly to scan, and the nodes share the cores.
	// So collect garbage half as often.
	defer debug.SetGCPercent(debug.SetGCPercent(200))
	r := b.r
	begin := r.clock.now()
	before := r.usage()
	for _, s := range b.stages {
		for s.rounds == 0 || s.needsAnotherRound() && r.verifier.Live().Open == 0 {
			if err := b.fill(ctx, s); err != nil {
				return err
			}
			if err := b.drain(ctx, s); err != nil {
				return err
			}
			s.rounds++
		}
	}
	r.recordWholeRun(before, begin)
	return b.checkLeftover(ctx)
}

// fill publishes the stage's packets: all packets of the first repository, then all packets of the second, and so on.
func (b *backlogScenario) fill(ctx context.Context, s *backlogStage) error {
	r := b.r
	r.setPhase(fmt.Sprintf("filling %d lanes", s.lanes))
	begin, sent := r.clock.now(), 0
	laneByLane := workload.MapRepos(r.cfg.Stream, func(int) int {
		sent++
		return s.firstRepo + (sent-1)/r.o.Scenario.Depth
	})
	err := r.publishCount(ctx, laneByLane, int64(s.packets))
	s.fillTime = r.clock.now() - begin
	return err
}

// backlogPollInterval is the time between two checks of a stage's progress.
const backlogPollInterval = 20 * time.Millisecond

// drain starts the workers and measures until all packets are settled or --drain has passed.
func (b *backlogScenario) drain(ctx context.Context, s *backlogStage) error {
	r := b.r
	r.setPhase(fmt.Sprintf("draining %d lanes", s.lanes))
	b.firstDeliveryAt.Store(0)
	before := r.cfg.Fleet.Usage()
	from, begin := r.verifier.Live().Settled, r.clock.now()
	stop := r.startWorkers(ctx)
	defer stop()
	limit, over := context.WithTimeout(ctx, r.o.Drain)
	defer over()
	total := int64(b.stages[0].packets)
	var settled int64
	var watched time.Duration
	s.points = s.points[:0]
	for r.verifier.Live().Open > 0 && sleep(limit, backlogPollInterval) {
		now, done := r.clock.now(), r.verifier.Live().Settled-from
		first := time.Duration(b.firstDeliveryAt.Load())
		if first == 0 {
			continue
		}
		s.firstDelivery = max(s.firstDelivery, first-begin)
		s.points = append(s.points, [2]float64{(now - first).Seconds(), float64(done)})
		if s.earlyRate == 0 && done >= total*9/10 {
			s.earlyRate = float64(done) / (now - first).Seconds()
		}
		// Leave out the last tenth, in which lanes become empty.
		if done <= int64(s.packets)*9/10 {
			settled, watched = done, now-first
		}
	}
	s.settled += settled
	s.measured += watched
	s.handled += r.verifier.Live().Settled - from
	if spent := r.cfg.Fleet.Usage().Since(before).CPU; spent >= 0 && s.cpu >= 0 {
		s.cpu += spent
	} else {
		s.cpu = -1
	}
	return ctx.Err()
}

// leftoverSampleSize is the number of lanes that checkLeftover picks at random.
const leftoverSampleSize = 1000

// checkLeftover verifies, for a sample of lanes, that the relay still has all unsettled packets.
func (b *backlogScenario) checkLeftover(ctx context.Context) error {
	r := b.r
	if err := r.reconcile(ctx); err != nil {
		return err
	}
	if b.leftover = r.verifier.Live().Open; b.leftover == 0 {
		return nil
	}
	r.setPhase("checking unsettled packets")
	random := rand.New(rand.NewPCG(r.o.Seed, 7))
	for range leftoverSampleSize {
		repo := random.IntN(len(r.names.repos))
		open := int64(r.verifier.Unsettled(repo))
		if open == 0 {
			continue
		}
		info, err := r.publishClient.Repository(ctx, r.names.repos[repo])
		if err != nil && client.ErrorCode(err) != client.CodeNotFound {
			return err
		}
		b.lanesChecked++
		if info != nil {
			open -= int64(info.Backlog)
		}
		b.lost += max(0, open)
	}
	return nil
}

const (
	// firstDeliveryGoal is the time within which delivery must begin. throughputRatioGoal is the
	// share of the small backlog's throughput that the large one must reach; two measurements of
	// the small backlog differ by that much.
	firstDeliveryGoal   = time.Second
	throughputRatioGoal = 0.8
)

// evaluate compares the stages. Leftover packets count as lost only if checkLeftover did not find
// them.
func (b *backlogScenario) evaluate(result *report.Scenario, t *verify.Totals) {
	if b.leftover > 0 {
		t.Lost = b.lost
	}
	plot := report.Plot{Title: "Settled since the first delivery", X: "seconds", Y: "packets"}
	for _, s := range b.stages {
		result.Set(s.name+"_packets", float64(s.packets))
		result.Set(s.name+"_lanes", float64(s.lanes))
		result.Set(s.name+"_fill_per_s", float64(s.packets)/max(s.fillTime.Seconds(), 1e-9))
		result.Set(s.name+"_first_ms", inMs(s.firstDelivery))
		result.Set(s.name+"_settled_per_s", s.rate())
		result.Set(s.name+"_early_settled_per_s", s.earlyRate)
		result.Linef("%d packets in %d lanes (published in %.1f s): first delivery %.0f ms after the workers started; %.0f settled/s over %.1f s%s",
			s.packets, s.lanes, s.fillTime.Seconds(), inMs(s.firstDelivery), s.rate(), s.measured.Seconds(), s.reportCost(result))
		plot.Series = append(plot.Series, report.Series{Name: fmt.Sprintf("%d packets in %d lanes", s.packets, s.lanes), Points: downsample(s.points)})
		result.Goalf(s.firstDelivery != 0 && s.firstDelivery <= firstDeliveryGoal, "first delivery from a backlog of %d packets took %v", s.packets, s.firstDelivery.Round(time.Millisecond))
	}
	small, large := b.stages[0], b.stages[1]
	share := large.rate() / max(small.rate(), 1e-9)
	result.Set("large_of_small", share)
	result.Linef("throughput with the large backlog: %.2f times that with the small one; over the first %d packets: %.2f times",
		share, small.packets*9/10, large.earlyRate/max(small.earlyRate, 1e-9))
	result.Goalf(share >= throughputRatioGoal, "the large backlog reached only %.2f of the small one's throughput", share)
	if b.leftover > 0 {
		result.Set("left", float64(b.leftover))
		result.Linef("%d packets were still unsettled; in a sample of %d lanes, %d were missing from the relay", b.leftover, b.lanesChecked, b.lost)
	}
	result.Plots = append(result.Plots, plot)
}

// reportCost records the nodes' CPU time per packet, if known. It returns a text with that time and
// the number of rounds.
func (s *backlogStage) reportCost(result *report.Scenario) (text string) {
	if s.cpu >= 0 && s.handled > 0 {
		each := float64(s.cpu.Microseconds()) / float64(s.handled)
		result.Set(s.name+"_cpu_us", each)
		text = fmt.Sprintf(", %.1f µs of node CPU per packet", each)
	}
	if s.rounds > 1 {
		text += fmt.Sprintf("; %d rounds", s.rounds)
	}
	return text
}

// downsample keeps at most 200 evenly spaced points.
func downsample(points [][2]float64) (some [][2]float64) {
	const most = 200
	step := len(points)/most + 1
	for i := 0; i < len(points); i += step {
		some = append(some, points[i])
	}
	return some
}
