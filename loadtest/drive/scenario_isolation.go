package drive

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// isolationScenario measures how three faulty repositories affect the delivery latency of all
// others. One is stuck: its worker keeps the lease and settles nothing. One always fails. One is
// hot: it gets a large share of all packets.
//
// Phases with and without the three alternate, at the same total rate. The reported figures are
// medians over the phases of each kind.
type isolationScenario struct {
	r           *testRun
	phaseLength time.Duration
	random      *rand.Rand // used only by redirect
	// stuck, poison and hot are the indexes of the faulty repositories, which are the last three.
	stuck, poison, hot int
	// phaseLatencies holds the other repositories' latencies by phase. Odd phases have the faulty
	// repositories.
	phaseLatencies []*report.Latency
	// loadCtx ends with the load. From then on the stuck and the failing repository are handled
	// normally.
	loadCtx context.Context
	endLoad context.CancelFunc

	// failures holds the failing repository's deliveries until their settlements are answered. Its keys are of type deliveryKey.
	failures sync.Map
}

// deliveryKey identifies a delivery within its repository.
type deliveryKey struct{ sequence, token uint64 }

const (
	// faultyRepoRate is the packets per second for each of the stuck and the failing repository.
	faultyRepoRate = 10
	// phaseWarmupShare is the share at the start of each phase that is not measured.
	phaseWarmupShare = 0.1
	// isolationGoal is the share by which the other repositories' p99 may grow.
	isolationGoal = 0.1
)

func newIsolationScenario(r *testRun) *isolationScenario {
	n := len(r.names.repos)
	s := &isolationScenario{r: r, phaseLength: r.o.Scenario.Every, stuck: n - 3, poison: n - 2, hot: n - 1}
	s.loadCtx, s.endLoad = context.WithCancel(context.Background())
	for range 2 * int(r.o.Duration/(2*s.phaseLength)) {
		s.phaseLatencies = append(s.phaseLatencies, report.NewLatency())
	}
	s.random, r.publisher.stream = rand.New(rand.NewPCG(r.o.Seed, 6)), workload.MapRepos(r.publisher.stream, s.redirect)
	r.handler.onFirstDelivery, r.handler.process, r.handler.wasFailure = s.onFirstDelivery, s.handle, s.takeFailure
	return s
}

// phaseAt returns the index of the phase at a time, and the offset into it. The index is -1 outside
// all phases.
func (s *isolationScenario) phaseAt(at time.Duration) (phase int, offset time.Duration) {
	at -= s.r.o.Warmup
	phase = int(at / s.phaseLength)
	if at < 0 || phase >= len(s.phaseLatencies) {
		return -1, 0
	}
	return phase, at % s.phaseLength
}

// disturbedAt reports whether the faulty repositories get packets at that time.
func (s *isolationScenario) disturbedAt(at time.Duration) bool {
	phase, _ := s.phaseAt(at)
	return phase >= 0 && phase%2 == 1
}

// redirect picks a packet's repository. In every second phase, it diverts some packets to the three faulty repositories.
func (s *isolationScenario) redirect(repo int) int {
	if repo >= s.stuck {
		// The repositories before the faulty ones get these packets too. There may be fewer than three.
		repo = max(repo-3, 0)
	}
	if !s.disturbedAt(s.r.clock.now()) {
		return repo
	}
	faultyShare := min(faultyRepoRate/s.r.o.Rate, 0.05)
	switch u := s.random.Float64(); {
	case u < faultyShare:
		return s.stuck
	case u < 2*faultyShare:
		return s.poison
	case u < 2*faultyShare+s.hotShare():
		return s.hot
	}
	return repo
}

// hotShare returns the hot repository's share of all packets.
func (s *isolationScenario) hotShare() float64 {
	hot := s.r.o.Scenario.Hot
	return hot / (1 + hot)
}

// onFirstDelivery records the latency of the other repositories.
func (s *isolationScenario) onFirstDelivery(repo int, due, latency time.Duration) {
	phase, offset := s.phaseAt(due)
	if phase >= 0 && repo < s.stuck && float64(offset) >= phaseWarmupShare*float64(s.phaseLength) {
		s.phaseLatencies[phase].Record(repo, latency)
	}
}

