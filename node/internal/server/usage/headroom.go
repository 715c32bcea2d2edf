package usage

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster"
)

// Headroom is the unused share of the most utilized of three resources: the CPU, the log writer and the
// apply loops. It is measured with the present load, so it holds for any mix of packet sizes and workers.
//
// Two other designs were rejected. The drain rate that admission measures (intake.RetrySchedule) exists
// only during refusals, which a healthy node never has. A remembered peak rate is too optimistic as soon
// as the packets grow or a neighbour takes the cores, which is when the metric is needed.

// minWindow is the least time that a utilization covers, however often the node is scraped.
const minWindow = 10 * time.Second

// fullWriteBytes is the size from which a write to the log counts as fully used. It is the smallest
// limit of an entry, so a log writer that holds up even one partition writes at least that much at a time.
const fullWriteBytes = 256 << 10

// sample holds totals at one moment.
type sample struct {
	at           time.Time
	cpu, cpuWait time.Duration
	work         cluster.Work
}

func (c *Collector) takeSample() sample {
	c.waits.update(c.cfg.System.ThreadWaits())
	return sample{time.Now(), c.cfg.CPUTime(), c.waits.total, c.cfg.Work()}
}

// window keeps two earlier samples, so that several scrapers do not shorten each other's measurements.
type window struct{ older, newer sample }

// advance returns the sample with which to compare now. It is at least minWindow old, or the first one.
func (w *window) advance(now sample) sample {
	if now.at.Sub(w.newer.at) >= minWindow {
		w.older, w.newer = w.newer, now
	}
	return w.older
}

// Utilization has the share of each resource that is used, from 0 to 1.
type Utilization struct{ Log, Apply, CPU float64 }

// Headroom is the value of the headroom metric.
func (u Utilization) Headroom() float64 { return 1 - max(u.Log, u.Apply, u.CPU) }

// LacksPartitions reports whether a growing load would saturate the partitions while a third of the cores or more are idle.
// Below half of the partitions' capacity, that is too far off to predict.
func (u Utilization) LacksPartitions() bool { return u.Apply >= 0.5 && u.CPU <= u.Apply*2/3 }

// Utilization measures the time since an earlier call. The second result is false if the system does not report CPU time.
func (c *Collector) Utilization() (u Utilization, known bool) {
	c.mu.Lock()
	now := c.takeSample()
	before := c.window.advance(now)
	c.mu.Unlock()
	if !now.at.After(before.at) || now.cpu == 0 {
		return u, false
	}
	limit, _, _ := c.readCPULimit()
	return utilizations(before, now, limit), true
}

// utilizations returns the utilization of each resource between two samples. The samples must have different times.
func utilizations(before, now sample, limit cpuLimit) Utilization {
	elapsed := now.at.Sub(before.at)
	return Utilization{
		Log: logUtilization(before.work, now.work, elapsed), Apply: applyUtilization(before.work, now.work, elapsed),
		CPU: limit.utilization(now.cpu-before.cpu, now.cpuWait-before.cpuWait, elapsed),
	}
}

func (c *Collector) collectHeadroom(ch chan<- prometheus.Metric, limit cpuLimit) {
	c.mu.Lock()
	now := c.takeSample()
	before, waitKnown := c.window.advance(now), c.waits.known
	c.mu.Unlock()
	if waitKnown {
		c.cpuWait.Send(ch, now.cpuWait.Seconds())
	}
	if !now.at.After(before.at) {
		return
	}
	u := utilizations(before, now, limit)
	c.utilization.Send(ch, u.Log, "log")
	c.utilization.Send(ch, u.Apply, "apply")
	if now.cpu == 0 {
		return // the CPU is the usual limit, so a headroom without it would mislead
	}
	c.utilization.Send(ch, u.CPU, "cpu")
	c.headroom.Send(ch, u.Headroom())
}

// cpuLimit is the CPU that the process may use. threads can run at the same time; a quota may allow fewer
// cores on average.
type cpuLimit struct{ cores, threads float64 }

// utilization counts the wait for a core too: a node whose cores are taken by other processes reaches its
// capacity long before its limit.
func (l cpuLimit) utilization(ran, waited, elapsed time.Duration) float64 {
	return max(share(ran, elapsed, l.cores), share(ran+waited, elapsed, l.threads))
}

// logUtilization weighs the log writer's busy time by the size of its writes. The writer starts a write as
// soon as the previous one ends, so on a disk with slow fsyncs it is always busy, even under a light load.
// More load then only makes the writes larger.
func logUtilization(before, now cluster.Work, elapsed time.Duration) float64 {
	writes := now.LogWrites - before.LogWrites
	if writes == 0 {
		return 0
	}
	fill := min(float64(now.LogBytes-before.LogBytes)/float64(writes)/fullWriteBytes, 1)
	return fill * share(now.LogTime-before.LogTime, elapsed, 1)
}

// applyUtilization is that of the busiest apply loop, or that of the limit on all of them if that is higher.
func applyUtilization(before, now cluster.Work, elapsed time.Duration) float64 {
	var busiest, all time.Duration
	for group, total := range now.ApplyTimes {
		busy := max(total-before.ApplyTimes[group], 0) // a new replica starts at 0
		busiest, all = max(busiest, busy), all+busy
	}
	return max(share(busiest, elapsed, 1), share(all, elapsed, float64(max(now.ParallelApplies, 1))))
}

// share returns which part of elapsed, on that many cores or goroutines, was busy, from 0 to 1.
func share(busy, elapsed time.Duration, parallel float64) float64 {
	return min(max(busy.Seconds()/elapsed.Seconds()/parallel, 0), 1)
}
