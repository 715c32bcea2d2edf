package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
)

// weekendScenario checks that a large backlog does not delay new packets. It fills the backlog at
// full speed, without workers. Then it publishes at a fixed rate while a node catches up, a node is
// replaced, the backlog is worked off, and the disk is freed. weekend_steps.go measures each step.
type weekendScenario struct {
	r      *testRun
	params *options.WeekendParams
	fleet  *fleet.Fleet
	steps  stepRecorder

	// lost is the name of the node to replace.
	lost string
	// working is set once the workers were started.
	working bool
	// stopLoad ends the fixed rate, and stopWorkers the workers. Both wait, and may be called twice.
	stopLoad, stopWorkers func()
}

const (
	// weekendPoll is the time between two checks of the cluster or of a step's end.
	weekendPoll = 100 * time.Millisecond
	// freeGoal is the time within which the disk must be free. The scenario waits twice as long.
	freeGoal = time.Minute
)

// errUnfinished means that a step exceeded its time limit. That is a missed goal, not a failure of
// the test.
var errUnfinished = errors.New("step not finished")

func newWeekendScenario(r *testRun) *weekendScenario {
	w := &weekendScenario{r: r, params: &r.o.Scenario.Weekend, fleet: r.cfg.Fleet, stopLoad: func() {}, stopWorkers: func() {}}
	r.publisher.maxUnsettled, r.publisher.onReceipt = 0, w.steps.recordReceipt
	// The overall latencies cover the fixed rate: see startFixedRate.
	r.publisher.ackLatency.begin, r.publisher.ackLatency.end = maxRunDuration, maxRunDuration
	r.handler.deliveryLatency.begin, r.handler.deliveryLatency.end = 0, maxRunDuration
	return w
}

// run runs the steps, and then verifies every packet: by its delivery, or else by reading it back.
func (w *weekendScenario) run(ctx context.Context) error {
	r := w.r
	defer func() { w.stopWorkers() }()
	if err := w.measure(ctx); err != nil && !errors.Is(err, errUnfinished) {
		return err
	}
	r.flush(ctx)
	if r.o.Work {
		w.startWorkers(ctx) // if the steps ended early
	}
	return r.verifyRest(ctx, w.stopWorkers)
}

// measure runs the steps while it watches the nodes.
func (w *weekendScenario) measure(ctx context.Context) error {
	r := w.r
	defer r.start(ctx, w.watchLeaders, w.watchResources)()
	before, begin := r.usage(), r.clock.now()
	err := w.runSteps(ctx)
	w.stopLoad()
	r.recordWholeRun(before, begin)
	r.measured = [2]time.Duration{begin, begin + r.figures.Measured}
	return err
}

// weekendStep describes a step.
type weekendStep struct {
	name   string
	chosen bool
	do     func(context.Context) error
	// limit is the longest that do may take.
	limit time.Duration
	// linger is how long the step's measurements continue after do, to include late effects such as
	// leaders that move back to a node.
	linger time.Duration
	// hasReceiptGoal is set if receipts must arrive within receiptGoal. freesDisk is set if do must
	// end within freeGoal.
	hasReceiptGoal, freesDisk bool
}

func (w *weekendScenario) runSteps(ctx context.Context) error {
	has, limit, linger := w.params.Has, w.r.o.Drain, w.r.o.Warmup
	for _, s := range []weekendStep{
		// Step "start" is a warm-up, because leaders move during the cluster's first seconds. Step "empty" measures the latency without a
		// backlog, for comparison with step "work". Step "empty" is longer than the warm-up, because a p99 needs thousands of receipts.
		{name: "start", chosen: has(options.Work), do: w.publishFor(2 * linger), limit: limit},
		{name: "empty", chosen: has(options.Work), do: w.publishFor(5 * linger), limit: limit},
		{name: "fill", chosen: true, do: w.fill, limit: limit},
		// Step "steady" measures the latency at the fixed rate, with a full backlog and no other activity.
		{name: "steady", chosen: true, limit: limit, linger: linger, do: func(context.Context) error { w.stopLoad = w.r.startFixedRate(ctx); return nil }},
		{name: "return", chosen: has(options.Return), do: w.restartNode, limit: limit, linger: linger, hasReceiptGoal: true},
		// The partitions that the lost node led wait for an election, whatever the backlog.
		{name: "lose", chosen: has(options.Replace), do: w.loseNode, limit: limit, linger: linger},
		{name: "replace", chosen: has(options.Replace), do: w.replaceNode, limit: limit, linger: linger, hasReceiptGoal: true},
		{name: "quiet", chosen: has(options.Quiet), limit: limit, linger: linger, do: func(context.Context) error { w.stopLoad(); return nil }},
		{name: "work", chosen: has(options.Work), limit: limit, hasReceiptGoal: true, do: func(step context.Context) error { return w.workOff(ctx, step) }},
		{name: "free", chosen: has(options.Free), do: w.awaitFreeDisk, limit: min(limit, 2*freeGoal), linger: linger, hasReceiptGoal: true, freesDisk: true},
		{name: "idle", chosen: has(options.Idle), do: w.idle, limit: min(limit, 2*freeGoal), freesDisk: true},
	} {
		if !s.chosen {
			continue
		}
		if err := w.runStep(ctx, s); err != nil {
			return fmt.Errorf("step %s: %w", s.name, err)
		}
	}
	return nil
}

