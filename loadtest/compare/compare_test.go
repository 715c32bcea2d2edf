package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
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
		size   packetSize
	}{{load.Async, 1, false, kib}, {load.Atomic, 3, true, kib}, {load.Fast, 1, true, kib}, {load.Async, 1, false, mib}} {
		t.Run(fmt.Sprint(c.method, " of ", c.size), func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("TMPDIR", dir)
			r, err := measureJetStream(t.Context(), c.nodes, c.fsync, o.work(setting{workers: true, size: c.size}, load.Settings{Method: c.method, Streams: 4}))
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
	o.variants = []string{"method=fast,compress=sender,ack=4", "method=atomic,compress=stream,batch=1MiB", "method=async,compress=websocket,persist=async,pull=1MiB"}
	for _, settings := range o.candidates(s, false) {
		work := o.work(s, settings)
		work.Window = 64
		if r, err := measureJetStream(t.Context(), s.nodes, false, work); err != nil || r.Acked == 0 {
			t.Errorf("%v: %d acknowledged: %v", settings, r.Acked, err)
		}
	}
}

func TestFixedRateIsNotExceeded(t *testing.T) {
	o, s := options{duration: 200 * time.Millisecond}, setting{nodes: 1, size: kib, rate: 500}
	r, err := measureJetStream(t.Context(), s.nodes, false, o.work(s, bestSettings(s, false)))
	if err != nil || r.Acked == 0 || r.Acked > 110 {
		t.Errorf("%d acknowledged, want up to about 100: %v", r.Acked, err)
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	for _, list := range []string{"", "method=slow", "compress=", "compress=nonestream", "streams=0", "ack=x", "pull=-1", "persist", "size=1"} {
		if _, err := parse([]string{"--loadtest", "x", "--jetstream", list}, io.Discard); err == nil {
			t.Errorf("%q was accepted", list)
		}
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
	o := options{loadtest: "x", build: "v1", rounds: 3, duration: time.Second, sizes: []packetSize{kib}, only: regexp.MustCompile("/1/Waystation/producer")}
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
		"| Waystation | producer positions | 1 | before each receipt | 98,765 | 1.0 | 2.0 | not known | not known |\n",
		"| Waystation | producer positions | 1 | before each receipt | 98,765 | 19,753 | 3.0 | 4.0 | not known | not known |\n",
		"a synced write of 4 KiB takes 1.00 ms",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("missing: %s\nin:\n%s", line, out.String())
		}
	}
}

func TestSummaryShowsSizesSideBySide(t *testing.T) {
	o, err := parse([]string{"--loadtest", "x", "--fastest", "--sizes", "1KiB,10KiB", "--only", "publish|work/1"}, io.Discard)
	all := rows(&o)
	if err != nil || len(all) != 3*2*2 {
		t.Fatalf("%d rows, want three loads of two sizes for two systems: %v", len(all), err)
	}
	for _, r := range all[:len(all)-1] {
		speed := 1e6 / float64(r.size/kib)
		if r.system == systemNATS {
			speed /= 2
		}
		r.results = []load.Result{{AckedPerS: speed, SettledPerS: speed / 10}}
	}
	var out strings.Builder
	writeSummary(&out, o.sizes, all)
	want := `| publish, 1 node | 1,000,000 | 500,000 | 2.00 | 100,000 | 50,000 | 2.00 |
| publish, 3 nodes | 1,000,000 | 500,000 | 2.00 | 100,000 | 50,000 | 2.00 |
| publish and work, 1 node | 100,000 | 50,000 | 2.00 | 10,000 | – | – |
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}

func TestWindowIsLimitedByBytes(t *testing.T) {
	for text, want := range map[string]int{"16": 4096, "10KiB": 4096, "100KiB": 640, "1MiB": 64, "2MiB": 32} {
		sizes, err := parseSizes(text)
		if err != nil || sizes[0].window() != want {
			t.Fatalf("%s: %v, %v, want a window of %d", text, sizes, err, want)
		}
		if work := new(options).work(setting{size: sizes[0]}, load.Settings{Method: load.Fast, Streams: 1}); work.Validate() != nil {
			t.Errorf("%s: %v", text, work.Validate())
		}
	}
	for _, text := range []string{"", "15", "-1KiB", "3MiB", "1KiB,"} {
		if _, err := parseSizes(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
