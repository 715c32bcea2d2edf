package drive

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/loadtest/report"
)

func TestReceiptCountsForTheStepInWhichItWasDue(t *testing.T) {
	var c stepRecorder
	c.begin(weekendStep{name: "lose"}, 0)
	c.begin(weekendStep{name: "replace"}, time.Second)
	c.recordReceipt(900*ms, 700*ms)
	c.recordReceipt(time.Second, receiptGoal)
	got := c.results()
	if got[0].longestWait != 700*ms || got[0].late != 1 || got[1].longestWait != receiptGoal || got[1].late != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestGoalsOfAStep(t *testing.T) {
	receipts, disk := weekendStep{name: "work", hasReceiptGoal: true}, weekendStep{name: "free", freesDisk: true}
	for _, tc := range []struct {
		step stepResult
		want string
	}{
		{stepResult{weekendStep: receipts, finished: true, took: time.Hour, longestWait: receiptGoal, peakMemory: 1100 << 20}, ""},
		{stepResult{weekendStep: receipts, finished: true, longestWait: 101 * ms}, "work: a receipt took 101ms"},
		{stepResult{weekendStep: receipts, took: time.Hour}, "work: not finished after 1h0m0s"},
		{stepResult{weekendStep: receipts, finished: true, peakMemory: 1200 << 20}, "work: peak memory of 1200 MiB exceeds the limit of 1024 MiB"},
		{stepResult{weekendStep: disk, finished: true, took: freeGoal, longestWait: time.Second}, ""},
		{stepResult{weekendStep: disk, finished: true, took: 61 * time.Second}, "free: the disk was free only 1m1s after the backlog was settled"},
		{stepResult{weekendStep: disk, took: time.Second, disk: 1 << 30}, "free: 1024 MiB were still on a node's disk 1s after the backlog was settled"},
	} {
		if got := strings.Join(tc.step.missedGoals(1024), ", "); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestReceiptsBesideTheBacklogAreComparedWithThoseWithoutOne(t *testing.T) {
	for slowest, want := range map[time.Duration]string{30 * ms: "", 32 * ms: "work: the receipts' p99 was 15.8 times that without a backlog"} {
		var c stepRecorder
		c.begin(weekendStep{name: "empty"}, 0)
		c.begin(weekendStep{name: "work"}, time.Second)
		for range 99 {
			c.recordReceipt(0, 2*ms+20*time.Microsecond)
			c.recordReceipt(time.Second, slowest)
		}
		c.recordReceipt(time.Second, time.Second) // one outlier in 100 receipts must not affect the p99
		var result report.Scenario
		for _, s := range c.results() {
			s.addTo(&result)
		}
		compareReceipts(&result)
		if got := strings.Join(result.Missed, ", "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
