package drive

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// splitRecorder measures the splits as a sender experiences them. Only recordReceipt may be called concurrently.
type splitRecorder struct {
	initial  int
	hashSeed uint64
	// switched holds, for each split, the interval in which the layout has changed. unchanged is the last time at which the next split was
	// known not to have happened.
	switched  []timeSpan
	unchanged time.Duration

	mu sync.Mutex
	// measured lasts from the first doubling's request to the end of the last. waits holds the packets that were in flight during that time.
	measured timeSpan
	waits    []receiptWait
}

type timeSpan struct{ from, to time.Duration }

func (s timeSpan) overlaps(other timeSpan) bool { return s.from <= other.to && other.from <= s.to }

// receiptWait is the time from when a packet was due until its receipt.
type receiptWait struct {
	timeSpan
	repo int
}

func (s *splitRecorder) begin(partitions int, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.initial, s.unchanged, s.measured = partitions, now, timeSpan{now, maxRunDuration}
}

func (s *splitRecorder) end(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measured.to = now
}

// recordReceipt does nothing if s is nil.
func (s *splitRecorder) recordReceipt(repo int, due, now time.Duration) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := (timeSpan{due, now}); w.overlaps(s.measured) {
		s.waits = append(s.waits, receiptWait{w, repo})
	}
}

// observe records the number of partitions that the cluster has reported at some time between asked and answered.
func (s *splitRecorder) observe(partitions int, hashSeed uint64, asked, answered time.Duration) {
	for s.initial+len(s.switched) < partitions {
		s.switched = append(s.switched, timeSpan{s.unchanged, answered})
	}
	s.hashSeed, s.unchanged = hashSeed, asked
}

// pauses returns the longest wait for any receipt, and each split's pause. That is the longest wait among the parent's packets that were in
// flight when the layout changed, or 0 without such a packet.
func (s *splitRecorder) pauses(repos []string) (longest time.Duration, pauses []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	layout, pauses := partition.Layout{Initial: s.initial}, make([]time.Duration, len(s.switched))
	for _, w := range s.waits {
		longest = max(longest, w.to-w.from)
		for parent, switched := range s.switched { // the parents' ids count up from 0
			if w.overlaps(switched) && layout.Owns(partition.ID(parent), partition.HashString(s.hashSeed, repos[w.repo])) {
				pauses[parent] = max(pauses[parent], w.to-w.from)
			}
		}
	}
	return longest, pauses
}

// splitReceiptGoal is the longest that a packet may wait for its receipt during a doubling without kills.
const splitReceiptGoal = 2 * time.Second

// evaluate reports the doublings, the pauses and the comparison of the replicas.
func (d *doublingScenario) evaluate(result *report.Scenario, t *verify.Totals) {
	r := d.r
	result.Set("backlog_bytes", float64(d.params.Backlog))
	result.Set("unsettled_after_doublings", float64(d.backlog))
	result.Linef("a backlog of %.3g GB in %d repositories, then %.0f new packets/s; %d packets were unsettled after the doublings",
		float64(d.params.Backlog)/1e9, r.o.Repos, r.o.Rate, d.backlog)
	for i, took := range d.doublings {
		to := d.splits.initial << (i + 1)
		result.Set(fmt.Sprintf("double_to_%d_s", to), took.Seconds())
		result.Linef("the doubling to %d partitions took %.1f s", to, took.Seconds())
	}
	result.Set("spread_s", d.spreadTime.Seconds())
	result.Linef("%.1f s later, each node led a partition and no replica moved", d.spreadTime.Seconds())
	longest, charged := d.reportPauses(result), r.handler.charged.Load()
	result.Set("charged", float64(charged))
	result.Linef("deliveries with a charged attempt: %d", charged)
	result.Goalf(charged == 0, "%d deliveries had a charged attempt", charged)
	if d.params.Kills {
		for i, step := range fleet.SplitSteps() {
			result.Set("kills_"+step, float64(d.kills[i]))
			result.Goalf(d.kills[i] > 0, "no node was killed at the step %s", step)
		}
	} else {
		result.Goalf(longest <= splitReceiptGoal, "a receipt took %v", longest.Round(time.Millisecond))
	}
	result.Set("verify_problems", float64(len(d.disagreements)))
	result.Linef("verify: %d replicas, %d problems", d.replicas, len(d.disagreements))
	result.Missed = append(result.Missed, d.disagreements...)
	failed := t.Rejected + t.Unknown
	result.Goalf(failed == 0, "%d packets got no receipt", failed)
}

// reportPauses returns the longest wait for a receipt.
func (d *doublingScenario) reportPauses(result *report.Scenario) time.Duration {
	longest, pauses := d.splits.pauses(d.r.names.repos)
	var each []string
	series := report.Series{Name: "pause"}
	for i, pause := range pauses {
		each = append(each, fmt.Sprintf("%.0f", inMs(pause)))
		series.Points = append(series.Points, [2]float64{float64(i + 1), inMs(pause)})
	}
	result.Set("longest_receipt_ms", inMs(longest))
	result.Linef("longest wait for a receipt during the doublings: %.0f ms", inMs(longest))
	result.Linef("each split's pause, in ms: %s", strings.Join(each, " "))
	result.Plots = append(result.Plots, report.Plot{Title: "The pause of each split", X: "split", Y: "ms", Series: []report.Series{series}})
	slices.Sort(pauses)
	result.Set("pause_p50_ms", inMs(pauses[len(pauses)/2]))
	result.Set("pause_max_ms", inMs(pauses[len(pauses)-1]))
	return longest
}
