// Package options defines the load test's flags, their defaults, and their valid combinations.
// Start with options.go; parse.go has the flags.
package options

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Workload names where packets come from.
type Workload string

// The workloads.
const (
	// Source replays the files of a folder.
	Source Workload = "source"
	// Synthetic sends incompressible packets of one size.
	Synthetic Workload = "synthetic"
)

// IDs names the kind of deduplication that resends rely on.
type IDs string

// The kinds of deduplication.
const (
	// ByPosition gives packets no id: a resend repeats its producer position.
	ByPosition IDs = "position"
	// ByID gives every packet an id: a resend repeats it.
	ByID IDs = "id"
)

// Client names the client library that sends and handles the packets.
type Client string

// The values of --client.
const (
	Go         Client = "go"
	Python     Client = "python"
	TypeScript Client = "typescript"
)

// Options configures one test.
type Options struct {
	// Nodes is the number of local nodes.
	Nodes int
	// Partitions is the number with which a local cluster starts. 0 means the node's default.
	Partitions int
	// LogLimit, if not 0, replaces the local nodes' limit on their raft logs, in bytes.
	LogLimit int64
	Sites    Sites
	// Targets holds the addresses of running nodes, "host:port,host:port". If it is empty, the test
	// starts local nodes.
	Targets string

	Client   Client
	Workload Workload
	// SourceDir is the folder to replay; empty: the Go tree's src, else the current folder.
	SourceDir string
	// Repos and Size (bytes of content) shape the synthetic workload.
	Repos, Size int
	// Rate in packets per second; 0 is a closed loop.
	Rate float64
	// Window limits the packets that wait for a receipt.
	Window int
	// Resend is the share of packets, 0 to 1, that are sent again under the same id or position.
	Resend float64
	IDs    IDs

	// Work is set if workers run. Without workers, every repository is read back.
	Work    bool
	Workers int
	Lease   time.Duration

	Warmup, Duration time.Duration
	// Drain limits the wait, after the load, for all acknowledged packets to be settled.
	Drain time.Duration

	Faults []Fault
	// RollingRestart drains and restarts each node in turn, spread over Duration.
	RollingRestart bool
	// Scenario is the zero value without --scenario.
	Scenario Scenario

	Seed uint64
	// SeedGiven is set if --seed was given. Otherwise the caller picks a random seed.
	SeedGiven bool
	// JSON is the file for the result, "-" for standard output, empty for none.
	JSON string
	// Profile is the folder for CPU profiles, empty for none.
	Profile string
}

// Default returns the options that apply without any flag.
func Default() Options {
	return Options{
		Nodes:    1,
		Client:   Go,
		Workload: Source,
		Repos:    1000,
		Size:     1024,
		Window:   4096,
		Resend:   0.01,
		IDs:      ByPosition,
		Work:     true,
		Workers:  8,
		Lease:    5 * time.Second,
		Warmup:   3 * time.Second,
		Duration: 15 * time.Second,
		Drain:    60 * time.Second,
	}
}

// ChangesNodes reports whether the test restarts the nodes in turn, or has a fault with the parameter "times=". The
// load then lasts until those changes are complete, even beyond Duration.
func (o *Options) ChangesNodes() bool {
	return o.RollingRestart || slices.ContainsFunc(o.Faults, func(f Fault) bool { return f.Times > 0 })
}

// KeepsNodesRunning reports whether every node runs undisturbed through the measured period.
func (o *Options) KeepsNodesRunning() bool { return len(o.Faults) == 0 && !o.RollingRestart }

const (
	maxNodes = 9
	// quorumNodes is the smallest cluster that keeps a majority when one node is cut off.
	quorumNodes        = 3
	maxWorkerProcesses = 64
	// maxContent is the relay's limit for one packet's content, in bytes.
	maxContent = 8 << 20
	// maxRunDuration is the range of the verifier's clock (32 bits of 10 µs), less a margin for the drain.
	maxRunDuration = 10 * time.Hour
)

// rule checks one condition on the options. If ok is false, it records the formatted message as an error.
type rule func(ok bool, format string, args ...any)

