// Package options defines the load test's flags, their defaults, and their valid combinations.
// Start with options.go; parse.go has the flags.
package options

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/check"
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

// IdleFilter names the part of a filter that keeps the packets from the idle groups.
type IdleFilter string

// The filters of idle groups.
const (
	// ByRepos gives each idle group a prefix that no repository has.
	ByRepos IdleFilter = "repos"
	// ByKinds gives each idle group a kind that no packet has.
	ByKinds IdleFilter = "kinds"
)

// These constants are the values of the flag --between.
const (
	// BetweenAuto uses network namespaces if the user may create them, and proxies otherwise.
	BetweenAuto       = "auto"
	BetweenNamespaces = "namespaces"
	BetweenProxies    = "proxies"
)

// Options configures one test.
type Options struct {
	// Nodes is the number of local nodes to start with.
	Nodes int
	// NodesGiven is set if --nodes was given.
	NodesGiven bool
	// Replication is the number of replicas per partition, if there are enough nodes.
	Replication int
	// Partitions is the number with which a local cluster starts. 0 means the node's default.
	Partitions int
	// Grow lists the cluster sizes to step through. Each gets an equal share of the test, or longer
	// if the change needs it. Empty means no change.
	Grow []int
	// RollingRestart drains and restarts each node in turn, spread over Duration.
	RollingRestart bool
	// Targets holds the addresses of running nodes, "host:port,host:port". If it is empty, the test
	// starts local nodes.
	Targets string
	// Secure is what the local nodes require of their clients.
	Secure Security
	// Client is the library that sends and handles the packets.
	Client Client

	Workload Workload
	// SourceDir is the folder to replay; empty: the Go tree's src, else the current folder.
	SourceDir string
	// Repos, Size (bytes of content) and Skew (Zipf exponent, 0 is uniform) shape the synthetic workload.
	Repos int
	Size  int
	Skew  float64
	// Together is how many packets of a repository the synthetic workload sends at once.
	Together int

	// Rate in packets per second; 0 is a closed loop.
	Rate float64
	// Burst raises Rate for a while.
	Burst Burst
	// Window limits the packets that wait for a receipt.
	Window      int
	Connections int
	// ConnectionsGiven is set if --connections was given.
	ConnectionsGiven bool
	Workers          int
	Warmup           time.Duration
	Duration         time.Duration
	// Drain limits the wait, after the load, for all acknowledged packets to be settled.
	Drain time.Duration
	// Lease is the duration of the workers' leases.
	Lease time.Duration
	// Batch is a fixed limit on the packets delivered under one lease. With 0, the client and the
	// relay adapt the limit.
	Batch int
	// IdleGroups is the number of further groups, each with a worker, whose IdleFilter matches no packet.
	IdleGroups int
	IdleFilter IdleFilter
	// SkipHeads turns off the reads of repositories' heads during the load.
	SkipHeads bool
	// Scenario is the zero value without --scenario.
	Scenario Scenario

	// Resend is the share of packets, 0 to 1, that are sent again under the same id or position.
	Resend float64
	IDs    IDs
	// PrefillIDs is the number of packet ids written to the node before the load.
	PrefillIDs int
	// LogLimit, if not 0, replaces the local nodes' limit on their raft logs, in bytes.
	LogLimit int64
	// Data is the local node's data folder, which is kept. If it is empty, a temporary folder is
	// used.
	Data string
	// Work is set if workers run. Without workers, every repository is read back.
	Work   bool
	Faults []Fault
	// Between is the value of --between: auto, namespaces or proxies. It selects how the traffic between nodes is slowed or cut.
	Between string
	Sites   Sites

	Seed uint64
	// SeedGiven is set if --seed was given. Otherwise the caller picks a random seed.
	SeedGiven bool
	// JSON is the file for the result, "-" for standard output, empty for none.
	JSON string
	// HTML is the file for the HTML report, empty for none.
	HTML string
	// Profile is the folder for CPU profiles, empty for none.
	Profile string
}

// Default returns the options that apply without any flag.
func Default() Options {
	return Options{
		Nodes:       1,
		Replication: 3,
		Client:      Go,
		Workload:    Source,
		Repos:       1000,
		Size:        1024,
		Together:    1,
		Window:      4096,
		Connections: 8,
		Workers:     8,
		Warmup:      3 * time.Second,
		Duration:    15 * time.Second,
		Drain:       60 * time.Second,
		Lease:       5 * time.Second,
		Resend:      0.01,
		IDs:         ByPosition,
		Work:        true,
		Between:     BetweenAuto,
		IdleFilter:  ByRepos,
	}
}

