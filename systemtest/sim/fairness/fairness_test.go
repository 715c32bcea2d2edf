package fairness

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

var (
	firstFlag = flag.Uint64("first", 0, "the first seed")
	seedsFlag = flag.Uint64("seeds", uint64(quickKinds), "how many seeds to run")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	goleak.VerifyTestMain(m)
}

func TestAgainstTheIdeal(t *testing.T) {
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag; seed++ {
		compareWithIdeal(t, seed)
	}
}

func TestHeavyTenantKeepsItsTurnsAmongManyOthers(t *testing.T) { compareWithIdeal(t, 214) }

func TestLowPriorityDoesNotWaitForAllPartitionsAtOnce(t *testing.T) { compareWithIdeal(t, 308) }

func TestFailingTenantStaysWithinItsRateLimit(t *testing.T) { compareWithIdeal(t, 485) }

func compareWithIdeal(t *testing.T, seed uint64) {
	t.Helper()
	w := newWorkload(seed)
	t.Run(w.name, func(t *testing.T) {
		t.Parallel()
		c := runCluster(w)
		ledger, limits := checkLimits(w, c.history)
		delivered, possible := totals(serviceOf(w, c.history, runIdeal(w, c.history, 1)))
		// Waits and shares are compared with an ideal that is slowed to the real throughput. A flooding tenant receives only
		// the spare capacity, so any lost throughput would otherwise count as unfairness to that tenant.
		list := serviceOf(w, c.history, runIdeal(w, c.history, max(possible/delivered, 1)))
		report(t, w, limits, checkThroughput(delivered, possible), checkWaits(w, list), checkShares(list), checkReasons(truth{w, ledger, c.history}, c.probes))
	})
}

func TestSameSeedSameHistory(t *testing.T) {
	for _, w := range []*workload{newWorkload(18), newWorkload(28), newWorkload(30), outages[0].workload(1)} {
		if !slices.Equal(runCluster(w).history, runCluster(w).history) {
			t.Errorf("%s has two histories", w.name)
		}
	}
}

// report logs each finding as a part of what is allowed, and fails for those above 1.
func report(t *testing.T, w *workload, findings ...finding) {
	t.Helper()
	var parts []string
	for _, f := range findings {
		parts = append(parts, fmt.Sprintf("%s %.2f", f.check, f.ratio))
		switch {
		case f.ratio <= 1:
		case strings.Contains(w.miss.checks, f.check):
			t.Logf("known limit (%s): %s", w.miss.why, f.text)
		default:
			t.Errorf("%s: %s", f.check, f.text)
		}
	}
	t.Logf("%d nodes, %d partitions, %d handlers, period %v: %s", w.nodes, w.partitions, w.handlers, w.period, strings.Join(parts, ", "))
}
