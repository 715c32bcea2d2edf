package drive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// weekendScenario checks that a large backlog does not delay new packets. It measures the receipts at the fixed rate, fills the
// backlog at full speed, and measures them again while the backlog is worked off and its disk space is freed.
type weekendScenario struct {
	r *testRun
	// stopLoad ends the fixed rate, and stopWorkers the workers. Both wait, and may be called twice.
	stopLoad, stopWorkers func()

	mu    sync.Mutex // guards the list
	steps []*weekendStep
}

// weekendStep is a step with its measurements.
type weekendStep struct {
	name string
	do   func(context.Context) error

	begin, took time.Duration
	settled     int64
	receipts    *report.Latency // of the packets that were due in the step
}

const (
	// EmptyFolderBytes covers what a node keeps without a backlog: the newest and the recycled log segments, the ballast and the state.
	EmptyFolderBytes = 512 << 20
	// freeGoal is the time within which the disk must be free. The scenario waits twice as long.
	freeGoal = time.Minute
	// receiptGoal is the longest that a new packet may wait for its receipt beside the workers.
	receiptGoal = 100 * time.Millisecond
	// maxReceiptRatio limits the p99 receipt latency of step "work", as a multiple of the p99 of step "empty".
	maxReceiptRatio = 15
)

func newWeekendScenario(r *testRun) *weekendScenario {
	w := &weekendScenario{r: r, stopLoad: func() {}, stopWorkers: func() {}}
	r.publisher.maxUnsettled, r.publisher.onReceipt = 0, w.recordReceipt
	// The overall latencies cover the fixed rate: see startFixedRate.
	r.publisher.ackLatency.begin, r.publisher.ackLatency.end = maxRunDuration, maxRunDuration
	r.handler.deliveryLatency.begin, r.handler.deliveryLatency.end = 0, maxRunDuration
	return w
}

// run runs the steps, and then verifies every packet.
func (w *weekendScenario) run(ctx context.Context) error {
	r := w.r
	defer func() { w.stopWorkers() }()
	before := r.usage()
	err := w.runSteps(ctx)
	w.stopLoad()
	if err != nil {
		return err
	}
	r.recordUsage(before)
	live := r.verifier.Live()
	r.figures.Measured, r.figures.Acked, r.figures.Settled = r.clock.now(), live.Acked, live.Settled
	r.flush(ctx)
	return r.verifyRest(ctx, w.stopWorkers)
}

// runSteps runs each step for at most --drain. The fixed rate and the workers outlive their steps.
func (w *weekendScenario) runSteps(life context.Context) error {
	o := w.r.o
	packetsIn := func(d time.Duration) int64 { return max(int64(o.Rate*d.Seconds()), 1) }
	for _, s := range []*weekendStep{
		// Leaders move during the cluster's first seconds, and a p99 needs thousands of receipts.
		{name: "start", do: func(ctx context.Context) error { return w.publish(ctx, packetsIn(2*o.Warmup), o.Rate) }},
		{name: "empty", do: func(ctx context.Context) error { return w.publish(ctx, packetsIn(5*o.Warmup), o.Rate) }},
		{name: "fill", do: func(ctx context.Context) error { return w.publish(ctx, o.Scenario.Backlog/int64(o.Size), 0) }},
		{name: "steady", do: func(ctx context.Context) error { return w.startFixedRate(life, ctx) }},
		{name: "work", do: func(ctx context.Context) error { return w.workOff(life, ctx) }},
		{name: "free", do: w.awaitFreeDisk},
	} {
		if err := w.runStep(life, s); err != nil {
			return fmt.Errorf("step %s: %w", s.name, err)
		}
	}
	sleep(life, o.Warmup) // late effects count for the last step
	return nil
}

func (w *weekendScenario) runStep(ctx context.Context, s *weekendStep) error {
	r := w.r
	r.setPhase(s.name)
	s.begin, s.receipts = r.clock.now(), report.NewLatency()
	w.mu.Lock()
	w.steps = append(w.steps, s)
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	settled := r.verifier.Live().Settled
	err := s.do(ctx)
	s.took, s.settled = r.clock.now()-s.begin, r.verifier.Live().Settled-settled
	return err
}

