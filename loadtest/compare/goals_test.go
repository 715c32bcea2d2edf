package main

import (
	"io"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/compare/machine"
	"github.com/waystation/waystation/loadtest/report"
)

var testDisk = []disk.Speed{{Write: 200e6, Read: 1000e6, Sync: time.Millisecond}}

// goalsTable returns the table for these flags. In the nth load, Waystation handles n × 5,000 packets
// a second.
func goalsTable(t *testing.T, flags ...string) string {
	o, err := parse(append(flags, "--loadtest", "x", "--goals"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	uses := []machine.Use{{Busy: 0.5, Written: 190e6}, {Busy: 0.93}, {Busy: 1, Written: 100e6, Read: 450e6}, {Busy: 0.6, Written: 100e6}, {}, {}, {}}
	all := rows(&o)
	for _, r := range all {
		for i, g := range goals {
			if g.setting == r.setting {
				speed := float64(i+1) * map[string]float64{systemWaystation: 5000, systemBefore: 6250, systemNATS: 2500}[r.system]
				if r.system == systemNATS && r.nodes == 3 && strings.Contains(r.method, "sender") {
					speed /= 2 // make compression in the sender slower than JetStream's other settings
				}
				r.results = []load.Result{{AckedPerS: speed, SettledPerS: speed, Ack: report.Quantiles{P50: 52500 / speed}, Machine: uses[i]}}
			}
		}
	}
	var out strings.Builder
	writeGoals(&out, &measured{rows: all, speeds: testDisk})
	return out.String()
}

func TestGoalsAreJudgedByTheMeasurements(t *testing.T) {
	want := `
| source tree, publish | 6,250/s; now 20 % worse | 5,000/s | JetStream: 2,500/s | 2.00 × | 1.2 × | met | disk: cores 50 %, disk 95 % (190 MB/s written, 0 read) |
| source tree, publish and work | 12,500/s; now 20 % worse | 10,000/s | JetStream: 5,000/s | 2.00 × | 1.3 × | met | CPU: cores 93 %, disk 0 % (0 MB/s written, 0 read) |
| the same, three nodes | 18,750/s; now 20 % worse | 15,000/s | JetStream: 7,500/s (other settings: 3,750/s, 4.00 ×) | 2.00 × | 2.5 × | **missed** | CPU and disk: cores 100 %, disk 95 % (100 MB/s written, 450 read) |
| incompressible 10 KiB, publish and work | 25,000/s; now 20 % worse | 20,000/s | the disk: 200 MB/s | 102 % | 90 %, or cores 95 % | met | waiting: cores 60 %, disk 50 % (100 MB/s written, 0 read) |
| one repository, 1 KiB, publish and work | 31,250/s; now 20 % worse | 25,000/s | 1,000 repositories: 30,000/s | 83 % | 75 % | met | not known |
| 1 KiB, publish and work | 37,500/s; now 20 % worse | 30,000/s | JetStream: 15,000/s (other settings: 15,000/s, 2.00 ×) | 2.00 × | 2.5 × | **missed** | not known |
| 8,000/s, receipt p50 | 1.20 ms; now 25 % worse | 1.50 ms | a synced write: 1.00 ms; JetStream: 3.00 ms | +0.50 ms | +0.40 ms | **missed** | not known |
`
	if got := goalsTable(t, "--before", "y"); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s", got)
	}
}

func TestGoalIsNotJudgedWithoutJetStream(t *testing.T) {
	if got := goalsTable(t, "--only", "Waystation"); !strings.Contains(got, "| source tree, publish | 5,000/s | – | – | 1.2 × | – | disk") {
		t.Errorf("got:\n%s", got)
	}
}

func TestUseOfTheMachine(t *testing.T) {
	read := func(stat, vmstat string) machine.Counters {
		return machine.Read(fstest.MapFS{"proc/stat": {Data: []byte(stat)}, "proc/vmstat": {Data: []byte(vmstat)}})
	}
	before := read("cpu  1 1 1 1 1 1 1 1 0 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n", "pgpgin 10\npgpgout 10\n")
	after := read("cpu  101 1 151 61 41 1 26 26 50 0\ncpu0 9 9 9 9 9 9 9 9 0 0\n", "pgpgin 12\npgpgout 30\n")
	if got, want := after.Since(before, 2*time.Second), (machine.Use{Busy: 0.75, Written: 10240, Read: 1024}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if unknown := machine.Read(fstest.MapFS{}); unknown.Since(unknown, time.Second) != (machine.Use{}) {
		t.Error("a system without /proc has a use")
	}
}
