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
	// data is the folder in which both systems store their files. If it is empty, the temporary folder is used.
	data string
	// sourceDir is the folder whose files are sent as packets. The files are loaded into the field `source` only if a row needs them.
	sourceDir string
	source    *workload.Source
	// If goals is true, the fixed loads in goals.go are run, instead of the loads for each packet size.
	goals bool
	// page selects the rows of the performance page, in page.go.
	page     bool
	rounds   int
	warmup   time.Duration
	duration time.Duration
	sizes    []packetSize
	// fastest selects only Waystation's fastest variant, and JetStream's fastest without fsync.
	fastest bool
	// only selects the rows to measure; nil selects all.
	only *regexp.Regexp
	// streams is the number of JetStream streams; with 0, streamsFor chooses.
	streams int
	// Each variant is a list of changes to JetStream's best settings, such as "streams=2". If any are given, only the variants are measured.
	variants []string
}

// The load, which equals the load test's defaults.
const (
	repos       = 1000
	connections = 8
	// seed is fixed, so that every run sends the same packets.
	seed = 1
)

func parse(args []string, out io.Writer) (options, error) {
	o := options{rounds: 3, warmup: time.Second, duration: 4 * time.Second, sizes: []packetSize{kib, 10 * kib, sourceFiles}}
	fs := flag.NewFlagSet("compare", flag.ContinueOnError)
	fs.SetOutput(out)
	fs.StringVar(&o.loadtest, "loadtest", "", "`PATH` of Waystation's load test binary")
	fs.StringVar(&o.build, "build", "", "`VERSION` of Waystation to show in the report")
	fs.StringVar(&o.before, "before", "", "`PATH` of an earlier build's load test binary, to measure in turn")
	fs.StringVar(&o.data, "data", "", "`FOLDER` for both systems' files, such as /dev/shm (default: the temporary folder)")
	fs.StringVar(&o.sourceDir, "source", "", "`FOLDER` of the source files (default: Go's source tree)")
	fs.BoolVar(&o.goals, "goals", false, "measure the loads that have a goal, against JetStream's best settings without fsync")
	fs.BoolVar(&o.page, "page", false, "measure the loads of docs/reference/performance.md, and print its tables")
	fs.Func("jetstream", "measure JetStream's best settings with this `LIST` of changes; may be repeated: "+load.SettingsHelp, func(s string) error {
		o.variants = append(o.variants, s)
		return new(load.Settings).Change(s)
	})
	fs.IntVar(&o.rounds, "rounds", o.rounds, "measure each row `N` times; the tables show medians")
	fs.DurationVar(&o.warmup, "warmup", o.warmup, "`DURATION` of the load before measuring starts")
	fs.DurationVar(&o.duration, "duration", o.duration, "`DURATION` of the measured load")
	fs.IntVar(&o.streams, "streams", o.streams, "spread the repositories over `N` JetStream streams: 1, 2, 4 or 8 (default: the fastest choice on two cores)")
	fs.Func("sizes", "`LIST` of packet sizes, such as 100KiB,1MiB; source is the files of --source (default 1KiB,10KiB,source)", func(s string) (err error) {
		o.sizes, err = parseSizes(s)
		return err
	})
	fs.BoolVar(&o.fastest, "fastest", false, "measure only Waystation with producer positions, and JetStream's best settings without fsync")
	fs.Func("only", "measure only the rows that match `REGEXP`, such as 'publish/3' or 'work/1/NATS'", func(s string) (err error) {
		o.only, err = regexp.Compile(s)
		return err
	})
	if err := fs.Parse(args); err != nil {
		return o, err
	}
	o.fastest = o.fastest || o.goals || o.page
	return o, o.validate(fs.NArg())
}

func (o *options) validate(rest int) error {
	var errs check.Faults
	errs.Need(rest == 0, "unexpected argument: compare takes only flags")
	errs.Need(o.loadtest != "", "--loadtest is missing: pass the load test's binary, or use make compare")
	errs.Need(o.rounds > 0, "--rounds %d: must be 1 or more", o.rounds)
	errs.Need(o.duration > 0 && o.warmup >= 0, "--duration %v, --warmup %v: must not be negative", o.duration, o.warmup)
	errs.Need(o.streams >= 0 && o.streams <= connections && (o.streams == 0 || connections%o.streams == 0), "--streams %d: must be 1, 2, 4 or 8", o.streams)
	return errors.Join(errs...)
}

// work returns the configuration with which JetStream runs a load.
func (o *options) work(s setting, settings load.Settings) load.Work {
	w := load.Work{
		Settings: settings, Workers: s.workers, Repos: s.repos(), Size: int(s.size), Window: s.size.window(), Connections: connections,
		Rate: s.rate, Warmup: o.warmup, Duration: o.duration,
	}
	switch {
	case s.oneRepo: // only one connection keeps a subject's order
		w.Connections = 1
	case s.size == sourceFiles:
		w.Packets, w.Repos, w.Size = o.source, len(o.source.Repos()), max(1, int(o.source.Bytes)/o.source.Files)
	case s.rate > 0 || settings.Compression == load.InSender:
		w.Packets = workload.NewSynthetic(w.Repos, w.Size, 0, seed)
	}
	return w
}
