package drive

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/loadtest/report"
)

// outageTracker measures the recovery time of each fault: the time until every partition has
// acknowledged a packet that was sent after the fault began.
type outageTracker struct {
	// announce shows a fault or a recovery to the user. It must not block.
	announce func(at time.Duration, what string)

	// openCount is len(open). While it is 0, recordReceipt takes no lock.
	openCount atomic.Int32

	mu sync.Mutex
	// partitionOf maps a repository's index to its partition. The field `partitions` is the set of partitions that have a repository.
	partitionOf []int
	partitions  map[int]bool
	open        []*outage
	byKind      map[string][]*outage
}

// outage is one fault and the recovery from it.
type outage struct {
	description string
	at          time.Duration
	// missing holds the partitions that have sent no receipt since the fault. The recovery time is recorded when the set becomes empty.
	missing  map[int]bool
	recovery time.Duration
}

// partitionsOf returns each repository's partition.
func partitionsOf(repos []string, c *client.ClusterInfo) []int {
	of := make([]int, len(repos))
	for i, repo := range repos {
		of[i] = int(c.Partitions[partition.ForHash(partition.HashString(c.HashSeed, repo), len(c.Partitions))].ID)
	}
	return of
}

func newOutageTracker(partitionOf []int, announce func(time.Duration, string)) *outageTracker {
	o := &outageTracker{partitionOf: partitionOf, partitions: map[int]bool{}, announce: announce, byKind: map[string][]*outage{}}
	for _, p := range partitionOf {
		o.partitions[p] = true
	}
	return o
}

// begin records a fault.
func (o *outageTracker) begin(kind, what string, at time.Duration) {
	o.announce(at, what)
	o.mu.Lock()
	defer o.mu.Unlock()
	x := &outage{description: what, at: at, missing: maps.Clone(o.partitions)}
	o.open, o.byKind[kind] = append(o.open, x), append(o.byKind[kind], x)
	o.openCount.Add(1)
}

// recordReceipt records a receipt for a packet that was sent at the given time.
func (o *outageTracker) recordReceipt(repo int, sent, now time.Duration) {
	if o == nil || o.openCount.Load() == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.partitionOf[repo]
	o.open = slices.DeleteFunc(o.open, func(x *outage) bool {
		if sent >= x.at {
			delete(x.missing, p)
		}
		if len(x.missing) > 0 {
			return false
		}
		x.recovery = now - x.at
		o.openCount.Add(-1)
		o.announce(now, fmt.Sprintf("all partitions recovered %v after: %s", x.recovery.Round(time.Millisecond), x.description))
		return true
	})
}

// summary returns a line with the recovery times of each kind of fault.
func (o *outageTracker) summary() (lines []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range slices.Sorted(maps.Keys(o.byKind)) {
		lines = append(lines, summarize(k, o.byKind[k]))
	}
	return lines
}

func summarize(kind string, all []*outage) string {
	var times []float64
	for _, x := range all {
		if len(x.missing) == 0 {
			times = append(times, inMs(x.recovery))
		}
	}
	line := fmt.Sprintf("%d × %s", len(all), kind)
	if len(times) > 0 {
		line += fmt.Sprintf(": time until all partitions acknowledged packets again: median %.0f ms, max %.0f ms", report.Median(times), slices.Max(times))
	}
	if open := len(all) - len(times); open > 0 {
		line += fmt.Sprintf("; %d had not recovered when the load ended", open)
	}
	return line
}
