package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/options"
)

// faultInjector is the part of a fleet.Fleet that a faultScheduler needs. Each method passes a description to its
// callback when the fault or change starts.
type faultInjector interface {
	Do(ctx context.Context, f options.Fault, began func(what string)) error
	RollingRestart(ctx context.Context, turn func(i, n int) bool, began func(what string)) error
	Resize(ctx context.Context, n int, began func(what string)) error
}

// faultScheduler injects faults and node changes during the load.
type faultScheduler struct {
	fleet   faultInjector
	outages *outageTracker
	now     func() time.Duration
	// warmup and duration of the load; duration includes the warm-up.
	warmup, duration time.Duration
}

// repeat injects a fault periodically until ctx ends. The fault itself runs under the longer-lived
// context life, so a killed node is always restarted.
func (f *faultScheduler) repeat(ctx, life context.Context, fault options.Fault) error {
	ticker := time.NewTicker(fault.Every)
	defer ticker.Stop()
	for cadence.Receive(ctx, ticker.C) {
		err := f.track(string(fault.Kind), func(began func(string)) error { return f.fleet.Do(life, fault, began) })
		if err != nil {
			return fmt.Errorf("fault %s: %w", fault.Kind, err)
		}
	}
	return nil
}

// rollingRestart restarts each node once, spread evenly over the measured period.
func (f *faultScheduler) rollingRestart(ctx context.Context) error {
	turn := func(i, n int) bool {
		return sleep(ctx, f.warmup+(f.duration-f.warmup)*time.Duration(i)/time.Duration(n)-f.now())
	}
	err := f.track("restart", func(began func(string)) error { return f.fleet.RollingRestart(ctx, turn, began) })
	if err != nil {
		return fmt.Errorf("rolling restart: %w", err)
	}
	return nil
}

// resize steps through the cluster sizes, giving each an equal share of the load's duration.
func (f *faultScheduler) resize(ctx context.Context, stages []int) error {
	for i, n := range stages {
		begin := f.duration * time.Duration(i) / time.Duration(len(stages))
		if !sleep(ctx, begin-f.now()) {
			return nil
		}
		err := f.track("resize", func(began func(string)) error { return f.fleet.Resize(ctx, n, began) })
		if err != nil {
			return fmt.Errorf("grow: %w", err)
		}
	}
	return nil
}

// track runs a function that injects faults, and records an outage each time the function calls its callback. An
// outage ends when the next outage begins or the function returns.
func (f *faultScheduler) track(kind string, do func(began func(what string)) error) error {
	over := func() {}
	defer func() { over() }()
	return do(func(what string) {
		over()
		over = f.outages.begin(kind, what, f.now())
	})
}
