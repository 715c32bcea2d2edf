package drive

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

func TestWeekendGoals(t *testing.T) {
	for _, tc := range []struct {
		wait, free time.Duration
		missed     string
	}{
		{30 * ms, freeGoal, ""},
		{32 * ms, 0, "the backlog raised the receipts' p99 from 2.0 ms to 32.0 ms"},
		{101 * ms, 0, "a receipt took 101 ms beside the workers"},
		{ms, 2 * freeGoal, "the disk was not free 1m0s after the backlog was settled"},
	} {
		var w weekendScenario
		for i, name := range []string{"empty", "work", "free"} {
			w.steps = append(w.steps, &weekendStep{name: name, begin: time.Duration(i) * time.Second, took: tc.free, receipts: report.NewLatency()})
		}
		w.recordReceipt(999*ms, 2020*time.Microsecond) // due in the first step, and answered in the second
		w.recordReceipt(time.Second, tc.wait)
		var out report.Scenario
		w.evaluate(&out, &verify.Totals{})
		if got, _, _ := strings.Cut(strings.Join(out.Missed, "\n"), "\n"); got != tc.missed {
			t.Errorf("got %q, want %q", got, tc.missed)
		}
	}
}
