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
		printHelp(fs, out)
		return o, ErrHelp
	case err != nil:
		return o, err
	case fs.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: the load test takes only flags", fs.Arg(0))
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	o.SeedGiven, o.NodesGiven, o.ConnectionsGiven = given["seed"], given["nodes"], given["connections"]
	work, err := parsePhases(phases)
	if err != nil {
		return o, err
	}
	o.Work = work
	if len(o.Grow) > 0 && !o.NodesGiven {
		o.Nodes = o.Grow[0]
	}
	if o.Sites.Given() && !o.NodesGiven {
		o.Nodes = len(o.Sites.Names)
	}
	if !given["workload"] && hasSyntheticFlag(given) {
		o.Workload = Synthetic
	}
	if err := o.scenarioDefaults(fs, given); err != nil {
		return o, err
	}
	return o, o.Validate()
}

// hasSyntheticFlag reports whether a flag was given that applies only to the synthetic workload.
// Such a flag selects that workload instead of being ignored.
func hasSyntheticFlag(given map[string]bool) bool {
	return slices.ContainsFunc([]string{"repos", "size", "skew", "together"}, func(name string) bool { return given[name] })
}

// newFlagSet defines the flags. A usage text starts with the placeholder in back quotes: see printHelp.
func newFlagSet(o *Options, phases *string) *flag.FlagSet {
	fs := flag.NewFlagSet("loadtest", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.IntVar(&o.Nodes, "nodes", o.Nodes, "`N` Number of local nodes to start, as processes in a temporary folder: 1 to 9.")
	fs.IntVar(&o.Replication, "replication", o.Replication, "`N` Replicas per partition: 1, 3 or 5.")
	fs.IntVar(&o.Partitions, "partitions", o.Partitions, "`N` Partitions of the local cluster, instead of the 6 that a node creates by default. A load without faults or a scenario is then profiled, to print the share of the busiest goroutine. That costs some speed.")
	fs.Func("grow", "`N,N,...` Resize the cluster to each size in turn, such as 1,3,1. Each size gets an equal share of the test, and the load lasts until the last size is reached.", parsedInto(&o.Grow, parseGrow))
	fs.BoolVar(&o.RollingRestart, "rolling-restart", o.RollingRestart, "Drain and restart each node in turn, spread over --duration. The load lasts until all nodes are back.")
	fs.StringVar(&o.Targets, "target", o.Targets, "`HOST:PORT,...` Test running nodes instead of starting local ones. Give their gRPC addresses (port 7400 by default). WAYSTATION_KEY, WAYSTATION_KEY_FILE, WAYSTATION_TLS_CA and the other WAYSTATION_TLS variables apply as on the command line. The key needs admin, or publish and read with --phases publish.")
	fs.Func("secure", "`LEVEL` Make the local nodes require keys, or with tls both keys and TLS. The load uses a key that has publish, work and read for its own repositories and group.", func(s string) error { o.Secure = Security(s); return nil })
	fs.Func("client", "`NAME` The client that sends and handles the packets: go, python or typescript. The last two use the nodes' HTTP ports, and are installed in the checkout on first use. Default: go.", func(s string) error { o.Client = Client(s); return nil })
	fs.Func("workload", "`NAME` source replays the files of a folder; synthetic sends random bytes. Default: source, or synthetic with --repos, --size, --skew, --together or --scenario.", func(s string) error { o.Workload = Workload(s); return nil })
	fs.StringVar(&o.SourceDir, "source", o.SourceDir, "`FOLDER` Folder to replay. Default: Go's source tree, or else the current folder.")
	fs.IntVar(&o.Repos, "repos", o.Repos, "`N` Number of repositories in the synthetic workload.")
	fs.IntVar(&o.Size, "size", o.Size, "`BYTES` Content size of a synthetic packet.")
	fs.Float64Var(&o.Skew, "skew", o.Skew, "`EXPONENT` Zipf exponent of the synthetic workload: repository n gets 1/n^EXPONENT as many packets as the first. Default: 0, which is uniform.")
	fs.IntVar(&o.Together, "together", o.Together, "`N` Number of synthetic packets sent to one repository at once.")
	fs.Float64Var(&o.Rate, "rate", o.Rate, "`N` Packets per second. Default: 0, a closed loop that sends as fast as the nodes and workers allow.")
	fs.Func("burst", "`SPEC` Multiply --rate for a while. 10x:at=5s,for=5s sends ten times the rate for 5s, starting 5s after the warm-up.", parsedInto(&o.Burst, ParseBurst))
	fs.IntVar(&o.Window, "window", o.Window, "`N` Maximum number of packets that wait for a receipt.")
	fs.IntVar(&o.Connections, "connections", o.Connections, "`N` Maximum number of publishing connections. The client uses at most one per two cores.")
	fs.IntVar(&o.Workers, "workers", o.Workers, "`N` Number of workers.")
	fs.IntVar(&o.IdleGroups, "idle-groups", o.IdleGroups, "`N` Add N groups that each have a connected worker, and a filter that matches no packet.")
	fs.Func("idle-filter", "`KIND` What the filters of --idle-groups select by: repos or kinds. Default: repos.", func(s string) error { o.IdleFilter = IdleFilter(s); return nil })
	fs.BoolVar(&o.SkipHeads, "skip-heads", o.SkipHeads, "Do not read repositories' heads during the load. Each such read describes all groups, so use this to compare the CPU time of packets with and without --idle-groups.")
	fs.DurationVar(&o.Warmup, "warmup", o.Warmup, "`DURATION` Length of the load before measuring starts.")
	fs.DurationVar(&o.Duration, "duration", o.Duration, "`DURATION` Length of the measured load.")
	fs.DurationVar(&o.Drain, "drain", o.Drain, "`DURATION` Maximum wait, after the load, for the remaining packets to be settled.")
	fs.DurationVar(&o.Lease, "lease", o.Lease, "`DURATION` Length of the workers' leases.")
	fs.IntVar(&o.Batch, "batch", o.Batch, "`N` Maximum number of packets delivered under one lease. Default: 0, which adapts up to 32.")
	fs.Func("scenario", "`SPEC` Run a scenario: "+scenarioNames+". See above.", parsedInto(&o.Scenario, ParseScenario))
	fs.Float64Var(&o.Resend, "resend", o.Resend, "`FRACTION` Share of packets that are sent twice, from 0 to 1.")
	fs.Func("ids", "`KIND` How resends are deduplicated: position or id. Default: position.", func(s string) error { o.IDs = IDs(s); return nil })
	fs.IntVar(&o.PrefillIDs, "prefill-ids", o.PrefillIDs, "`N` Store N packet ids in the node before the load, as if they had arrived in the last 50 minutes.")
	fs.Func("log-limit", "`SIZE` Limit each local node's raft log, as in 256MiB, so that a small backlog exceeds it. Default: the node's own limit.", parsedInto(&o.LogLimit, parseSize))
	fs.StringVar(&o.Data, "data", o.Data, "`FOLDER` Keep the local node's data in FOLDER for the next test. Default: a temporary folder.")
	fs.StringVar(phases, "phases", *phases, "`LIST` publish,work runs workers. publish runs none, and reads every repository back at the end.")
	fs.Func("fault", "`SPEC,...` Inject faults during the load, such as kill:every=5s,pause:every=7s,for=1s. The faults are kill, pause, partition, powerloss, slowdisk, site and link. Each needs every=DURATION. All but powerloss take for=DURATION, and slowdisk takes delay=DURATION. See above for site and link.", parsedInto(&o.Faults, ParseFaults))
	fs.StringVar(&o.Between, "between", o.Between, "`KIND` What connects the nodes for --sites and --fault partition: namespaces, proxies or auto. auto uses network namespaces if permitted.")
	o.Sites.addFlags(fs)
	fs.Uint64Var(&o.Seed, "seed", o.Seed, "`N` Seed of the workload. Default: a random seed, which is printed.")
	fs.StringVar(&o.JSON, "json", o.JSON, "`FILE` Write the result as JSON to FILE, or to standard output with -. Unknown figures are null, such as rss_mb, cpu_s_per_million and disk_bytes_per_packet with --target.")
	fs.StringVar(&o.HTML, "html", o.HTML, "`FILE` Write the result to FILE as an HTML page with charts.")
	fs.StringVar(&o.Profile, "profile", o.Profile, "`FOLDER` Write CPU profiles of the load test and its nodes, taken during the measured load. View one with: go tool pprof -http :0 FOLDER/node-1.pprof")
	return fs
}

// parsedInto returns a flag parser that stores its value in the given field.
func parsedInto[T any](field *T, parse func(string) (T, error)) func(string) error {
	return func(s string) (err error) {
		*field, err = parse(s)
		return err
	}
}

// parseGrow parses comma-separated node counts.
func parseGrow(s string) (stages []int, err error) {
	for part := range strings.SplitSeq(s, ",") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil, fmt.Errorf("%q: must be node counts separated by commas, such as 1,3,1", s)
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
		return false, fmt.Errorf("--phases %q: the workers would get no packets; use publish,work", s)
	}
	return work, nil
}
