package options

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// ErrHelp means that Parse printed the help text.
var ErrHelp = flag.ErrHelp

// Parse applies the arguments, without the program's name, to the defaults. It writes help to out.
// The error is meant for the user and lists every problem. The options are valid only if the error
// is nil.
func Parse(args []string, out io.Writer) (Options, error) {
	o := Default()
	phases := "publish,work"
	fs := newFlagSet(&o, &phases)
	switch err := fs.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		usage(fs, out)
		return o, ErrHelp
	case err != nil:
		return o, err
	case fs.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: everything is a flag", fs.Arg(0))
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	o.SeedGiven, o.NodesGiven = given["seed"], given["nodes"]
	work, err := parsePhases(phases)
	if err != nil {
		return o, err
	}
	o.Work = work
	if len(o.Grow) > 0 && !o.NodesGiven {
		o.Nodes = o.Grow[0]
	}
	if !given["workload"] && hasSyntheticFlag(given) {
		o.Workload = Synthetic
	}
	o.scenarioDefaults(given)
	return o, o.Validate()
}

// hasSyntheticFlag reports whether a flag was given that applies only to the synthetic workload.
// Such a flag selects that workload instead of being ignored.
func hasSyntheticFlag(given map[string]bool) bool {
	return slices.ContainsFunc([]string{"repos", "size", "skew", "together"}, func(name string) bool { return given[name] })
}

func newFlagSet(o *Options, phases *string) *flag.FlagSet {
	fs := flag.NewFlagSet("loadtest", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.IntVar(&o.Nodes, "nodes", o.Nodes, "own nodes, as processes in a temporary folder, 1 to 9")
	fs.IntVar(&o.Replication, "replication", o.Replication, "nodes that hold each partition: 1, 3 or 5")
	fs.Func("grow", "`1,3,1`: so many nodes, each for an equal part of the run; the load lasts until there are as many as the last", func(s string) (err error) {
		o.Grow, err = parseGrow(s)
		return err
	})
	fs.BoolVar(&o.RollingRestart, "rolling-restart", o.RollingRestart, "drain and start each node again, in turn, spread over --duration; the load lasts until all are back")
	fs.StringVar(&o.Targets, "target", o.Targets, "running nodes instead of own ones, by their gRPC addresses (port 7400 by default): `host:port,…`")
	fs.Func("workload", "`source` or synthetic (default source; synthetic with --repos, --size, --skew or --together)", func(s string) error { o.Workload = Workload(s); return nil })
	fs.StringVar(&o.SourceDir, "source", o.SourceDir, "`folder` to replay (default: src of the Go tree, else the current folder)")
	fs.IntVar(&o.Repos, "repos", o.Repos, "repositories of the synthetic workload")
	fs.IntVar(&o.Size, "size", o.Size, "`bytes` of content of the synthetic workload")
	fs.Float64Var(&o.Skew, "skew", o.Skew, "Zipf `exponent` over the synthetic repositories: the n-th gets 1/n^exponent as much as the first; 0 is uniform")
	fs.IntVar(&o.Together, "together", o.Together, "`packets` of a repository that the synthetic workload sends at once")
	fs.Float64Var(&o.Rate, "rate", o.Rate, "packets a `second`; 0 is a closed loop")
	fs.Func("burst", "`10x:at=5s,for=5s`: so many times --rate, from a time after the warm-up on, for a while", func(s string) (err error) {
		o.Burst, err = ParseBurst(s)
		return err
	})
	fs.IntVar(&o.Window, "window", o.Window, "packets without a receipt at most")
	fs.IntVar(&o.Connections, "connections", o.Connections, "connections that publish at most: no more do than half as many as this machine has cores")
	fs.IntVar(&o.Workers, "workers", o.Workers, "worker sessions")
	fs.DurationVar(&o.Warmup, "warmup", o.Warmup, "load before figures are taken")
	fs.DurationVar(&o.Duration, "duration", o.Duration, "load while figures are taken")
	fs.DurationVar(&o.Drain, "drain", o.Drain, "longest wait for the rest after the load")
	fs.DurationVar(&o.Lease, "lease", o.Lease, "lease of the workers")
	fs.IntVar(&o.Batch, "batch", o.Batch, "`packets` of one repository under one lease at most; 0: adaptive, up to 32")
	fs.Func("scenario", "`workers-die`, isolation, backlog, burst, crowd or soak, with a question of its own: see above", func(s string) (err error) {
		o.Scenario, err = ParseScenario(s)
		return err
	})
	fs.Float64Var(&o.Resend, "resend", o.Resend, "`share` of packets that are sent twice")
	fs.Func("ids", "which dedup resends rely on: `position` or id (default position)", func(s string) error { o.IDs = IDs(s); return nil })
	fs.IntVar(&o.PrefillIDs, "prefill-ids", o.PrefillIDs, "packet `ids` that the node knows before the load, as if they had come within the last 50 minutes")
	fs.StringVar(&o.Data, "data", o.Data, "`folder` for the run's own node, kept for the next run (default: a temporary one)")
	fs.StringVar(phases, "phases", *phases, "`publish,work`, or publish: then every repository is read back")
	fs.Func("fault", "`kill:every=5s[,pause:every=7s,for=1s]`, under load: kill, pause, partition, powerloss, slowdisk", func(s string) (err error) {
		o.Faults, err = ParseFaults(s)
		return err
	})
	fs.StringVar(&o.Between, "between", o.Between, "what a partition cuts: network `namespaces`, proxies, or auto: namespaces where there are rights")
	fs.Uint64Var(&o.Seed, "seed", o.Seed, "seed of the workload (default: drawn, and shown)")
	fs.StringVar(&o.JSON, "json", o.JSON, "`file` for the result as JSON; - is standard output; null is what is not known, as what the nodes of --target take (rss_mb, cpu_s_per_million, disk_bytes_per_packet)")
	fs.StringVar(&o.HTML, "html", o.HTML, "`file` for the result as a page, with pictures of a scenario")
	fs.StringVar(&o.Profile, "profile", o.Profile, "`folder` for CPU profiles of the load test and its nodes, of the time while figures are taken: go tool pprof -http :0 folder/node-1.pprof")
	return fs
}

// parseGrow parses comma-separated node counts.
func parseGrow(s string) (stages []int, err error) {
	for part := range strings.SplitSeq(s, ",") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil, fmt.Errorf("%q: want numbers of nodes with commas, such as 1,3,1", s)
		}
		stages = append(stages, n)
	}
	return stages, nil
}

