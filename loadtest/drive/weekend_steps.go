package drive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// stepResult holds the measurements of one step of the weekend scenario.
type stepResult struct {
	weekendStep

	// took, acked and settled leave out the step's linger.
	begin, took    time.Duration
	acked, settled int64
	finished       bool
	// longestWait is the longest wait for a receipt, among the packets that were due in the step.
	// late counts the waits above receiptGoal.
	longestWait   time.Duration
	late          int
	leaderChanges int
	receipts      *report.Latency
	// These are bytes of the node that has the most. disk is its data folder after the step.
	peakMemory, peakDisk, disk int64
}

// stepRecorder assigns measurements to steps. It is safe for concurrent use.
type stepRecorder struct {
	mu    sync.Mutex
	steps []stepResult
}

func (c *stepRecorder) begin(s weekendStep, at time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps = append(c.steps, stepResult{weekendStep: s, begin: at, receipts: report.NewLatency()})
}

// update changes the current step, if there is one.
func (c *stepRecorder) update(change func(*stepResult)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.steps); n > 0 {
		change(&c.steps[n-1])
	}
}

// recordReceipt counts a wait for the step in which its packet was due, even if that step is over.
func (c *stepRecorder) recordReceipt(due, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := len(c.steps) - 1; i >= 0; i-- {
		if s := &c.steps[i]; s.begin <= due {
			s.longestWait = max(s.longestWait, wait)
			s.receipts.Record(0, wait)
			if wait > receiptGoal {
				s.late++
			}
			return
		}
	}
}

func (c *stepRecorder) results() []stepResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.steps)
}

// watchLeaders counts the partitions' changes of leader until ctx ends. It misses a leader that
// lasts less than weekendPoll.
func (w *weekendScenario) watchLeaders(ctx context.Context) error {
	leaders := map[uint32]string{}
	for ok := true; ok; ok = sleep(ctx, weekendPoll) {
		for _, p := range w.partitions(ctx) {
			if p.Leader == "" {
				continue
			}
			if old := leaders[p.ID]; old != "" && old != p.Leader {
				w.steps.update(func(s *stepResult) { s.leaderChanges++ })
			}
			leaders[p.ID] = p.Leader
		}
	}
	return nil
}

const (
	// folderPolls is the number of polls between two walks through the data folders.
	folderPolls = 10
	// minFreeSpace is a little more than the disk reserve, below which the nodes refuse packets.
	minFreeSpace = 300 << 20
)

// watchResources records the peaks of memory and disk until ctx ends. It returns an error if the
// disk is full, because the steps would then only wait for their limits.
func (w *weekendScenario) watchResources(ctx context.Context) error {
	for i := 0; sleep(ctx, weekendPoll); i++ {
		memory, disk := w.fleet.LargestMemory(), int64(0)
		if i%folderPolls == 0 {
			disk = w.fleet.LargestFolder()
			if free, known := w.fleet.FreeSpace(); known && free < minFreeSpace {
				return fmt.Errorf("the disk is full, with %d MiB in the largest data folder; choose a smaller backlog=, or set TMPDIR to a folder on a larger disk", disk>>20)
			}
		}
		w.steps.update(func(s *stepResult) { s.peakMemory, s.peakDisk = max(s.peakMemory, memory), max(s.peakDisk, disk) })
	}
	return nil
}

// receiptGoal is the longest that a new packet may wait for its receipt.
const receiptGoal = 100 * time.Millisecond

// evaluate reports the steps as a table.
func (w *weekendScenario) evaluate(result *report.Scenario, t *verify.Totals) {
	result.Set("backlog_bytes", float64(w.params.Backlog))
	result.Set("missed_bytes", float64(w.params.Missed))
	result.Set("allowance_mib", inMiB(w.params.Allowance))
	result.Lines = []string{
		fmt.Sprintf("a backlog of %.3g GB, of which one node missed %.3g GB; then %.0f new packets/s", float64(w.params.Backlog)/1e9, float64(w.params.Missed)/1e9, w.r.o.Rate),
		fmt.Sprintf("memory and disk are MiB of the largest node; its disk is free at %.0f MiB; late receipts took over %v", inMiB(w.params.Allowance), receiptGoal),
		fmt.Sprintf(stepRow, "step", "seconds", "receipt p99", "longest receipt", "late", "new leaders", "acked/s", "settled/s", "peak memory", "peak disk", "disk after"),
	}
	for _, s := range w.steps.results() {
		s.addTo(result)
		result.Missed = append(result.Missed, s.missedGoals(w.r.o.Scenario.Memory)...)
	}
	compareReceipts(result)
	failed := t.Rejected + t.Unknown
	result.Goalf(failed == 0, "%d packets got no receipt", failed)
}

