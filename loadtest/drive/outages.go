package drive

import (
	"fmt"
	"maps"
	"slices"
	"strings"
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
	// kinds lists the keys of byKind, in order of first occurrence.
	kinds  []string
	byKind map[string][]*outage
	// activeFaults is the number of faults that are still in effect.
	activeFaults int
}

// outage is one fault and the recovery from it.
type outage struct {
	description string
	at          time.Duration
	// missing holds the partitions that have sent no receipt since the fault. The recovery time is recorded when the set becomes empty.
	missing  map[int]bool
	recovery time.Duration
	// alone is set if no other fault overlapped with this one or its recovery.
	alone bool
}

// partitionsOf returns each repository's partition. If the cluster does not report its hash seed and partitions,
// all repositories count as one partition.
func partitionsOf(repos []string, c *client.ClusterInfo) []int {
	of := make([]int, len(repos))
	if c.HashSeed == 0 || len(c.Partitions) == 0 {
		return of
	}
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

// repartition replaces the repositories' partitions after a split. An outage that waits for a parent then waits for its children.
// Only one goroutine may call it.
func (o *outageTracker) repartition(partitionOf []int) {
	partitions, parentOf := map[int]bool{}, map[int]int{}
	for repo, p := range partitionOf {
		partitions[p], parentOf[p] = true, o.partitionOf[repo]
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.partitionOf, o.partitions = partitionOf, partitions
	for _, x := range o.open {
		missing := maps.Clone(partitions)
		maps.DeleteFunc(missing, func(p int, _ bool) bool { return !x.missing[parentOf[p]] })
		x.missing = missing
	}
}

// begin records a fault. The caller calls over when the fault has ended.
func (o *outageTracker) begin(kind, what string, at time.Duration) (over func()) {
	o.mu.Lock()
	x := &outage{description: what, at: at, missing: maps.Clone(o.partitions)}
	x.alone = o.activeFaults == 0 && len(o.open) == 0
	for _, other := range o.open {
		other.alone = false
	}
	o.activeFaults++
	o.open = append(o.open, x)
	if o.byKind[kind] == nil {
		o.kinds = append(o.kinds, kind)
	}
	o.byKind[kind] = append(o.byKind[kind], x)
	o.openCount.Add(1)
	o.mu.Unlock()
	o.announce(at, what)
	return func() {
		o.mu.Lock()
		o.activeFaults--
		o.mu.Unlock()
	}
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
		o.announce(now, fmt.Sprintf("%s recovered %v after: %s", o.recoveredSubject(), x.recovery.Round(time.Millisecond), x.description))
		return true
	})
}

func (o *outageTracker) recoveredSubject() string {
	if len(o.partitions) == 1 {
		return "publishing"
	}
	return fmt.Sprintf("all %d partitions", len(o.partitions))
}

// countsByKind lists the number of faults of each kind, in order of first occurrence.
func (o *outageTracker) countsByKind() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var parts []string
	for _, k := range o.kinds {
		parts = append(parts, fmt.Sprintf("%s %d", k, len(o.byKind[k])))
	}
	return strings.Join(parts, ", ")
}

// longest returns the longest recovery time for a kind of fault, and whether the cluster recovered from every such fault.
func (o *outageTracker) longest(kind string) (longest time.Duration, recovered bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, x := range o.byKind[kind] {
		if len(x.missing) > 0 {
			return 0, false
		}
		longest = max(longest, x.recovery)
	}
	return longest, true
}

// events returns the faults for the timeline.
func (o *outageTracker) events() (events []report.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range o.kinds {
		for _, x := range o.byKind[k] {
			events = append(events, report.Event{At: x.at, What: x.description, Recovery: x.recovery})
		}
	}
	return events
}

// summary returns a line with the recovery times of each kind of fault.
func (o *outageTracker) summary() (lines []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range o.kinds {
		lines = append(lines, summarize(k, o.byKind[k]))
	}
	return lines
}

func summarize(kind string, all []*outage) string {
	var every, alone []time.Duration
	for _, x := range all {
		if len(x.missing) == 0 {
			every = append(every, x.recovery)
			if x.alone {
				alone = append(alone, x.recovery)
			}
		}
	}
	line := fmt.Sprintf("%d × %s", len(all), kind)
	if len(every) == 0 {
		return line + ": the load ended before all partitions recovered"
	}
	line += fmt.Sprintf(": time until all partitions acknowledged packets again: %s", medianAndMax(every))
	if len(alone) > 0 && len(alone) < len(every) {
		line += fmt.Sprintf("; for the %d that overlapped no other fault: %s", len(alone), medianAndMax(alone))
	}
	if open := len(all) - len(every); open > 0 {
		line += fmt.Sprintf("; %d had not recovered when the load ended", open)
	}
	return line
}

// medianAndMax formats the median and the maximum. It sorts d.
func medianAndMax(d []time.Duration) string {
	slices.Sort(d)
	ms := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	return fmt.Sprintf("median %v, max %v", ms(d[(len(d)-1)/2]), ms(d[len(d)-1]))
}
