package usage

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// rig is a Collector whose sources the test sets. It runs in a bubble.
type rig struct {
	t        *testing.T
	files    fstest.MapFS
	cpu      time.Duration
	work     cluster.Work
	registry *prometheus.Registry
}

func withRig(t *testing.T, test func(r *rig)) {
	testkit.Bubble(t, func(t *testing.T) {
		r := &rig{t: t, files: fstest.MapFS{}, cpu: time.Hour, registry: prometheus.NewPedanticRegistry()}
		r.write("sys/fs/cgroup/cpu.max", "50000 100000")
		r.registry.MustRegister(NewCollector(Config{
			System: host.System{Root: r.files}, DataDir: "/no/such/folder",
			CPUTime: func() time.Duration { return r.cpu }, Work: func() cluster.Work { return r.work },
		}))
		test(r)
	})
}

func (r *rig) write(file, text string) { r.files[file] = &fstest.MapFile{Data: []byte(text)} }

// scrape returns the values by name, without the prefix, or by resource.
func (r *rig) scrape() map[string]float64 {
	families, err := r.registry.Gather()
	if err != nil {
		r.t.Fatal(err)
	}
	values := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "waystation_")
			if len(m.GetLabel()) > 0 {
				name = m.GetLabel()[0].GetValue()
			}
			values[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return values
}

// after lets d pass and checks a scrape.
func (r *rig) after(d time.Duration, want map[string]float64) {
	r.t.Helper()
	time.Sleep(d)
	got := r.scrape()
	for name, value := range want {
		if x, ok := got[name]; !ok || math.Abs(x-value) > 1e-9 {
			r.t.Errorf("%s: got %v (present: %v), want %v", name, x, ok, value)
		}
	}
}

// applied sets the total time of each group's apply loop. Two loops can run at once.
func (r *rig) applied(totals ...time.Duration) {
	r.work.ParallelApplies, r.work.ApplyTimes = 2, map[storage.RaftGroupID]time.Duration{}
	for group, total := range totals {
		r.work.ApplyTimes[storage.RaftGroupID(group)] = total
	}
}

const headroom = "server_headroom_ratio"

func TestHeadroomFollowsTheBusiestResource(t *testing.T) {
	withRig(t, func(r *rig) {
		r.after(10*time.Second, map[string]float64{headroom: 1})
		r.cpu += 2 * time.Second // of the 5 s that the quota allows
		r.applied(time.Second)
		r.after(10*time.Second, map[string]float64{"cpu": 0.4, "apply": 0.1, "log": 0, headroom: 0.6})
		r.applied(8 * time.Second)
		r.after(10*time.Second, map[string]float64{"cpu": 0, headroom: 0.3})
		r.work.LogTime, r.work.LogWrites, r.work.LogBytes = 9*time.Second, 100, 100<<20
		r.after(10*time.Second, map[string]float64{"log": 0.9, headroom: 0.1})
		r.cpu += 6 * time.Second // a burst above the quota
		r.after(10*time.Second, map[string]float64{headroom: 0})
	})
}

func TestApplyIsLimitedForEachPartitionAndForAll(t *testing.T) {
	withRig(t, func(r *rig) {
		r.applied(6*time.Second, time.Second, time.Second)
		r.after(10*time.Second, map[string]float64{"apply": 0.6})
		r.applied(12*time.Second, 7*time.Second, 7*time.Second)
		r.after(10*time.Second, map[string]float64{"apply": 0.9})
	})
}

func TestOnlyBusyPartitionsBesideIdleCoresAreTooFew(t *testing.T) {
	for u, want := range map[Utilization]bool{{Apply: 0.9, CPU: 0.3}: true, {Apply: 0.9, CPU: 0.8}: false, {Apply: 0.2, CPU: 0.01}: false} {
		testkit.Equal(t, fmt.Sprintf("%+v", u), u.LacksPartitions(), want)
	}
}

func TestSmallWritesDoNotSaturateTheLog(t *testing.T) {
	withRig(t, func(r *rig) {
		r.work = cluster.Work{LogTime: 10 * time.Second, LogWrites: 5000, LogBytes: 5000 * 16 << 10}
		r.after(10*time.Second, map[string]float64{"log": 1.0 / 16})
	})
}

func TestWaitingForACoreCountsAsUtilization(t *testing.T) {
	withRig(t, func(r *rig) {
		threads := time.Duration(min(runtime.GOMAXPROCS(0), runtime.NumCPU()))
		r.cpu += time.Second
		r.write("proc/self/task/1/schedstat", fmt.Sprintf("0 %d 0", 9e9*int64(threads)-1e9))
		r.after(10*time.Second, map[string]float64{"cpu": 0.9})
	})
}

func TestWaitDoesNotFallWhenAThreadEnds(t *testing.T) {
	withRig(t, func(r *rig) {
		const wait = "host_cpu_wait_seconds_total"
		r.write("proc/self/task/1/schedstat", "0 1000000000 0")
		r.write("proc/self/task/2/schedstat", "0 5000000000 0")
		r.after(0, map[string]float64{wait: 6})
		delete(r.files, "proc/self/task/2/schedstat")
		r.write("proc/self/task/1/schedstat", "0 3000000000 0")
		r.after(0, map[string]float64{wait: 8})
		r.write("proc/self/task/1/schedstat", "0 1000000000 0") // a new thread with the same id
		r.after(0, map[string]float64{wait: 9})
	})
}

func TestASecondScraperDoesNotShortenTheWindow(t *testing.T) {
	withRig(t, func(r *rig) {
		r.applied(8 * time.Second)
		r.after(15*time.Second, map[string]float64{"apply": 8.0 / 15})
		r.after(time.Second, map[string]float64{"apply": 8.0 / 16})
		r.after(14*time.Second, map[string]float64{"apply": 0})
	})
}

func TestEachFigureHasItsMetric(t *testing.T) {
	withRig(t, func(r *rig) {
		r.write("sys/fs/cgroup/cpu.stat", "nr_periods 9\nnr_throttled 3\nthrottled_usec 2000000")
		r.write("proc/meminfo", "MemTotal: 4 kB\nMemAvailable: 3 kB")
		r.write("proc/self/io", "read_bytes: 5\nwrite_bytes: 6")
		r.write("proc/self/net/netstat", "IpExt: InOctets OutOctets\nIpExt: 7 8")
		r.after(0, map[string]float64{
			"host_cpu_limit_cores": 0.5, "host_cpu_periods_total": 9, "host_cpu_throttled_periods_total": 3, "host_cpu_throttled_seconds_total": 2,
			"host_memory_used_bytes": 1024, "host_memory_limit_bytes": 4096, "disk_read_bytes_total": 5, "disk_written_bytes_total": 6,
			"host_network_received_bytes_total": 7, "host_network_sent_bytes_total": 8,
		})
	})
}

func TestWhatCannotBeMeasuredIsAbsent(t *testing.T) {
	withRig(t, func(r *rig) {
		clear(r.files)
		r.cpu = 0
		time.Sleep(time.Minute)
		got := r.scrape()
		delete(got, "host_cpu_limit_cores")
		if text := fmt.Sprint(got); text != "map[apply:0 log:0]" {
			t.Errorf("got %s", text)
		}
	})
}
