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
}

// faultScheduler injects faults and restarts nodes during the load.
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
		if err := f.fleet.Do(life, fault, f.recorder(string(fault.Kind))); err != nil {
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
	if err := f.fleet.RollingRestart(ctx, turn, f.recorder("restart")); err != nil {
		return fmt.Errorf("rolling restart: %w", err)
	}
	return nil
}

// recorder returns a callback that records the start of an outage of the given kind.
func (f *faultScheduler) recorder(kind string) func(what string) {
	return func(what string) { f.outages.begin(kind, what, f.now()) }
}