// publish sends n packets at a rate, or at full speed if the rate is 0. It waits for their receipts.
func (w *weekendScenario) publish(ctx context.Context, n int64, rate float64) error {
	sending, stop := context.WithCancel(ctx)
	defer stop()
	p := w.r.publisher
	p.rate, p.precise, p.stream = rate, rate > 0, &limitedStream{Stream: w.r.cfg.Stream, n: n, end: stop}
	if err := p.run(sending); err != nil {
		return err
	}
	w.r.flush(ctx)
	return ctx.Err()
}

// limitedStream calls end when it returns its nth packet.
type limitedStream struct {
	workload.Stream
	n   int64
	end context.CancelFunc
}

func (l *limitedStream) Next(buf []byte) (workload.Packet, error) {
	l.n--
	if l.n == 0 {
		l.end()
	}
	return l.Stream.Next(buf)
}

// startFixedRate starts the new packets, unless the scenario is quiet, and waits for the length of a warm-up.
func (w *weekendScenario) startFixedRate(life, ctx context.Context) error {
	r, p := w.r, w.r.publisher
	if !r.o.Scenario.Quiet {
		p.rate, p.precise, p.stream, p.ackLatency.begin = r.o.Rate, true, r.cfg.Stream, r.clock.now()
		r.gap.Begin(r.clock.now())
		stop := r.startPublishing(life, headReaders)
		w.stopLoad = func() {
			r.gap.End(r.clock.now())
			stop()
		}
	}
	sleep(ctx, r.o.Warmup)
	return ctx.Err()
}

// workOff starts the workers, and waits until the packets sent so far are settled.
func (w *weekendScenario) workOff(life, ctx context.Context) error {
	r := w.r
	backlog := r.verifier.Backlog()
	w.stopWorkers = r.startWorkers(life)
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
	limited, cancel := context.WithTimeout(ctx, 2*freeGoal)
	defer cancel()
	_ = await(limited, func() bool { return w.r.cfg.Fleet.LargestFolder() <= EmptyFolderBytes }) // a timeout is a missed goal
	return ctx.Err()
}

// recordReceipt counts a wait for the step in which its packet was due, even if that step is over.
func (w *weekendScenario) recordReceipt(due, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range slices.Backward(w.steps) {
		if s.begin <= due {
			s.receipts.Record(0, wait)
			return
		}
	}
}

// evaluate reports the steps as a table.
func (w *weekendScenario) evaluate(out *report.Scenario, t *verify.Totals) {
	const row = "%-7s %7s %15s %11s %9s"
	out.Linef(row, "step", "seconds", "receipt p99, ms", "longest, ms", "settled/s")
	for _, s := range w.steps {
		receipts, rate := s.receipts.Quantiles(), float64(s.settled)/max(s.took, pollInterval).Seconds()
		out.Set(s.name+"_s", s.took.Seconds())
		out.Set(s.name+"_receipt_p99_ms", receipts.P99)
		out.Set(s.name+"_longest_receipt_ms", receipts.Max)
		out.Set(s.name+"_settled_per_s", rate)
		out.Linef(row, s.name, fmt.Sprintf("%.1f", s.took.Seconds()), report.Millis(receipts.P99), report.Millis(receipts.Max), report.Count(rate))
	}
	figures := out.Figures
	longest := max(figures["work_longest_receipt_ms"], figures["free_longest_receipt_ms"])
	empty, work := figures["empty_receipt_p99_ms"], figures["work_receipt_p99_ms"]
	out.Goalf(longest <= inMs(receiptGoal), "a receipt took %.0f ms beside the workers", longest)
	out.Goalf(work <= maxReceiptRatio*empty, "the backlog raised the receipts' p99 from %.1f ms to %.1f ms", empty, work)
	out.Goalf(figures["free_s"] <= freeGoal.Seconds(), "the disk was not free %v after the backlog was settled", freeGoal)
	out.Goalf(t.Rejected+t.Unknown == 0, "%d packets got no receipt", t.Rejected+t.Unknown)
}
