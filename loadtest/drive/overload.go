package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// burstScenario has more come for a while than the relay can take: of everything, by --burst,
// or of a few hot repositories, beside which all others keep their rate. It tells who was
// refused, for how long, and how soon latencies are what they were.
type burstScenario struct {
	r *testRun
	// from and until are when it is overloaded.
	from, until time.Duration
	// receipts and deliveries are those of the run's own packets, not of hot ones.
	receipts, deliveries *latencyHistory
	// hotRepos is how many repositories are, the last of all.
	hotRepos     int
	hotPublisher *publisher
	hotRefusals  *refusalStats // of the hot ones
}

const (
	// hotPacketBytes is how large a hot repository's packet is, in bytes: many of them are more than
	// the relay takes in.
	hotPacketBytes = 16 << 10
	// hotWindow is how many packets of a hot repository are on their way: as many as may be.
	hotWindow = 1024
	// recoveryInterval is what the latencies of a moment are taken over.
	recoveryInterval = time.Second
)

func newBurstScenario(r *testRun) *burstScenario {
	o := r.o
	s := &burstScenario{r: r, from: o.Warmup + o.Burst.At, hotRepos: int(o.Scenario.Hot), hotRefusals: newRefusalStats()}
	s.until = s.from + o.Burst.For
	s.receipts, s.deliveries = newLatencyHistory(o.Warmup+o.Duration), newLatencyHistory(o.Warmup+o.Duration)
	r.publisher.onReceipt = s.receipts.record
	others := len(r.names.repos) - s.hotRepos
	r.handler.onFirstDelivery = func(repo int, due, latency time.Duration) {
		if repo < others {
			s.deliveries.record(due, latency)
		}
	}
	if s.hotRepos > 0 {
		r.publisher.burst = burst{}
		r.publisher.stream = &repoRangeStream{Stream: r.publisher.stream, repos: others}
	}
	return s
}

// repoRangeStream is a stream for some of the repositories.
type repoRangeStream struct {
	workload.Stream

	first, repos int
}

// Next is the stream's, for a repository from first on.
func (w *repoRangeStream) Next(buf []byte) (workload.Packet, error) {
	packet, err := w.Stream.Next(buf)
	packet.Repo = w.first + packet.Repo%w.repos
	return packet, err
}

// runDuringLoad says what the rate does, or sends to the hot repositories as fast as it goes.
func (s *burstScenario) runDuringLoad(ctx context.Context) error {
	if !sleep(ctx, s.from-s.r.clock.now()) {
		return nil
	}
	defer s.r.setPhase("load, after the burst")
	if s.hotRepos == 0 {
		s.r.setPhase(fmt.Sprintf("load, %v times the rate", s.r.o.Burst.Times))
		sleep(ctx, s.until-s.r.clock.now())
		return nil
	}
	s.r.setPhase(fmt.Sprintf("load, %d hot repositories", s.hotRepos))
	return s.publishHot(ctx)
}

// publishHot has a client of its own, as the hot repositories' producers would.
func (s *burstScenario) publishHot(ctx context.Context) error {
	r := s.r
	window := s.hotRepos * hotWindow
	c, err := client.Dial(ctx, r.cfg.Targets, client.WithConnections(r.o.Connections), client.WithWindow(window),
		client.WithWindowBytes(maxInFlightBytes), client.WithObserver(client.Observer{OnRefused: s.hotRefusals.record}))
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = c.Close() }()
	repos := len(r.names.repos)
	s.hotPublisher = &publisher{
		sender: c, stream: &repoRangeStream{Stream: workload.NewSynthetic(repos, hotPacketBytes, 0, r.o.Seed+1), first: repos - s.hotRepos, repos: s.hotRepos},
		verifier: r.verifier, names: r.names, clock: r.clock, random: rand.New(rand.NewPCG(r.o.Seed, 7)),
		ackLatency: &latencyMeter{latency: report.NewLatency(), begin: s.from, end: s.until}, gap: &report.Gap{},
		slots: slotPool{window: window}, outages: r.outages, history: r.history,
	}
	hot, cancel := context.WithTimeout(ctx, s.until-r.clock.now())
	defer cancel()
	if err := s.hotPublisher.run(hot); err != nil {
		return err
	}
	// What was handed over counts as sent: it is to have its receipt.
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(r.o.Drain, time.Second))
	defer cancel()
	_ = c.Flush(flushing) // what has none is unknown
	return nil
}