var errPoison = errors.New("this repository always fails")

// handle blocks the stuck repository until its phase ends, and fails each packet of the failing
// one.
func (s *isolationScenario) handle(ctx context.Context, repo int, d *client.Delivery) error {
	now := s.r.clock.now()
	if s.loadCtx.Err() != nil {
		return nil //nolint:nilerr // after the load, every packet is done
	}
	phase, offset := s.phaseAt(now)
	switch {
	case repo == s.poison:
		s.failures.Store(deliveryKey{d.Sequence, d.LeaseToken}, nil)
		return errPoison
	case repo == s.stuck && phase%2 == 1:
		cadence.SleepOrWake(ctx, s.phaseLength-offset, s.loadCtx.Done())
	}
	return nil
}

// takeFailure reports whether handle failed this delivery, and forgets the delivery.
func (s *isolationScenario) takeFailure(repo int, number, token uint64) bool {
	if repo != s.poison {
		return false
	}
	_, failed := s.failures.LoadAndDelete(deliveryKey{number, token})
	return failed
}

// runDuringLoad updates the phase in the progress line. When the load ends, it ends the faults.
func (s *isolationScenario) runDuringLoad(ctx context.Context) error {
	defer s.endLoad()
	disturbed := false
	for next := s.r.o.Warmup; sleep(ctx, next-s.r.clock.now()); next += s.phaseLength {
		if now := s.disturbedAt(next); now != disturbed {
			disturbed = now
			s.r.setPhase(map[bool]string{false: "load without faulty repositories", true: "load with faulty repositories"}[now])
		}
	}
	return nil
}

// evaluate compares the two kinds of phases.
func (s *isolationScenario) evaluate(result *report.Scenario, _ *verify.Totals) {
	var p50, p99, worst [2][]float64
	lines := [2]report.Series{{Name: "without faulty repositories"}, {Name: "with faulty repositories"}}
	for i, phase := range s.phaseLatencies {
		q := phase.Quantiles()
		if q.Max == 0 {
			continue
		}
		k := i % 2
		p50[k], p99[k], worst[k] = append(p50[k], q.P50), append(p99[k], q.P99), append(worst[k], q.Max)
		at := (s.r.o.Warmup + time.Duration(i)*s.phaseLength + s.phaseLength/2).Seconds()
		lines[k].Points = append(lines[k].Points, [2]float64{at, q.P99})
	}
	if len(p99[0]) == 0 || len(p99[1]) == 0 {
		result.Missed = append(result.Missed, "too few deliveries to compare the phases")
		return
	}
	for k, kind := range []string{"without", "with"} {
		result.Set(kind+"_p50_ms", report.Median(p50[k]))
		result.Set(kind+"_p99_ms", report.Median(p99[k]))
		result.Set(kind+"_max_ms", slices.Max(worst[k]))
		result.Set(kind+"_phases", float64(len(p99[k])))
	}
	change := report.Median(p99[1])/report.Median(p99[0]) - 1
	result.Set("p99_change", change)
	result.Linef("p99 of the healthy repositories: %.2f ms without the 3 faulty ones, %.2f ms with them (%+.1f%%); medians of %d and %d alternating phases of %v",
		report.Median(p99[0]), report.Median(p99[1]), change*100, len(p99[0]), len(p99[1]), s.phaseLength)
	result.Linef("p50: %.2f ms without, %.2f ms with; of %.0f packets/s, the hot repository gets %.0f, and the stuck and the failing one %d each",
		report.Median(p50[0]), report.Median(p50[1]), s.r.o.Rate, s.r.o.Rate*s.hotShare(), faultyRepoRate)
	result.Plots = append(result.Plots, report.Plot{
		Title: "Delivery latency of the healthy repositories, p99 by phase", X: "seconds", Y: "ms", Series: lines[:],
	})
	result.Goalf(change <= isolationGoal, "the faulty repositories raised the others' p99 by %.0f%%", change*100)
}
