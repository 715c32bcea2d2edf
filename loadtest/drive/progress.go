package drive

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// progressDisplay is a writer that the test's goroutines and its driver processes share.
type progressDisplay struct {
	mu sync.Mutex
	w  io.Writer
}

func (d *progressDisplay) Write(text []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.w.Write(text)
}

// announce prints an event with its time.
func (r *testRun) announce(at time.Duration, what string) {
	fmt.Fprintf(r.display, "%6.2fs ! %s\n", at.Seconds(), what)
}

// showProgress prints about thirty progress lines during the load, and at most one a second, until ctx ends.
func (r *testRun) showProgress(ctx context.Context) {
	ticker := time.NewTicker(max(time.Second, ((r.o.Warmup + r.o.Duration) / 30).Truncate(time.Second)))
	defer ticker.Stop()
	before, from := r.verifier.Live(), r.clock.now()
	for cadence.Receive(ctx, ticker.C) {
		live, now := r.verifier.Live(), r.clock.now()
		fmt.Fprintf(r.display, "%4.0fs %s  %s\n", now.Seconds(), *r.phase.Load(), r.progress(before, live, now-from))
		before, from = live, now
	}
}

// progress describes what has happened between two readings of the counters.
func (r *testRun) progress(before, now verify.Live, elapsed time.Duration) string {
	if found := r.readBack.packetsFound.Load(); found > 0 {
		return fmt.Sprintf("%s packets of %d repositories read", report.Count(float64(found)), r.readBack.reposRead.Load())
	}
	perSecond := func(n int64) string { return report.Count(float64(n) / elapsed.Seconds()) }
	text := perSecond(now.Acked-before.Acked) + " acked/s"
	if r.o.Work {
		text += fmt.Sprintf("  %s settled/s  %s unsettled", perSecond(now.Settled-before.Settled), report.Count(float64(now.Open)))
	}
	return fmt.Sprintf("%s  %d failed", text, now.Failed)
}
