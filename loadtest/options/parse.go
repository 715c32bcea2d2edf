package options

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/waystation/waystation/internal/size"
)

// ErrHelp means that Parse printed the help text.
var ErrHelp = flag.ErrHelp

// localFlags need nodes that the test has started.
var localFlags = []string{"nodes", "partitions", "log-limit", "sites", "fault", "rolling-restart"}

// Parse applies the arguments, without the program's name, to the defaults. It writes help to out.
// The error is meant for the user and lists every problem. The options are valid only if the error
// is nil.
func Parse(args []string, out io.Writer) (Options, error) {
	o := Default()
	fs := newFlagSet(&o)
	switch err := fs.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		printHelp(fs, out)
		return o, ErrHelp
	case err != nil:
		return o, err
	case fs.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: the load test takes only flags", fs.Arg(0))
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for _, name := range localFlags {
		if given[name] && o.Targets != "" {
			return o, fmt.Errorf("--%s with --target: works only with local nodes; leave one of them out", name)
		}
	}
	o.SeedGiven = given["seed"]
	if o.Sites.Given() && !given["nodes"] {
		o.Nodes = len(o.Sites.Names)
	}
	if !given["workload"] && (given["repos"] || given["size"] || given["scenario"]) {
		o.Workload = Synthetic
	}
	for pair := range strings.FieldsSeq(scenarios[o.Scenario.Name].flags) {
		name, value, _ := strings.Cut(pair, "=")
		if given[name] {
			continue
		}
		if err := fs.Set(name, value); err != nil {
			return o, err
		}
	}
	return o, o.Validate()
}

// newFlagSet defines the flags. A usage text starts with the placeholder in back quotes, and fits one line of the help.
func newFlagSet(o *Options) *flag.FlagSet {
	fs := flag.NewFlagSet("loadtest", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.IntVar(&o.Nodes, "nodes", o.Nodes, "`N` local nodes to start, 1 to 9")
	fs.IntVar(&o.Partitions, "partitions", 0, "`N` partitions of the local nodes; also prints the busiest goroutine")
	fs.Func("log-limit", "`SIZE` limit of each local node's raft log, such as 256MiB", parsedInto(&o.LogLimit, size.Parse))
	fs.StringVar(&o.Targets, "target", "", "`HOST:PORT,...` gRPC addresses of running nodes; reads WAYSTATION_KEY and WAYSTATION_TLS_*")
	fs.StringVar((*string)(&o.Client), "client", string(o.Client), "`NAME` go, python or typescript")
	fs.StringVar((*string)(&o.Workload), "workload", string(o.Workload), "`NAME` source replays files, synthetic sends random bytes")
	fs.StringVar(&o.SourceDir, "source", "", "`FOLDER` files to replay (default Go's source tree)")
	fs.IntVar(&o.Repos, "repos", o.Repos, "`N` repositories; selects the synthetic workload")
	fs.IntVar(&o.Size, "size", o.Size, "`BYTES` content of a packet; selects the synthetic workload")
	fs.Float64Var(&o.Rate, "rate", 0, "`N` packets per second (default as many as possible)")
	fs.IntVar(&o.Window, "window", o.Window, "`N` packets that may wait for a receipt")
	fs.Float64Var(&o.Resend, "resend", o.Resend, "`FRACTION` share of packets that are sent twice")
	fs.StringVar((*string)(&o.IDs), "ids", string(o.IDs), "`KIND` how resends are recognised: position or id")
	fs.Func("phases", "`LIST` publish,work runs workers (default); publish reads all packets back", parsedInto(&o.Work, parsePhases))
	fs.IntVar(&o.Workers, "workers", o.Workers, "`N` number of workers")
	fs.DurationVar(&o.Lease, "lease", o.Lease, "`DURATION` length of the workers' leases")
	fs.DurationVar(&o.Warmup, "warmup", o.Warmup, "`DURATION` load before measuring starts")
	fs.DurationVar(&o.Duration, "duration", o.Duration, "`DURATION` measured load")
	fs.DurationVar(&o.Drain, "drain", o.Drain, "`DURATION` longest wait for the remaining packets after the load")
	fs.Func("fault", "`KIND:every=5s,...` kill, pause, partition, powerloss, site or link", parsedInto(&o.Faults, ParseFaults))
	fs.BoolVar(&o.RollingRestart, "rolling-restart", false, "`` drain and restart each node in turn")
	fs.Func("scenario", "`NAME` "+scenarioNames, parsedInto(&o.Scenario, ParseScenario))
	o.Sites.addFlags(fs)
	fs.Uint64Var(&o.Seed, "seed", 0, "`N` seed of the workload and the faults (default random)")
	fs.StringVar(&o.JSON, "json", "", "`FILE` write the result as JSON; - is standard output")
	fs.StringVar(&o.Profile, "profile", "", "`FOLDER` write CPU profiles of the load test and its nodes")
	return fs
}

// parsedInto returns a flag parser that stores its value in the given field.
func parsedInto[T any](field *T, parse func(string) (T, error)) func(string) error {
	return func(s string) (err error) {
		*field, err = parse(s)
		return err
	}
}

func parsePhases(s string) (work bool, err error) {
	switch s {
	case "publish":
		return false, nil
	case "publish,work":
		return true, nil
	}
	return false, errors.New("must be publish or publish,work")
}
