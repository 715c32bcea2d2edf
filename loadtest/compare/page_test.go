package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/compare/machine"
	loadtest "github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
)

var testDisk = []disk.Speed{{Write: 200e6, Read: 1000e6, Sync: time.Millisecond}}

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

func TestPageHasJetStreamWithAndWithoutFsync(t *testing.T) {
	o, err := parse([]string{"--loadtest", "x", "--before", "y", "--only", "^(source tree, publish|8,000.*)/"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	all := rows(&o)
	for _, r := range all {
		speed := map[string]float64{systemWaystation: 4000, systemBefore: 2000, systemSynced: 1000, systemUnsynced: 8000}[r.system]
		r.results = []load.Result{{AckedPerS: speed, Ack: report.Quantiles{P50: 4000 / speed}}}
	}
	var out strings.Builder
	writeSummary(&out, &measured{rows: all, speeds: testDisk})
	want := `| source tree, publish | 4,000/s | 2,000/s (2.00 ×) | 1,000/s (4.00 ×) | 8,000/s (0.50 ×) | not known |
| 8,000/s, receipt p50 | 1.00 ms | 2.00 ms (2.00 ×) | 4.00 ms (4.00 ×) | 0.50 ms (0.50 ×) | not known |
`
	if !strings.Contains(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}

func TestJetStreamCanRunThePagesLoads(t *testing.T) {
	var o options
	for _, s := range settings {
		if s.size == sourceFiles { // these would have to be read
			continue
		}
		work := o.work(s, bestSettings(s, true))
		if err := work.Validate(); err != nil {
			t.Errorf("%s: %v", s.title, err)
		}
	}
}

func TestOwnLoadsHaveValidFlags(t *testing.T) {
	for _, l := range ownLoads {
		if _, err := loadtest.Parse(strings.Fields(l.flags), io.Discard); err != nil {
			t.Errorf("%s: %v", l.title, err)
		}
	}
}

// The load test exits with 1 both after a missed goal and after a broken promise.
func TestOwnLoadFailsOnlyIfAPromiseIsBroken(t *testing.T) {
	for output, want := range map[string]string{
		`{"verdict":"slow","acked_per_s":1234,"scenario":{"missed":["slow"]}}`: "1,234/s",
		`{"verdict":"3 lost, slow","scenario":{"missed":["slow"]}}`:            "",
		"": "",
	} {
		program := filepath.Join(t.TempDir(), "loadtest")
		if err := os.WriteFile(program, []byte("#!/bin/sh\necho '"+output+"'\nexit 1\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		l, got := ownLoad{figures: []ownFigure{acked}}, ""
		if r, err := l.run(t.Context(), program); err == nil {
			got = l.describe([]*report.Report{r})
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", output, got, want)
		}
	}
}
