package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/compare/machine"
	"github.com/waystation/waystation/loadtest/report"
)

// interruptTimeout is how long the load test may take to exit after an interrupt.
const interruptTimeout = 20 * time.Second

func waystationRow(o *options, s setting, system, program string) *row {
	measure := func(ctx context.Context) (load.Result, error) { return measureWaystation(ctx, o, program, s) }
	return &row{setting: s, system: system, measure: measure}
}

// measureWaystation runs a load test, which starts and checks its own nodes.
func measureWaystation(ctx context.Context, o *options, program string, s setting) (load.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := loadTestCommand(ctx, program, loadTestArgs(o, s))
	var use machine.Use
	var watcher sync.WaitGroup
	stderr := &progressLog{onStart: func(start time.Time) {
		watcher.Go(func() { use = machine.Watch(ctx, start.Add(o.warmup), start.Add(o.warmup+o.duration)) })
	}}
	cmd.Stderr = stderr
	out, err := cmd.Output()
	cancel()
	watcher.Wait()
	if err != nil {
		return load.Result{}, fmt.Errorf("run %v: %w\n%s%s", cmd.Args, err, out, stderr.text)
	}
	result, err := readReport(out)
	result.Machine = use
	return result, err
}

func loadTestCommand(ctx context.Context, program string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	// After an interrupt, the load test stops its nodes and removes their files.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = interruptTimeout
	return cmd
}

// loadTestArgs returns the load test's arguments. It uses only flags that the previous release also accepts.
func loadTestArgs(o *options, s setting) []string {
	phases := "publish"
	if s.workers {
		phases = "publish,work"
	}
	args := []string{
		"--nodes", strconv.Itoa(s.nodes), "--phases", phases, "--resend", "0", "--rate", strconv.Itoa(s.rate), "--seed", strconv.Itoa(seed),
		"--warmup", o.warmup.String(), "--duration", o.duration.String(), "--json", "-",
	}
	if s.size == sourceFiles {
		return append(args, "--workload", "source", "--source", o.sourceDir)
	}
	return append(args, "--workload", "synthetic", "--repos", strconv.Itoa(s.repos()), "--size", strconv.Itoa(s.size))
}

// progressLog stores a load test's standard error. It calls onStart once, when the first progress line shows that the
// load has started.
type progressLog struct {
	text    []byte
	onStart func(time.Time)
}

var progressLine = regexp.MustCompile(`(?m)^ *(\d+s) `)

func (l *progressLog) Write(p []byte) (int, error) {
	l.text = append(l.text, p...)
	if l.onStart == nil {
		return len(p), nil
	}
	if match := progressLine.FindSubmatch(l.text); match != nil {
		elapsed, _ := time.ParseDuration(string(match[1]))
		l.onStart(time.Now().Add(-elapsed))
		l.onStart = nil
	}
	return len(p), nil
}

func readReport(text []byte) (load.Result, error) {
	var r report.Report
	if err := json.Unmarshal(text, &r); err != nil {
		return load.Result{}, fmt.Errorf("read the load test's report: %w", err)
	}
	cpu := cmp.Or(r.CPUSPerMillion, new(0.0))
	return load.Result{AckedPerS: r.AckedPerS, SettledPerS: r.SettledPerS, Ack: r.AckMs, Delivery: r.DeliveryMs, CPUMicros: *cpu}, nil
}