func (w *weekendScenario) runStep(ctx context.Context, s weekendStep) error {
	r := w.r
	r.setPhase(s.name)
	begin, from := r.clock.now(), r.verifier.Live()
	r.announce(begin, "step "+s.name)
	r.sampler.addEvent(begin, s.name)
	w.steps.begin(s, begin)
	limited, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	err := s.do(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = errUnfinished
	}
	took, to := r.clock.now()-begin, r.verifier.Live()
	if err == nil {
		sleep(ctx, s.linger)
	}
	memory, disk := w.fleet.LargestMemory(), w.fleet.LargestFolder()
	w.steps.update(func(m *stepResult) {
		m.took, m.finished, m.acked, m.settled = took, err == nil, to.Acked-from.Acked, to.Settled-from.Settled
		m.peakMemory, m.peakDisk, m.disk = max(m.peakMemory, memory), max(m.peakDisk, disk), disk
	})
	return cmp.Or(ctx.Err(), err)
}

// publishFor returns a step that publishes at the fixed rate for the given time, and waits for the receipts.
func (w *weekendScenario) publishFor(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		r := w.r
		r.publisher.rate, r.publisher.precise = r.o.Rate, true
		return r.publishCount(ctx, r.cfg.Stream, max(int64(r.o.Rate*d.Seconds()), 1))
	}
}

// fill publishes the backlog. One node is down for the last part, if it is to return.
func (w *weekendScenario) fill(ctx context.Context) error {
	size := int64(w.r.o.Size)
	all, missed := w.params.Backlog/size, w.params.Missed/size
	if err := w.publish(ctx, all-missed); err != nil || !w.params.Has(options.Return) {
		return err
	}
	// Otherwise the node could miss more than it should.
	if err := w.awaitCopies(ctx); err != nil {
		return err
	}
	w.r.announce(w.r.clock.now(), "kill "+w.fleet.KillLast())
	return w.publish(ctx, missed)
}

// publish sends n packets at full speed and waits for their receipts.
func (w *weekendScenario) publish(ctx context.Context, n int64) error {
	if n == 0 {
		return nil
	}
	w.r.publisher.rate, w.r.publisher.precise = 0, false
	return w.r.publishCount(ctx, w.r.cfg.Stream, n)
}

func (w *weekendScenario) restartNode(ctx context.Context) error {
	if err := w.fleet.RestartLast(ctx); err != nil {
		return err
	}
	return w.awaitCopies(ctx)
}

// loseNode kills a node and waits until every partition has a leader again. It also deletes the
// node's data, so that the deletion does not slow the shared disk during the next step.
func (w *weekendScenario) loseNode(ctx context.Context) error {
	w.lost = w.fleet.KillLast()
	if err := w.fleet.WipeLast(); err != nil {
		return err
	}
	return w.awaitPartitions(ctx, func(p client.PartitionInfo) bool { return p.Leader != "" })
}

// replaceNode replaces a lost node by the procedure in docs/operate/membership.md.
func (w *weekendScenario) replaceNode(ctx context.Context) error {
	if err := w.fleet.ReplaceLast(ctx); err != nil {
		return err
	}
	// A retry after a lost answer finds the node already removed.
	if err := w.r.publishClient.RemoveNode(ctx, w.lost); err != nil && client.ErrorCode(err) != client.CodeNotFound {
		return err
	}
	return w.awaitCopies(ctx)
}

// awaitCopies waits until every partition has been durable on all nodes.
func (w *weekendScenario) awaitCopies(ctx context.Context) error {
	return w.awaitPartitions(ctx, func(p client.PartitionInfo) bool { return int(p.DurableCopies) >= w.r.o.Nodes })
}

// awaitPartitions waits until each partition has met a condition once. Under load, some replica is
// almost always slightly behind.
func (w *weekendScenario) awaitPartitions(ctx context.Context, ok func(client.PartitionInfo) bool) error {
	met := map[uint32]bool{}
	return await(ctx, func() bool {
		for _, p := range w.partitions(ctx) {
			if ok(p) {
				met[p.ID] = true
			}
		}
		return len(met) >= w.r.figures.Partitions
	})
}

// partitions returns nil if the cluster does not answer.
func (w *weekendScenario) partitions(ctx context.Context) []client.PartitionInfo {
	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	info, err := w.r.inspector().Cluster(ctx)
	if err != nil {
		return nil
	}
	return info.Partitions
}

// await polls done until it returns true or ctx ends.
func await(ctx context.Context, done func() bool) error {
	for !done() {
		if !sleep(ctx, weekendPoll) {
			return ctx.Err()
		}
	}
	return nil
}

// startWorkers starts the workers unless they run already.
func (w *weekendScenario) startWorkers(ctx context.Context) {
	if !w.working {
		w.working, w.stopWorkers = true, w.r.startWorkers(ctx)
	}
}

// workOff starts the workers, which run until life ends or stopWorkers is called. It waits until
// the packets sent so far are settled.
func (w *weekendScenario) workOff(life, ctx context.Context) error {
	r := w.r
	backlog := r.verifier.Backlog()
	w.startWorkers(life)
	fewest, at := r.verifier.Live().Open, r.clock.now()
	return await(ctx, func() bool {
		switch open, now := r.verifier.Live().Open, r.clock.now(); {
		case open < fewest:
			fewest, at = open, now
		case now-at > drainStallTimeout:
			// The backlog has stopped shrinking, perhaps because answers to settlements were lost.
			at = now
			_ = r.reconcile(ctx) // tried again here, and once more at the end of the test
		}
		return backlog.Finished()
	})
}

func (w *weekendScenario) awaitFreeDisk(ctx context.Context) error {
	return await(ctx, func() bool { return w.fleet.LargestFolder() <= w.params.Allowance })
}

// idle waits for a free disk without new packets, which would make the logs grow and so trigger
// truncations.
func (w *weekendScenario) idle(ctx context.Context) error {
	w.stopLoad()
	return w.awaitFreeDisk(ctx)
}
