package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/report"
)

// scenario runs a short form of a scenario. A busy machine may miss the performance goals, but the
// promises must hold.
func scenario(t *testing.T, args string) *report.Scenario {
	t.Helper()
	page := filepath.Join(t.TempDir(), "page.html")
	code, stdout, stderr := loadtest(t, short+args+" --html "+page)
	var r report.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || code == exitUsage || code == exitFailed {
		t.Fatalf("exit %d, %v\n%s%s", code, err, stdout, stderr)
	}
	s := r.Scenario
	if s == nil || r.Lost+r.Duplicated+r.Reordered+r.StaleAccepted > 0 || r.Acked == 0 || r.Verdict != "ok" && r.Verdict != strings.Join(s.Missed, ", ") {
		t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
	}
	html, err := os.ReadFile(page)
	if err != nil || !strings.Contains(string(html), "<svg") {
		t.Errorf("%v: no picture in %d bytes", err, len(html))
	}
	t.Log(r.Verdict, s.Figures)
	return s
}

func TestWorkersDie(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario workers-die:every=1s --workers 4 --lease 1s --repos 50 --rate 100 --duration 2s --drain 2m")
	if s.Figures["deaths"] < 1 || s.Figures["two_holders"] != 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestIsolation(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario isolation:every=400ms --repos 200 --rate 200 --duration 1s --drain 2m")
	if len(s.Missed) == 0 && s.Figures["with_phases"] == 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestNamespaces(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario namespaces:count=20,idle=20ms --repos 50 --rate 50 --drain 2m")
	if s.Figures["namespaces"] != 20 || s.Figures["restart_s"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestCounter(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario counter --repos 5 --rate 200 --drain 2m")
	if s.Figures["counts_checked"] <= 5 || s.Figures["counts_wrong"] != 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestTimers(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"timers", "timer-burst"} {
		s := scenario(t, "--scenario "+name+":timers=300,at=1s,within=500ms --repos 50 --rate 50 --duration 2s --drain 2m")
		if s.Figures["timers_fired"] != 300 || s.Figures["late_p99_ms"] <= 0 {
			t.Errorf("%s: got %v", name, s.Figures)
		}
	}
}

func TestWaiting(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario waiting:timers=500,states=100,idle=20ms --repos 50 --rate 50 --drain 2m")
	if s.Figures["states"] != 100 || s.Figures["restart_s"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestBank(t *testing.T) {
	t.Parallel()
	skipClusterIfShort(t)
	self := testkit.Must(os.Executable())
	s := scenario(t, "--scenario bank:accounts=20,transfers=50,audits=1,to="+self+" --partitions 1 --duration 3s --fault powerloss:every=2s")
	if len(s.Missed) > 0 || s.Figures["audits"] != 1 || s.Figures["updates"] != 1 || s.Figures["partitions"] != 2 || s.Figures["paid"] == 0 {
		t.Errorf("got %v, %v", s.Figures, s.Missed)
	}
}

func TestTenants(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario tenants:every=1s,capacity=400,wrong-keys=0 --nodes 1 --repos 50 --rate 100 --duration 2s --drain 2m")
	if s.Figures["limit_per_s"] != 100 || s.Figures["flood_groups"] < 4 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestBacklog(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario backlog:depth=5,small=0.1 --repos 300 --drain 2m")
	if s.Figures["large_packets"] != 1500 || s.Figures["small_packets"] != 150 || s.Figures["left"] != 0 || s.Figures["large_first_ms"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

// When a small node is overloaded, each refusal has a retry delay, and only the hot repositories
// are refused.
func TestOverload(t *testing.T) {
	t.Parallel()
	s := scenario(t, "--scenario burst:hot=8,memory=256 --repos 100 --rate 300 --duration 2s --burst 10x:at=500ms,for=700ms --drain 2m")
	if _, told := s.Figures["hot_refused"]; !told || s.Figures["refused"] != 0 || s.Figures["hot_refused_without_delay"] != 0 || s.Figures["ack_burst_p99_ms"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestWeekend(t *testing.T) {
	t.Parallel()
	skipClusterIfShort(t)
	s := scenario(t, "--scenario weekend:backlog=2MB --repos 20 --rate 20 --drain 3m")
	for _, step := range []string{"empty", "fill", "steady", "return", "lose", "replace", "work", "free"} {
		if s.Figures[step+"_disk_mib"] <= 0 {
			t.Errorf("step %s was not measured: %v", step, s.Missed)
		}
	}
	if s.Figures["missed_bytes"] != 1e6 || s.Figures["work_settled_per_s"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestWeekendWithoutNewPackets(t *testing.T) {
	t.Parallel()
	skipClusterIfShort(t)
	s := scenario(t, "--scenario weekend:backlog=1MB,steps=quiet+work --repos 20 --rate 200 --drain 3m")
	if s.Figures["work_receipt_p99_ms"] != 0 || s.Figures["work_settled_per_s"] <= 0 {
		t.Errorf("got %v", s.Figures)
	}
}

func TestWeekendRefusesASmallDisk(t *testing.T) {
	if free, known := volume.DiskFree(t.TempDir()); !known || free > 1e15 {
		t.Skip("the free space is unknown or unlimited")
	}
	code, _, stderr := loadtest(t, "--scenario weekend:backlog=400000GB --size 8388608 --repos 1000000")
	if code != exitFailed || !strings.Contains(stderr, "set TMPDIR") || strings.Contains(stderr, "started local nodes") {
		t.Errorf("exit %d: %s", code, stderr)
	}
}
