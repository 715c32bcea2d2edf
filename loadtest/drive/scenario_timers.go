package drive

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// timersScenario sets timers when the load starts, and lets them fire during it. A timer's lateness ends when a handler gets
// its packet, so it includes the delivery.
type timersScenario struct {
	r        *testRun
	p        *options.Scenario
	side     sideLoad
	aborted  <-chan struct{}
	lateness *report.Latency
	// before and during hold the latencies of the load's receipts: before the first timer is due, and while the timers fire.
	before, during *report.Latency
	first          time.Duration // when the first timer is due

	mu             sync.Mutex
	set            time.Duration // when all timers had their receipts, or 0 until then
	sequences      []uint64      // of the timers that have fired
	fired          int
	early, doubled int64
	last           time.Duration // when the latest timer arrived
	allFired       chan struct{}
}

const (
	timerLatenessGoal = 100 * time.Millisecond
	timerBurstGoal    = 10 * time.Second
	// timerBurstSlowdown is the factor by which a burst of timers may raise the p99 of the load's receipts.
	timerBurstSlowdown = 5
	// calmDelay is how long setting or firing the timers may still affect the receipts.
	calmDelay = 250 * time.Millisecond
)

func prepareTimers(ctx context.Context, r *testRun) (_ *timersScenario, err error) {
	p := &r.o.Scenario
	s := &timersScenario{
		r: r, p: p, aborted: ctx.Done(), before: report.NewLatency(), during: report.NewLatency(), lateness: report.NewLatency(),
		first: r.o.Warmup + p.At, sequences: make([]uint64, p.Timers), allFired: make(chan struct{}),
	}
	r.publisher.onReceipt = s.recordReceipt
	if s.side, err = r.openSideLoad(ctx, client.GroupSettings{}); err != nil {
		return nil, err
	}
	r.atEnd(ctx, func() { _ = s.side.Close() })
	return s, nil
}

// runDuringLoad sets the timers, and waits for them until --drain has passed after the load.
func (s *timersScenario) runDuringLoad(loading context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(loading), s.r.o.Warmup+s.r.o.Duration+s.r.o.Drain)
	defer cancel()
	defer s.r.start(ctx, func(ctx context.Context) error { return s.side.work(ctx, s.handle) })()
	err := s.side.publish(ctx, s.p.Timers, func(i int) client.Packet {
		return client.Packet{RepoID: fmt.Sprint("timers/", i%s.r.o.Repos), Timer: strconv.Itoa(i), TimerAt: s.dueAt(i), Content: []byte(strconv.Itoa(i))}
	})
	if err != nil {
		return fmt.Errorf("set timers: %w", err)
	}
	s.mu.Lock()
	s.set = s.r.clock.now()
	s.mu.Unlock()
	select {
	case <-s.allFired:
	case <-s.aborted:
	case <-ctx.Done():
	}
	return nil
}

// recordReceipt records the latency of one of the load's receipts.
func (s *timersScenario) recordReceipt(due, latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case due < s.first:
		if s.set > 0 && due >= s.set+calmDelay {
			s.before.Record(0, latency)
		}
	case s.fired < s.p.Timers || due < s.last+calmDelay:
		s.during.Record(0, latency)
	}
}

func (s *timersScenario) dueAt(i int) time.Time {
	offset := time.Duration(float64(s.p.Within) * float64(i) / float64(s.p.Timers))
	return s.r.clock.begin.Add(s.first + offset).Truncate(time.Millisecond)
}

func (s *timersScenario) handle(_ context.Context, d *client.Delivery) error {
	i, err := strconv.Atoi(string(d.Content))
	if err != nil {
		return err
	}
	late := time.Since(s.dueAt(i))
	s.mu.Lock()
	defer s.mu.Unlock()
	if before := s.sequences[i]; before != 0 {
		if before != d.Sequence {
			s.doubled++
		}
		return nil
	}
	if late < 0 {
		s.early++
	}
	s.lateness.Record(i, late)
	s.sequences[i], s.last = d.Sequence, s.r.clock.now()
	s.fired++
	if s.fired == s.p.Timers {
		close(s.allFired)
	}
	return nil
}

// evaluate reports a missing timer as lost, one that fired twice as duplicated, and an early one as reordered.
func (s *timersScenario) evaluate(out *report.Scenario, t *verify.Totals) {
	t.Lost, t.Duplicated, t.Reordered = t.Lost+int64(s.p.Timers-s.fired), t.Duplicated+s.doubled, t.Reordered+s.early
	late, took := s.lateness.Quantiles(), s.last-s.first
	before, during := s.before.Quantiles().P99, s.during.Quantiles().P99
	out.Set("timers_fired", float64(s.fired))
	out.Set("late_p50_ms", late.P50)
	out.Set("late_p99_ms", late.P99)
	out.Set("late_max_ms", late.Max)
	out.Set("all_fired_s", took.Seconds())
	out.Set("ack_before_p99_ms", before)
	out.Set("ack_during_p99_ms", during)
	out.Linef("%d of %d timers, due within %v, reached a handler within %.2f s; %d early, %d twice", s.fired, s.p.Timers, s.p.Within, took.Seconds(), s.early, s.doubled)
	out.Linef("from a timer's time to its handler: p50 %.1f ms, p99 %.1f ms, max %.0f ms", late.P50, late.P99, late.Max)
	out.Linef("receipts of the load: p99 %.1f ms before the timers were due, %.1f ms while they fired", before, during)
	switch {
	case before == 0:
		out.Goalf(false, "setting the timers took %.1f s, which left no calm time before the first was due: raise at=", s.set.Seconds())
	case s.r.o.Scenario.Name == options.Timers:
		out.Goalf(late.P99 <= inMs(timerLatenessGoal), "the timers' p99 is %.0f ms late", late.P99)
	default:
		out.Goalf(took <= timerBurstGoal, "the timers took %.1f s", took.Seconds())
		out.Goalf(during <= timerBurstSlowdown*before, "the timers raised the receipts' p99 from %.1f ms to %.1f ms", before, during)
	}
}
