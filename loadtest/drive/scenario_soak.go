package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// soakScenario samples the nodes' resource use under a steady load with misbehaving clients, and
// reports which resources still grow at the end.
type soakScenario struct {
	r           *testRun
	misbehaving *misbehavingClients
	samples     []resourceSample
	// failedSamples counts the samples that a node did not answer.
	failedSamples int
}

// resourceSample is the nodes' resource use at one time of the test.
type resourceSample struct {
	at time.Duration
	nodeResources
}

func newSoakScenario(r *testRun) *soakScenario {
	return &soakScenario{r: r, misbehaving: &misbehavingClients{r: r}}
}

const (
	// targetSamples gives each quarter of the test enough samples for a useful median. The sample
	// interval stays between the two limits below.
	targetSamples     = 400
	minSampleInterval = time.Second
	maxSampleInterval = 10 * time.Second
)

// runDuringLoad takes samples until the load ends.
func (s *soakScenario) runDuringLoad(ctx context.Context) error {
	info, err := s.r.publishClient.Cluster(ctx)
	if err != nil {
		return fmt.Errorf("soak: %w", err)
	}
	s.r.background.Go(func() { s.misbehaving.run(ctx, info.Nodes) })
	every := min(max(s.r.o.Duration/targetSamples, minSampleInterval), maxSampleInterval)
	for next := s.r.o.Warmup; sleep(ctx, next-s.r.clock.now()); next += every {
		v, err := s.r.readResources(ctx, info.Nodes)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the load has ended
		}
		if err != nil { // the node or the machine may be paused
			s.failedSamples++
			continue
		}
		s.samples = append(s.samples, resourceSample{s.r.clock.now(), v})
	}
	return nil
}

// soakMetric is one resource and its growth limit. The resource is flat if the median of the last
// quarter exceeds that of the third quarter by at most maxGrowthShare or minGrowth, whichever is
// larger.
type soakMetric struct {
	name, title, unit         string
	value                     func(*nodeResources) float64
	scale                     float64
	maxGrowthShare, minGrowth float64
}

var soakMetrics = []soakMetric{
	{"memory", "memory (RSS)", "MB", func(v *nodeResources) float64 { return v.memory }, 1e6, 0.1, 16e6},
	{"heap", "Go heap", "MB", func(v *nodeResources) float64 { return v.heap }, 1e6, 0.1, 16e6},
	{"files", "open files", "", func(v *nodeResources) float64 { return v.files }, 1, 0.05, 4},
	{"goroutines", "goroutines", "", func(v *nodeResources) float64 { return v.goroutines }, 1, 0.05, 10},
	{"disk", "data folder", "MB", func(v *nodeResources) float64 { return v.disk }, 1e6, 0.1, 64e6},
}

// quarters returns the median of each quarter of the samples.
func (m *soakMetric) quarters(samples []resourceSample) (q [4]float64) {
	for i := range q {
		quarter := samples[i*len(samples)/4 : (i+1)*len(samples)/4]
		q[i] = report.MedianOf(quarter, func(s resourceSample) float64 { return m.value(&s.nodeResources) })
	}
	return q
}

// isFlat reports whether the resource has stopped growing.
func (m *soakMetric) isFlat(q [4]float64) bool {
	return q[3]-q[2] <= max(q[2]*m.maxGrowthShare, m.minGrowth)
}

// evaluate reports a table.
func (s *soakScenario) evaluate(result *report.Scenario, _ *verify.Totals) {
	if len(s.samples) < 8 || s.failedSamples > len(s.samples)/4 {
		result.Missed = append(result.Missed, fmt.Sprintf("too few samples to compare: %d taken, %d failed", len(s.samples), s.failedSamples))
		return
	}
	result.Linef("%-14s %12s %12s %12s %12s   medians of %d samples over %v", "", "1st quarter", "2nd", "3rd", "4th",
		len(s.samples), (s.samples[len(s.samples)-1].at - s.samples[0].at).Round(time.Second))
	for i := range soakMetrics {
		m := &soakMetrics[i]
		q := m.quarters(s.samples)
		if q == [4]float64{} {
			continue // unknown with --target
		}
		line, verdict := fmt.Sprintf("%-14s", m.title), "flat"
		for k, v := range q {
			line += fmt.Sprintf(" %12s", fmt.Sprintf("%.0f %s", v/m.scale, m.unit))
			result.Set(fmt.Sprintf("%s_q%d", m.name, k+1), v/m.scale)
		}
		if !m.isFlat(q) {
			verdict = "grows"
			result.Missed = append(result.Missed, m.title+" still grows")
		}
		result.Lines = append(result.Lines, line+"   "+verdict)
	}
	s.misbehaving.addResults(result)
}
