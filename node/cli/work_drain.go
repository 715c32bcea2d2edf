package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	// defaultDrainTimeout and killAfter together are the 30 s that Kubernetes gives a pod to end.
	defaultDrainTimeout = 25 * time.Second
	// signalDebounce is how soon after a signal another one is the same: `npm run` and some service managers send it twice.
	signalDebounce = 500 * time.Millisecond
	// signalGrace is how long the worker's own signal may take to arrive after the one that ended its command.
	signalGrace = time.Second
)

// drainNotice is what the first signal is answered with.
func (o *workOptions) drainNotice() string {
	return fmt.Sprintf("draining: running packets have %v to finish (--drain-timeout); another signal stops them now", o.drainTimeout)
}

// drainThenKill ends drain at the first signal, so that what runs is finished, and
// kill at the second, which ends the commands too: they are in process groups of
// their own, and would else go on without a lease. A third signal has its default.
func drainThenKill(ctx context.Context, stderr io.Writer, draining string) (drain, kill context.Context, stop func()) {
	drain, endDrain := context.WithCancel(ctx)
	kill, endKill := context.WithCancel(ctx)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		defer close(done)
		var first time.Time
		for {
			select {
			case <-signals:
			case <-kill.Done():
				return
			}
			switch {
			case first.IsZero():
				first = time.Now()
				fmt.Fprintf(stderr, "waystation: %s\n", draining)
				endDrain()
			case time.Since(first) >= signalDebounce:
				fmt.Fprintln(stderr, "waystation: stopping the running packets")
				endKill()
				signal.Stop(signals)
				return
			}
		}
	}()
	return drain, kill, func() {
		signal.Stop(signals)
		endDrain()
		endKill()
		<-done
	}
}