// recoveryTime is how soon after the overload a whole second's p99 was no longer than in the
// worst second before; false: not before the end.
func (s *burstScenario) recoveryTime(c *latencyHistory) (time.Duration, bool) {
	baseline := time.Duration(0)
	for at := s.r.o.Warmup; at+recoveryInterval <= s.from; at += recoveryInterval {
		baseline = max(baseline, c.quantile(0.99, at, at+recoveryInterval))
	}
	end := s.r.o.Warmup + s.r.o.Duration
	for at := s.until; at+recoveryInterval <= end; at += latencyStep {
		if p99 := c.quantile(0.99, at, at+recoveryInterval); p99 > 0 && p99 <= baseline {
			return at - s.until, true
		}
	}
	return end - s.until, false
}

// evaluate answers.
func (s *burstScenario) evaluate(*verify.Totals) *report.Scenario {
	result := &report.Scenario{Name: string(s.r.o.Scenario.Name)}
	s.reportRefusals(result, "", s.r.refusals)
	if s.hotRepos > 0 {
		s.reportHot(result)
	} else {
		result.Lines = append(result.Lines, "refused for now: "+s.r.refusals.String())
	}
	s.reportMemory(result)
	end := s.r.o.Warmup + s.r.o.Duration
	plot := report.Plot{Title: "p99 of what was due in each quarter of a second", X: "seconds", Y: "ms", LogY: true}
	for _, c := range []struct {
		name, words string
		*latencyHistory
	}{{"ack", "to the receipt", s.receipts}, {"delivery", "to the delivery", s.deliveries}} {
		before, during := c.quantile(0.99, s.r.o.Warmup, s.from), c.quantile(0.99, s.from, s.until)
		longest := c.quantile(1, s.from, end)
		recovery, ok := s.recoveryTime(c.latencyHistory)
		result.Set(c.name+"_before_p99_ms", inMs(before))
		result.Set(c.name+"_burst_p99_ms", inMs(during))
		result.Set(c.name+"_longest_ms", inMs(longest))
		result.Set(c.name+"_back_ms", inMs(recovery))
		line := fmt.Sprintf("%s: p99 %.1f ms before, %.1f ms in the burst, %.0f ms at most; as before ", c.words, inMs(before), inMs(during), inMs(longest))
		if ok {
			line += fmt.Sprintf("%v after the burst", recovery)
		} else {
			line += "not until the end"
			result.Missed = append(result.Missed, fmt.Sprintf("latency %s not back %v after the burst", c.words, recovery))
		}
		result.Lines = append(result.Lines, line)
		plot.Series = append(plot.Series, report.Series{Name: c.words, Points: c.points(0.99, end)})
	}
	result.Plots = append(result.Plots, plot)
	return result
}

func inMs(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// reportRefusals: each must say when to come again.
func (s *burstScenario) reportRefusals(result *report.Scenario, prefix string, f *refusalStats) {
	q := f.delays.Quantiles()
	result.Set(prefix+"refused", float64(f.overloaded.Load()))
	result.Set(prefix+"refused_without_delay", float64(f.withoutDelay.Load()))
	result.Set(prefix+"delay_least_ms", inMs(time.Duration(f.minDelay.Load())))
	result.Set(prefix+"delay_p50_ms", q.P50)
	result.Set(prefix+"delay_max_ms", q.Max)
	if n := f.withoutDelay.Load(); n > 0 {
		result.Missed = append(result.Missed, fmt.Sprintf("%d refusals without a delay", n))
	}
}

// reportHot compares: the hot ones may be refused, the others must not be.
func (s *burstScenario) reportHot(result *report.Scenario) {
	s.reportRefusals(result, "hot_", s.hotRefusals)
	refused := s.r.refusals.overloaded.Load()
	result.Lines = append(result.Lines, fmt.Sprintf("%d hot repositories were refused for now: %s", s.hotRepos, s.hotRefusals),
		fmt.Sprintf("the %d others were refused %d times", len(s.r.names.repos)-s.hotRepos, refused))
	if refused > 0 {
		result.Missed = append(result.Missed, fmt.Sprintf("%d packets of quiet repositories refused", refused))
	}
}

// memorySlack is what a process may take beyond its GOMEMLIMIT, which is a soft limit: in a
// cgroup a node plans with a tenth less than there is.
const memorySlack = 0.1

// reportMemory: the nodes' memory is theirs, whatever comes.
func (s *burstScenario) reportMemory(result *report.Scenario) {
	if u := s.r.figures.Usage; u != nil && u.RSSBytes > 0 {
		rss, limit := u.RSSBytes>>20, int64(s.r.o.Scenario.Memory*s.r.figures.Nodes)
		result.Set("rss_mb", float64(rss))
		result.Set("memory_limit_mb", float64(limit))
		result.Lines = append(result.Lines, fmt.Sprintf("memory: %d MiB at most, of %d", rss, limit))
		if float64(rss) > float64(limit)*(1+memorySlack) {
			result.Missed = append(result.Missed, fmt.Sprintf("%d MiB of memory, of %d", rss, limit))
		}
	}
}
