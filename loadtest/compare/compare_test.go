package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// TestMain also runs as a server, because the tests start this binary again.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == broker.Argument {
		if err := broker.Serve(os.Args[2], os.Stdin); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// With each publish method, all acknowledged packets must be stored and reach the workers in order.
func TestWorkIsDone(t *testing.T) {
	o := options{duration: 200 * time.Millisecond}
	for _, c := range []struct {
		method load.Method
		nodes  int
		fsync  bool
	}{{load.Async, 1, false}, {load.Atomic, 3, true}, {load.Fast, 1, true}} {
		t.Run(string(c.method), func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", dir)
			r, err := measureJetStream(t.Context(), c.nodes, c.fsync, o.work(setting{workers: true, size: 1024}, load.Settings{Method: c.method, Streams: 4}))
			if err != nil {
				t.Fatal(err)
			}
			if r.Acked < connections {
				t.Errorf("only %d packets were acknowledged, not even one for each connection", r.Acked)
			}
			if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

// With each setting, every file must reach its worker in order. The test covers two edge cases: a file above
// JetStream's default message size limit, and fewer repositories than connections.
func TestSourceFilesAreWorkedOff(t *testing.T) {
	o := options{duration: 200 * time.Millisecond, sourceDir: t.TempDir()}
	for name, lines := range map[string]int{"a/empty.go": 0, "a/small.go": 1, "b/c/d.go": 100, "large.go": 110_000} {
		path := filepath.Join(o.sourceDir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, bytes.Repeat([]byte("package a\n"), lines), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	s := setting{workers: true, nodes: 1, size: sourceFiles}
	if err := o.prepare(t.Context(), []*row{{setting: s}}); err != nil {
		t.Fatal(err)
	}
	for _, settings := range []load.Settings{
		{Method: load.Fast, Streams: 4, Compress: true, AckEvery: 4},
		{Method: load.Atomic, Streams: 2, Compress: true},
		{Method: load.Async, Streams: 4, AsyncPersist: true},
	} {
		work := o.work(s, settings)
		work.Window = 64
		if r, err := measureJetStream(t.Context(), s.nodes, false, work); err != nil || r.Acked == 0 {
			t.Errorf("%+v: %d acknowledged: %v", settings, r.Acked, err)
		}
	}
}

func TestFixedRateIsNotExceeded(t *testing.T) {
	o, s := options{duration: 200 * time.Millisecond}, setting{nodes: 1, size: 1024, rate: 500}
	r, err := measureJetStream(t.Context(), s.nodes, false, o.work(s, bestSettings(s, false)))
	if err != nil || r.Acked == 0 || r.Acked > 110 {
		t.Errorf("%d acknowledged, want up to about 100: %v", r.Acked, err)
	}
}

func TestProgressLineShowsWhenTheLoadStarted(t *testing.T) {
	var starts []time.Time
	log := progressLog{onStart: func(at time.Time) { starts = append(starts, at) }}
	before := time.Now()
	for _, text := range []string{"started local nodes, data in /tmp/5s x\n  1", "20s warming up  5 acked/s\n", " 240s load  5 acked/s\n"} {
		log.Write([]byte(text))
	}
	if len(starts) != 1 || starts[0].Before(before.Add(-2*time.Minute)) || time.Since(starts[0]) < 2*time.Minute {
		t.Errorf("got %v, want two minutes before %v", starts, before)
	}
}

const loadTestReport = `{"acked_per_s": 1234.5, "settled_per_s": 1200, "ack_ms": {"p50": 1.5, "p90": 2, "p99": 3}, "delivery_ms": {"p50": 4, "p99": 5.5}, "cpu_s_per_million": 7.25}`

func TestReportOfTheLoadTest(t *testing.T) {
	got, err := readReport([]byte(loadTestReport))
	want := load.Result{
		AckedPerS: 1234.5, SettledPerS: 1200, CPUMicros: 7.25,
		Ack: report.Quantiles{P50: 1.5, P90: 2, P99: 3}, Delivery: report.Quantiles{P50: 4, P99: 5.5},
	}
	if err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestTables(t *testing.T) {
	o := options{loadtest: "x", build: "v1", rounds: 3, duration: time.Second, only: regexp.MustCompile("^source tree.*/Waystation")}
	all := rows(&o)
	if len(all) != 2 {
		t.Fatalf("%d rows, want one that publishes and one that works", len(all))
	}
	for _, r := range all {
		for _, speed := range []float64{1234567, 5, 98765} {
			r.results = append(r.results, load.Result{AckedPerS: speed, SettledPerS: speed / 5, Ack: report.Quantiles{P50: 1, P99: 2}, Delivery: report.Quantiles{P50: 3, P99: 4}})
		}
	}
	var out strings.Builder
	if err := writeReport(&out, &o, &measured{rows: all, speeds: testDisk}); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"| source tree, publish | Waystation | 98,765 | 19,753 | 1.0 | 2.0 | 3.0 | 4.0 | 0.0 | not known |\n",
		"| source tree, publish and work | 19,753/s | – | – | not known |\n",
		"a synced write of 4 KiB takes 1.00 ms",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("missing: %s\nin:\n%s", line, out.String())
		}
	}
}