func parsePhases(s string) (work bool, err error) {
	publish := false
	for phase := range strings.SplitSeq(s, ",") {
		switch phase {
		case "publish":
			publish = true
		case "work":
			work = true
		default:
			return false, fmt.Errorf("--phases %q: must be publish or publish,work", s)
		}
	}
	if !publish {
		return false, fmt.Errorf("--phases %q: without publish there is nothing to work off", s)
	}
	return work, nil
}

func usage(fs *flag.FlagSet, out io.Writer) {
	fmt.Fprint(out, `Usage: go run ./loadtest [flags]

Puts load on Waystation nodes and checks that nothing was lost, duplicated,
reordered, or accepted under a stale lease. Without flags it starts a node of
its own and replays real code for about 30 seconds.

Three nodes, killed, paused and cut off each other in turn, with a page that shows
latency and throughput over time and what was done when:
  go run ./loadtest --nodes 3 --duration 60s --fault kill:every=10s,pause:every=7s,partition:every=13s --html page.html

Scenarios:
  --scenario workers-die[:every=3s]        half of the workers die at once: never two valid leases
                                           on a repository; the speed is back within a lease
  --scenario isolation[:every=1s,hot=0.5]  a stuck, a failing and a hot repository come and go, each
                                           second: what the p99 of all others makes of it
  --scenario backlog[:depth=10,small=0.1]  so many packets wait in each of --repos lanes, before that
                                           in a tenth of them; then workers come
  --scenario burst[:hot=0,memory=512]      ten times the rate for 10 s, on a node with so many MiB: who is
                                           refused and for how long, and how soon all is as before;
                                           with hot=8 so many repositories get all that they can instead,
                                           and it is told what the others make of it
  --scenario crowd[:connections=10000,kind=grpc] so many connections that say nothing, streams that are
                                           never read, calls cut anywhere, floods of resends, a producer
                                           that dies and comes back: what they cost, and get
  --scenario soak                          an hour, or --duration: memory, files, goroutines and the data
                                           folder must not grow any more

Exit codes: 0 good, 1 a promise was violated or a scenario's goal missed, 2 usage, 3 could not run.

`)
	fs.SetOutput(out)
	fs.PrintDefaults()
}
