package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/report"
)

// TestMain also runs as a node, because the fleet starts this test binary again.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == fleet.NodeArgument {
		os.Exit(runNode(os.Args[2], os.Stdin, os.Stdout, os.Stderr))
	}
	if fleet.InNamespace() {
		os.Exit(loadTest())
	}
	// Most tests mainly wait, so four run at once. Tests that need receipts within a second are not parallel.
	_ = flag.Set("test.parallel", "4")
	dir := testkit.Must(os.MkdirTemp("", "loadtest-"))
	_ = os.Setenv("TMPDIR", dir) // a load test that misses a goal keeps its folder
	races := testkit.WatchChildRaces(dir)
	code := testkit.RunTests(m)
	if err := errors.Join(races(), os.RemoveAll(dir)); err != nil {
		log.Fatal(err)
	}
	os.Exit(code)
}

// loadtest runs the program.
func loadtest(t *testing.T, args string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	code = run(t.Context(), strings.Fields(args), &out, &errs)
	return code, out.String(), errs.String()
}

func TestUsage(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	nobody, err := freeport.Addr()
	testkit.NoError(t, err)
	for _, tc := range []struct {
		args   string
		code   int
		stdout string
		stderr string
	}{
		{"--help", exitOK, "Exit codes", ""},
		{"--nodes 10", exitUsage, "", "1 to 9"},
		{"--source /does/not/exist", exitUsage, "", "--source"},
		{"--workload synthetic --target " + nobody, exitFailed, "", nobody},
		{"--target http://127.0.0.1:7401", exitUsage, "", "must be a node's gRPC address"},
		{"--workload synthetic --target " + web.Listener.Addr().String(), exitFailed, "", "use the node's gRPC address"},
		{"--json /does/not/exist.json", exitUsage, "", "--json /does/not/exist.json: "},
		{"--json " + t.TempDir(), exitUsage, "", "is a folder"},
	} {
		code, stdout, stderr := loadtest(t, tc.args)
		if code != tc.code || !strings.Contains(stdout, tc.stdout) || !strings.Contains(stderr, tc.stderr) {
			t.Errorf("%s: exit %d\n%s%s", tc.args, code, stdout, stderr)
		}
	}
}

func TestInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	t.Setenv("TMPDIR", t.TempDir())
	var out, errs strings.Builder
	if code := run(ctx, []string{"--workload", "synthetic"}, &out, &errs); code != exitFailed {
		t.Errorf("exit %d: %s", code, errs.String())
	}
	if left, _ := os.ReadDir(os.Getenv("TMPDIR")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// decode reads a report and checks what must hold in every good one.
func decode(t *testing.T, text string) report.Report {
	t.Helper()
	var r report.Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	if r.Sent != r.Acked+r.Rejected+r.Unknown || r.Acked == 0 || r.Verdict != "ok" {
		t.Errorf("got %+v", r)
	}
	if r.Nodes != 1 || r.Partitions == 0 {
		t.Errorf("%d nodes, %d partitions", r.Nodes, r.Partitions)
	}
	return r
}

// passes runs a short load test that must succeed.
func passes(t *testing.T, args string) (stdout, stderr string) {
	t.Helper()
	code, stdout, stderr := loadtest(t, short+args)
	if code != exitOK {
		t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
	}
	return stdout, stderr
}

// skipClusterIfShort skips the calling test in short mode, because starting several nodes is slow under the race detector.
func skipClusterIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts several nodes")
	}
}

const short = " --warmup 100ms --duration 1s --window 256 --json - "

// This test is not parallel, because it publishes at full speed and profiles the process.
func TestPublishAndReadBack(t *testing.T) {
	profiles := filepath.Join(t.TempDir(), "new")
	for ids, more := range map[string]string{"position": "", "id": " --rate 500 --profile " + profiles} {
		stdout, stderr := passes(t, "--workload synthetic --repos 50 --phases publish --resend 0.2 --seed 7 --partitions 3 --ids "+ids+more)
		r := decode(t, stdout)
		if r.Settled != 0 || r.Seed != 7 || r.Partitions != 3 || r.AckedPerS <= 0 {
			t.Errorf("got %+v", r)
		}
		// Each packet is resent with probability 1/5. A busy machine sends few packets, so allow
		// for variance.
		fifth := float64(r.Acked) / 5
		if off := math.Abs(float64(r.Deduplicated) - fifth); off > max(fifth/4, 5*math.Sqrt(fifth*4/5)) {
			t.Errorf("--ids %s: %d of %d packets deduplicated, want a fifth\n%s", ids, r.Deduplicated, r.Acked, stderr)
		}
	}
	for _, name := range []string{"loadtest.pprof", "node-1.pprof"} {
		profile, err := os.ReadFile(filepath.Join(profiles, name))
		if err != nil || !bytes.HasPrefix(profile, []byte{0x1f, 0x8b}) {
			t.Errorf("%s: %d bytes, want something compressed: %v", name, len(profile), err)
		}
	}
}

func TestKillsUnderLoad(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tree")
	for name, content := range map[string]string{"a/1.go": "package a", "a/b/2.go": "", "c/3.go": "package c", "go.mod": "module x"} {
		path := filepath.Join(dir, name)
		testkit.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		testkit.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	}
	stdout, stderr := passes(t, "--duration 2s --rate 500 --resend 0.2 --fault kill:every=700ms --source "+dir)
	r := decode(t, stdout)
	if r.Settled+r.Dead < r.Acked || r.Deduplicated == 0 || r.MaxGapMs == 0 {
		t.Errorf("got %+v", r)
	}
	if !strings.Contains(stderr, "× kill: ") {
		t.Errorf("nothing was killed:\n%s", stderr)
	}
	if r.RSSMb == nil && fleet.CanPause && exists("/proc/self/io") {
		t.Error("no memory figure")
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// The load lasts until the node changes are complete, and a restart falls into the measured period.
// On a slow machine the restart fills that whole period, so throughput is not checked.
func TestStagesAreFinishedUnderLoad(t *testing.T) {
	t.Parallel()
	code, stdout, stderr := loadtest(t, short+"--rolling-restart --workload synthetic --repos 20 --rate 200")
	if code != exitOK || !strings.Contains(stderr, "! restart node-1") {
		t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
	}
	var r report.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || r.Verdict != "ok" || r.MaxGapMs < 10 {
		t.Errorf("%v: the longest gap is %v ms: the restart was not measured\n%s%s", err, r.MaxGapMs, stdout, stderr)
	}
}
