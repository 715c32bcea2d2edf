package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// namespacesScenario measures what idle namespaces with a group each cost a node. The load runs
// afterwards, beside them.
type namespacesScenario struct {
	count             int
	creation, restart time.Duration
	// The idle nodes without the namespaces, after their creation, and after a restart.
	without, created, restarted idleUse
}

// idleUse is the resource use of idle nodes.
type idleUse struct {
	mib        float64 // resident memory of the largest node
	cpuPercent float64 // of one core, for all nodes
}

const (
	// namespacesGoalMiB is the most memory that 10,000 namespaces may add to an idle node.
	namespacesGoalMiB = 64
	// namespaceCreators is how many namespaces are created at a time.
	namespaceCreators = 32
)

// measureNamespaces creates the namespaces before the load starts.
func measureNamespaces(ctx context.Context, r *testRun) (_ *namespacesScenario, err error) {
	s, nodes, idle := &namespacesScenario{count: r.o.Scenario.Namespaces}, r.cfg.Fleet, r.o.Scenario.Idle
	r.display.printAbove(fmt.Sprintf("measuring the cost of %d idle namespaces", s.count))
	s.without = measureIdle(ctx, nodes, idle)
	begin := time.Now()
	err = parallel.Pool(ctx, s.count, namespaceCreators, func(ctx context.Context, i int) error {
		name := fmt.Sprintf("tenant-%05d", i+1)
		if err := r.raw.createNamespace(ctx, name); err != nil {
			return err
		}
		return r.raw.createGroup(ctx, name, "workers", nil)
	})
	if err != nil {
		return nil, err
	}
	s.creation = time.Since(begin)
	s.created = measureIdle(ctx, nodes, idle)
	if s.restart, err = nodes.WhileStopped(ctx, nil); err != nil {
		return nil, fmt.Errorf("restart with namespaces: %w", err)
	}
	s.restarted = measureIdle(ctx, nodes, idle)
	return s, nil
}

// measureIdle waits for idle, and measures the CPU time in the second half of it.
func measureIdle(ctx context.Context, nodes *fleet.Fleet, idle time.Duration) idleUse {
	sleep(ctx, idle/2)
	before := nodes.Usage()
	sleep(ctx, idle/2)
	return idleUse{float64(nodes.LargestMemory()) / (1 << 20), 100 * float64(max(nodes.Usage().Since(before).CPU, 0)) / float64(idle/2)}
}

// evaluate reports the measurements.
func (s *namespacesScenario) evaluate(out *report.Scenario, _ *verify.Totals) {
	out.Set("namespaces", float64(s.count))
	out.Set("creation_s", s.creation.Seconds())
	out.Set("restart_s", s.restart.Seconds())
	out.Linef("%d namespaces with a group each: created in %.1f s; a node restarts in %.2f s", s.count, s.creation.Seconds(), s.restart.Seconds())
	reportIdle(out, "the namespaces", namespacesGoalMiB*max(1, float64(s.count)/10_000), s.without, s.created, s.restarted)
}

// reportIdle reports the idle nodes' use without some things, after their creation, and after a restart.
func reportIdle(out *report.Scenario, things string, goalMiB float64, without, created, restarted idleUse) {
	for _, x := range []struct {
		key, when string
		idleUse
	}{{"without", "without them", without}, {"created", "after their creation", created}, {"restarted", "after a restart", restarted}} {
		out.Set(x.key+"_rss_mib", x.mib)
		out.Set(x.key+"_cpu_percent", x.cpuPercent)
		more := x.mib - without.mib
		out.Linef("idle %s: %.0f MiB resident (%+.0f), %.1f %% of a core", x.when, x.mib, more, x.cpuPercent)
		out.Goalf(more <= goalMiB, "%s take %.0f MiB %s", things, more, x.when)
	}
}