// about returns a rule that prefixes each error message with the name of a flag.
func (c rule) about(flag string) rule {
	return func(ok bool, format string, args ...any) { c(ok, "%s: %s", flag, fmt.Sprintf(format, args...)) }
}

// Validate returns all errors in the options, joined. It changes nothing.
func (o *Options) Validate() error {
	var errs check.Faults
	need := rule(errs.Need)
	o.validateNodes(need)
	o.validateSites(need)
	o.validateLoad(need)
	o.validateScenario(need.about("--scenario " + string(o.Scenario.Name)))
	return errors.Join(errs...)
}

// validateNodes checks the flags for nodes, targets and faults.
func (o *Options) validateNodes(need rule) {
	need(o.Nodes >= 1 && o.Nodes <= maxNodes, "--nodes %d: must be 1 to %d", o.Nodes, maxNodes)
	need(o.Partitions >= 0 && o.Partitions <= partition.MaxCount, "--partitions %d: must be 1 to %d", o.Partitions, partition.MaxCount)
	need(o.LogLimit == 0 || o.LogLimit >= 1<<20, "--log-limit: must be 1MiB or more")
	if o.Targets != "" {
		for target := range strings.SplitSeq(o.Targets, ",") {
			_, port, err := net.SplitHostPort(strings.TrimSpace(target))
			need(err == nil && port != "" && !strings.Contains(target, "/"),
				"--target %q: must be a node's gRPC address as host:port, such as 127.0.0.1:7400", target)
		}
	}
	for _, f := range o.Faults {
		need(f.Every <= o.Warmup+o.Duration, "--fault %s:every=%v: would never happen in %v; make --duration longer or every= shorter",
			f.Kind, f.Every, o.Warmup+o.Duration)
	}
	need(!o.Has(Partition) || o.Nodes >= quorumNodes, "--fault partition: %d nodes are too few to cut one off; use --nodes %d", o.Nodes, quorumNodes)
	need(o.Profile == "" || o.KeepsNodesRunning(), "--profile: needs nodes that keep running; leave --fault and --rolling-restart out")
}

func (o *Options) validateLoad(need rule) {
	need(o.Client == Go || o.Client == Python || o.Client == TypeScript, "--client %q: must be go, python or typescript", o.Client)
	need(o.Client == Go || o.Workers <= maxWorkerProcesses, "--workers %d with --client %s: each worker is a process; use at most %d", o.Workers, o.Client, maxWorkerProcesses)
	need(o.Workload == Source || o.Workload == Synthetic, "--workload %q: must be source or synthetic", o.Workload)
	need(o.Repos >= 1 && o.Repos <= 10_000_000, "--repos %d: must be 1 to 10000000", o.Repos)
	need(o.Size >= 0 && o.Size <= maxContent, "--size %d: must be 0 to %d bytes", o.Size, maxContent)
	need(o.Rate >= 0 && o.Rate <= 1e8, "--rate %v: must be 0 (closed loop) to 100000000 packets per second", o.Rate)
	need(o.Window >= 1 && o.Window <= 1<<20, "--window %d: must be 1 to %d packets", o.Window, 1<<20)
	need(o.Workers >= 1 && o.Workers <= 1024, "--workers %d: must be 1 to 1024", o.Workers)
	need(o.Warmup >= 0, "--warmup %v: must not be negative", o.Warmup)
	need(o.Duration > 0, "--duration %v: must be more than 0", o.Duration)
	need(o.Warmup+o.Duration <= maxRunDuration, "--warmup and --duration: %v is more than %v together", o.Warmup+o.Duration, maxRunDuration)
	need(o.Drain >= 0, "--drain %v: must not be negative", o.Drain)
	need(o.Lease >= time.Second && o.Lease <= 12*time.Hour, "--lease %v: must be 1s to 12h", o.Lease)
	need(o.Resend >= 0 && o.Resend <= 1, "--resend %v: must be a share from 0 to 1", o.Resend)
	need(o.IDs == ByPosition || o.IDs == ByID, "--ids %q: must be position or id", o.IDs)
}
