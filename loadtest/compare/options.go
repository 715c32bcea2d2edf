package main

import (
	"errors"
	"flag"
	"io"
	"regexp"
	"time"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/workload"
)

// options holds the flags.
type options struct {
	// loadtest is the path of Waystation's load test binary. build is its version, for the report.
	loadtest, build string
	// before is the path of the load test program from an earlier build. It may be empty.
	before string
	// sourceDir is the folder whose files are sent as packets. The files are loaded into the field `source` only if a row needs them.
	sourceDir string
	source    *workload.Source
	// page adds the loads of own.go.
	page     bool
	rounds   int
	warmup   time.Duration
	duration time.Duration
	// only selects the rows to measure; nil selects all.
	only *regexp.Regexp
}

// The load, which equals the load test's defaults.
const (
	repos       = 1000
	connections = 8
	window      = 4096
	// seed is fixed, so that every run sends the same packets.
	seed = 1
)

func parse(args []string, out io.Writer) (options, error) {
	o := options{rounds: 3, warmup: time.Second, duration: 4 * time.Second}
	fs := flag.NewFlagSet("compare", flag.ContinueOnError)
	fs.SetOutput(out)
	fs.StringVar(&o.loadtest, "loadtest", "", "`PATH` of Waystation's load test binary")
	fs.StringVar(&o.build, "build", "", "`VERSION` of Waystation to show in the report")
	fs.StringVar(&o.before, "before", "", "`PATH` of an earlier build's load test binary, to measure in turn")
	fs.StringVar(&o.sourceDir, "source", "", "`FOLDER` of the source files (default: Go's source tree)")
	fs.BoolVar(&o.page, "page", false, "also measure the loads of docs/reference/performance.md that only Waystation runs")
	fs.IntVar(&o.rounds, "rounds", o.rounds, "measure each row `N` times; the tables show medians")
	fs.DurationVar(&o.warmup, "warmup", o.warmup, "`DURATION` of the load before measuring starts")
	fs.DurationVar(&o.duration, "duration", o.duration, "`DURATION` of the measured load")
	fs.Func("only", "measure only the rows that match `REGEXP`, such as '10 KiB' or 'Waystation'", func(s string) (err error) {
		o.only, err = regexp.Compile(s)
		return err
	})
	if err := fs.Parse(args); err != nil {
		return o, err
	}
	return o, o.validate(fs.NArg())
}

func (o *options) validate(rest int) error {
	var errs check.Faults
	errs.Need(rest == 0, "unexpected argument: compare takes only flags")
	errs.Need(o.loadtest != "", "--loadtest is missing: pass the load test's binary, or use make compare")
	errs.Need(o.rounds > 0, "--rounds %d: must be 1 or more", o.rounds)
	errs.Need(o.duration > 0 && o.warmup >= 0, "--duration %v, --warmup %v: must not be negative", o.duration, o.warmup)
	return errors.Join(errs...)
}

// work returns the configuration with which JetStream runs a load.
func (o *options) work(s setting, settings load.Settings) load.Work {
	w := load.Work{
		Settings: settings, Workers: s.workers, Repos: s.repos(), Size: s.size, Window: window, Connections: connections,
		Rate: s.rate, Warmup: o.warmup, Duration: o.duration,
	}
	switch {
	case s.oneRepo: // only one connection keeps a subject's order
		w.Connections = 1
	case s.size == sourceFiles:
		w.Packets, w.Repos, w.Size = o.source, len(o.source.Repos()), max(1, int(o.source.Bytes)/o.source.Files)
	case s.rate > 0:
		w.Packets = workload.NewSynthetic(w.Repos, w.Size, seed)
	}
	return w
}
