// Package usage exports how much CPU, memory, disk and network a node uses, and the limits of these resources
// (host.go). It also exports the node's headroom (headroom.go). These metrics complement Prometheus's process and Go
// collectors. The same measurements decide how much the node compresses (pack_share.go).
//
// Everything is read on demand: the package has no goroutine, and no other code maintains counters for it.
package usage

import (
	"runtime"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/internal/metric"
)

// Config has the sources of a Collector.
type Config struct {
	System  host.System
	DataDir string
	// CPUTime returns the process's CPU time, or 0 if it is unknown.
	CPUTime func() time.Duration
	// Work returns the totals of the raft engine.
	Work func() cluster.Work
}

// Collector exports the metrics. A metric that the system cannot supply is absent. It is safe for
// concurrent use.
type Collector struct {
	metric.Families
	cfg Config

	cpuLimit, cpuWait, periods, throttledPeriods, throttled metric.Family
	memoryUsed, memoryLimit                                 metric.Family
	diskSize, diskRead, diskWritten                         metric.Family
	received, sent                                          metric.Family
	utilization, headroom                                   metric.Family

	mu     sync.Mutex // held while a sample is taken, so that samples are in order
	waits  waitTotal
	window window
}

// NewCollector returns a Collector. Its first headroom covers the time from this call on.
func NewCollector(cfg Config) *Collector {
	c := &Collector{cfg: cfg}
	c.cpuLimit = c.Gauge("waystation_host_cpu_limit_cores", "Cores that the process may use: the least of its cgroup's quota, its cores and GOMAXPROCS.")
	c.cpuWait = c.Counter("waystation_host_cpu_wait_seconds_total", "Time in which threads of the process were runnable but had no core.")
	c.periods = c.Counter("waystation_host_cpu_periods_total", "Periods of the CPU quota in which the cgroup ran.")
	c.throttledPeriods = c.Counter("waystation_host_cpu_throttled_periods_total", "Periods in which the cgroup used up its CPU quota.")
	c.throttled = c.Counter("waystation_host_cpu_throttled_seconds_total", "Time for which the CPU quota stopped the cgroup, summed over the cores.")
	c.memoryUsed = c.Gauge("waystation_host_memory_used_bytes", "Memory in use in the limiting cgroup, or else on the machine, without reclaimable caches.")
	c.memoryLimit = c.Gauge("waystation_host_memory_limit_bytes", "The smallest cgroup limit, or else the machine's memory.")
	c.diskSize = c.Gauge("waystation_disk_size_bytes", "Size of the data folder's file system.")
	c.diskRead = c.Counter("waystation_disk_read_bytes_total", "Bytes that the process has read from storage.")
	c.diskWritten = c.Counter("waystation_disk_written_bytes_total", "Bytes that the process has written to storage.")
	c.received = c.Counter("waystation_host_network_received_bytes_total", "Bytes of IP packets received in the network namespace.")
	c.sent = c.Counter("waystation_host_network_sent_bytes_total", "Bytes of IP packets sent in the network namespace.")
	c.utilization = c.Gauge("waystation_server_utilization_ratio", "Share of a resource's capacity that the node has used lately, from 0 to 1.", "resource")
	c.headroom = c.Gauge("waystation_server_headroom_ratio", "Unused share of the node's most utilized resource, from 0 to 1.")
	first := c.takeSample()
	c.window = window{first, first}
	return c
}

// Collect reads the system and sends the metrics.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	c.collectHeadroom(ch, c.collectCPULimit(ch))
	if used, limit, ok := c.cfg.System.Memory(); ok {
		c.memoryUsed.Send(ch, float64(used))
		c.memoryLimit.Send(ch, float64(limit))
	}
	if size, ok := volume.DiskSize(c.cfg.DataDir); ok {
		c.diskSize.Send(ch, float64(size))
	}
	if read, written, ok := c.cfg.System.DiskIO(); ok {
		c.diskRead.Send(ch, float64(read))
		c.diskWritten.Send(ch, float64(written))
	}
	if received, sent, ok := c.cfg.System.NetworkIO(); ok {
		c.received.Send(ch, float64(received))
		c.sent.Send(ch, float64(sent))
	}
}

func (c *Collector) readCPULimit() (limit cpuLimit, q host.CPUQuota, hasQuota bool) {
	threads := float64(min(runtime.GOMAXPROCS(0), runtime.NumCPU()))
	limit = cpuLimit{cores: threads, threads: threads}
	if q, hasQuota = c.cfg.System.CPUQuota(); hasQuota {
		limit.cores = min(limit.cores, q.Cores)
	}
	return limit, q, hasQuota
}

func (c *Collector) collectCPULimit(ch chan<- prometheus.Metric) cpuLimit {
	limit, q, hasQuota := c.readCPULimit()
	if hasQuota {
		c.periods.Send(ch, float64(q.Periods))
		c.throttledPeriods.Send(ch, float64(q.ThrottledPeriods))
		c.throttled.Send(ch, q.Throttled.Seconds())
	}
	c.cpuLimit.Send(ch, limit.cores)
	return limit
}

// waitTotal sums the waits of the process's threads. The total does not fall when a thread ends.
type waitTotal struct {
	byThread map[string]time.Duration
	total    time.Duration
	known    bool
}

func (w *waitTotal) update(byThread map[string]time.Duration) {
	if len(byThread) == 0 {
		return
	}
	for id, wait := range byThread {
		if before := w.byThread[id]; before <= wait { // otherwise a new thread has reused the id
			wait -= before
		}
		w.total += wait
	}
	w.byThread, w.known = byThread, true
}