// ChangesNodes reports whether the test restarts or resizes the cluster, or has a fault with the parameter "times=". The
// load then lasts until those changes are complete, even beyond Duration.
func (o *Options) ChangesNodes() bool {
	return o.RollingRestart || len(o.Grow) > 0 || slices.ContainsFunc(o.Faults, func(f Fault) bool { return f.Times > 0 })
}

// maxContent is the relay's limit for one packet's content, in bytes.
const maxContent = 8 << 20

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
	o.validateGrow(need)
	o.validateSites(need)
	o.validateData(need)
	o.validateSecure(need)
	o.validateClient(need)
	o.validateScenario(need.about("--scenario " + string(o.Scenario.Name)))
	o.validateBurst(need.about("--burst"))
	need(o.Batch >= 0 && o.Batch <= 1024, "--batch %d: must be 0 (adaptive) to 1024 packets", o.Batch)
	need(o.Workload == Source || o.Workload == Synthetic, "--workload %q: must be source or synthetic", o.Workload)
	need(o.Repos >= 1 && o.Repos <= 10_000_000, "--repos %d: must be 1 to 10000000", o.Repos)
	need(o.Size >= 0 && o.Size <= maxContent, "--size %d: must be 0 to %d bytes", o.Size, maxContent)
	need(o.Skew >= 0 && o.Skew <= 10, "--skew %v: must be 0 to 10", o.Skew)
	need(o.Skew == 0 || o.Workload == Synthetic, "--skew %v: applies only to --workload synthetic", o.Skew)
	need(o.Together >= 1 && o.Together <= o.Window, "--together %d: must be 1 to --window packets, %d", o.Together, o.Window)
	need(o.Together <= 1 || o.Workload == Synthetic && o.Scenario.Name == "", "--together: works only with --workload synthetic and without a scenario")
	need(o.Profile == "" || o.KeepsNodesRunning(),
		"--profile: needs a steady load on nodes that keep running; leave --fault, --rolling-restart, --grow and --scenario backlog out")
	need(o.Rate >= 0 && o.Rate <= 1e8, "--rate %v: must be 0 (closed loop) to 100000000 packets per second", o.Rate)
	need(o.Window >= 1 && o.Window <= 1<<20, "--window %d: must be 1 to %d packets", o.Window, 1<<20)
	need(o.Connections >= 1 && o.Connections <= 1024, "--connections %d: must be 1 to 1024", o.Connections)
	need(o.Workers >= 1 && o.Workers <= 1024, "--workers %d: must be 1 to 1024", o.Workers)
	need(o.IdleGroups >= 0 && o.IdleGroups <= 1000, "--idle-groups %d: must be 0 to 1000", o.IdleGroups)
	need(o.IdleGroups == 0 || o.Targets == "" && o.Data == "", "--idle-groups: the groups would stay after the test; leave --target and --data out")
	need(o.IdleFilter == ByRepos || o.IdleFilter == ByKinds, "--idle-filter %q: must be repos or kinds", o.IdleFilter)
	need(o.Warmup >= 0, "--warmup %v: must not be negative", o.Warmup)
	need(o.Duration > 0, "--duration %v: must be more than 0", o.Duration)
	need(o.Warmup+o.Duration <= maxRunDuration, "--warmup and --duration: %v is more than %v together", o.Warmup+o.Duration, maxRunDuration)
	need(o.Drain >= 0, "--drain %v: must not be negative", o.Drain)
	need(o.Lease >= time.Second && o.Lease <= 12*time.Hour, "--lease %v: must be 1s to 12h", o.Lease)
	need(o.Resend >= 0 && o.Resend <= 1, "--resend %v: must be a share from 0 to 1", o.Resend)
	need(o.IDs == ByPosition || o.IDs == ByID, "--ids %q: must be position or id", o.IDs)
	return errors.Join(errs...)
}

// maxRunDuration is the range of the verifier's clock (32 bits of 10 µs), less a margin for the
// drain.
const maxRunDuration = 10 * time.Hour