// maxReceiptRatio limits the p99 receipt latency of step "work", as a multiple of the p99 of step "empty".
const maxReceiptRatio = 15

// compareReceipts compares the p99 latencies of the steps "work" and "empty", if both steps have receipts.
func compareReceipts(result *report.Scenario) {
	empty, work := result.Figures["empty_receipt_p99_ms"], result.Figures["work_receipt_p99_ms"]
	if empty == 0 || work == 0 {
		return
	}
	ratio := work / empty
	result.Set("receipt_p99_ratio", ratio)
	result.Lines = append(result.Lines, fmt.Sprintf("the receipts' p99 in work is %.1f times that without a backlog; the goal is at most %d", ratio, maxReceiptRatio))
	result.Goalf(ratio <= maxReceiptRatio, "work: the receipts' p99 was %.1f times that without a backlog", ratio)
}

const stepRow = "%-7s %7s %11s %15s %6s %11s %7s %9s %11s %9s %10s"

func inMiB(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// addTo adds the step's figures and its row.
func (s *stepResult) addTo(result *report.Scenario) {
	seconds, p99 := s.took.Seconds(), s.receipts.Quantiles().P99
	// A step that ends at once has no meaningful rate.
	perSecond := func(n int64) float64 { return float64(n) / max(seconds, weekendPoll.Seconds()) }
	for name, value := range map[string]float64{
		"s": seconds, "receipt_p99_ms": p99, "longest_receipt_ms": inMs(s.longestWait), "late_receipts": float64(s.late), "leader_changes": float64(s.leaderChanges),
		"acked_per_s": perSecond(s.acked), "settled_per_s": perSecond(s.settled), "peak_disk_mib": inMiB(s.peakDisk), "disk_mib": inMiB(s.disk),
	} {
		result.Set(s.name+"_"+name, value)
	}
	memory := "unknown"
	if s.peakMemory > 0 {
		result.Set(s.name+"_peak_memory_mib", inMiB(s.peakMemory))
		memory = report.Count(inMiB(s.peakMemory))
	}
	took := fmt.Sprintf("%.1f", seconds)
	if !s.finished {
		took = ">" + took
	}
	result.Lines = append(result.Lines, fmt.Sprintf(stepRow, s.name, took, report.Millis(p99)+" ms", report.Millis(inMs(s.longestWait))+" ms", report.Count(float64(s.late)),
		report.Count(float64(s.leaderChanges)), report.Count(perSecond(s.acked)), report.Count(perSecond(s.settled)),
		memory, report.Count(inMiB(s.peakDisk)), report.Count(inMiB(s.disk))))
}

// missedGoals lists the goals that the step missed. memoryLimit is in MiB; 0 means none.
func (s *stepResult) missedGoals(memoryLimit int) (missed []string) {
	miss := func(format string, args ...any) { missed = append(missed, s.name+": "+fmt.Sprintf(format, args...)) }
	switch took := s.took.Round(weekendPoll); {
	case s.freesDisk && !s.finished:
		miss("%.0f MiB were still on a node's disk %v after the backlog was settled", inMiB(s.disk), took)
	case !s.finished:
		miss("not finished after %v", took)
	case s.freesDisk && s.took > freeGoal:
		miss("the disk was free only %v after the backlog was settled", took)
	}
	if s.hasReceiptGoal && s.longestWait > receiptGoal {
		miss("a receipt took %v", s.longestWait.Round(time.Millisecond))
	}
	if memoryLimit > 0 && inMiB(s.peakMemory) > float64(memoryLimit)*(1+memorySlack) {
		miss("peak memory of %.0f MiB exceeds the limit of %d MiB", inMiB(s.peakMemory), memoryLimit)
	}
	return missed
}
