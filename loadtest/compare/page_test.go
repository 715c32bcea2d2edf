package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/loadtest/compare/load"
	loadtest "github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
)

func TestPageHasJetStreamWithAndWithoutFsync(t *testing.T) {
	o, err := parse([]string{"--loadtest", "x", "--page", "--only", "^publish/1/"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	all := rows(&o)
	for _, r := range all {
		speed := map[string]float64{systemWaystation + fsyncAlways: 4000, systemNATS + fsyncAlways: 1000, systemNATS + fsyncPeriodic: 8000}[r.system+r.fsync]
		r.results = []load.Result{{AckedPerS: speed, Ack: report.Quantiles{P50: 4000 / speed}}}
	}
	var out strings.Builder
	writePage(&out, &measured{rows: all, speeds: testDisk})
	want := `| source tree, publish | 4,000/s | 1,000/s (4.00 ×) | 8,000/s (0.50 ×) | not known |
| 8,000/s, receipt p50 | 1.00 ms | 4.00 ms (4.00 ×) | 0.50 ms (0.50 ×) | not known |
`
	if !strings.Contains(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}

func TestJetStreamCanRunThePagesLoads(t *testing.T) {
	var o options
	for _, g := range goals {
		if g.size == sourceFiles { // these would have to be read
			continue
		}
		work := o.work(g.setting, bestSettings(g.setting, true))
		if err := work.Validate(); err != nil {
			t.Errorf("%s: %v", g.title, err)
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
