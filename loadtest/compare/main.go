// Compare runs the same load against Waystation and NATS JetStream in turn, and writes the results
// as Markdown tables. `make compare` runs it. Start with rows.go, which lists the measurements.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/workload"
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == broker.Argument {
		if err := broker.Serve(os.Args[2], os.Stdin); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", broker.Argument, err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	switch err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); {
	case errors.Is(err, flag.ErrHelp):
	case err != nil:
		fmt.Fprintf(os.Stderr, "compare: %v\n", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	all := rows(&o)
	if len(all) == 0 {
		return errors.New("--only: nothing matches")
	}
	if err := o.prepare(ctx, all); err != nil {
		return err
	}
	speeds, err := measure(ctx, o.rounds, all, stderr)
	if !slices.ContainsFunc(all, func(r *row) bool { return len(r.results) > 0 }) {
		return err
	}
	// After an interrupt or a failure, write the results so far.
	return errors.Join(writeReport(stdout, &o, &measured{rows: all, speeds: speeds}), err)
}

// prepare reads the source files if a row needs them.
func (o *options) prepare(ctx context.Context, all []*row) (err error) {
	if slices.ContainsFunc(all, func(r *row) bool { return r.size == sourceFiles }) {
		o.sourceDir = cmp.Or(o.sourceDir, workload.DefaultSource(ctx))
		o.source, err = workload.OpenSource(o.sourceDir, seed)
	}
	return err
}

// measure measures the disk and each row once per round, and returns the disk's speeds. Every second round runs in
// reverse order, so that a row does not always have the same predecessor.
func measure(ctx context.Context, rounds int, all []*row, progress io.Writer) (speeds []disk.Speed, err error) {
	order := slices.Clone(all)
	for round := range rounds {
		speed, err := disk.Measure()
		if err != nil {
			return speeds, err
		}
		speeds = append(speeds, speed)
		if err := disk.AwaitQuiet(ctx, speed.Sync); err != nil {
			return speeds, err
		}
		for i, r := range order {
			fmt.Fprintf(progress, "round %d of %d, %d of %d: %s: ", round+1, rounds, i+1, len(all), r.name())
			begin := time.Now()
			result, err := r.measure(ctx)
			if err != nil {
				fmt.Fprintln(progress)
				return speeds, fmt.Errorf("%s: %w", r.name(), err)
			}
			r.results = append(r.results, result)
			if err := disk.AwaitQuiet(ctx, speed.Sync); err != nil {
				return speeds, err
			}
			fmt.Fprintf(progress, "%s, took %.1f s\n", r.latest(), time.Since(begin).Seconds())
		}
		slices.Reverse(order)
	}
	return speeds, nil
}
