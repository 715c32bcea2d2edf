package drive

import (
	"context"

	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// scenario is a course of events with a question of its own.
type scenario interface {
	// runDuringLoad lets it runDuringLoad while there is load, until ctx ends.
	runDuringLoad(ctx context.Context) error
	// evaluate answers the question at the end. What it found to be violated, it adds
	// to the totals.
	evaluate(t *verify.Totals) *report.Scenario
}

// newScenario prepares what was asked for; nil if nothing was.
func newScenario(r *testRun) scenario {
	switch r.o.Scenario.Name {
	case options.WorkersDie:
		return newWorkersDieScenario(r)
	case options.Isolation:
		return newIsolationScenario(r)
	case options.Backlog:
		return newBacklogScenario(r)
	case options.BurstScenario:
		return newBurstScenario(r)
	case options.Crowd:
		return newCrowdScenario(r)
	case options.Soak:
		return newSoakScenario(r)
	}
	return nil
}
