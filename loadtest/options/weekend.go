package options

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Step names an optional part of the Weekend scenario.
type Step string

// The steps, in the order in which they run. The backlog is always filled first.
const (
	// Return restarts the node that was down for the last part of the backlog.
	Return Step = "return"
	// Replace kills a node, deletes its data, and starts an empty node in its place.
	Replace Step = "replace"
	// Quiet stops the new packets, so that the backlog is worked off alone.
	Quiet Step = "quiet"
	// Work starts the workers and waits until the backlog is settled.
	Work Step = "work"
	// Free waits until the nodes have freed their disks, while new packets keep arriving.
	Free Step = "free"
	// Idle is Free without new packets.
	Idle Step = "idle"
)

// WeekendParams holds the parameters of the Weekend scenario. Sizes are in bytes.
type WeekendParams struct {
	// Backlog is the content that is published before the steps. Missed is its last part, which is
	// published while one node is down.
	Backlog, Missed int64
	// Allowance is the size up to which a node's data folder counts as free.
	Allowance int64
	Steps     []Step
}

const (
	weekendNodes  = 3
	defaultMissed = 1e9
	// defaultAllowance covers what a node keeps without any backlog: the newest and the recycled
	// log segments, the ballast and the state.
	defaultAllowance = 512 << 20
)

// Has reports whether the step was chosen.
func (w *WeekendParams) Has(s Step) bool { return slices.Contains(w.Steps, s) }

// DiskNeeded returns the least free disk space, in bytes, for the nodes together. Each node stores
// the backlog with a tenth of overhead.
func (w *WeekendParams) DiskNeeded() int64 {
	return weekendNodes * (w.Backlog + w.Backlog/10 + defaultAllowance)
}

func (w *WeekendParams) set(key, value string) (err error) {
	switch key {
	case "backlog":
		w.Backlog, err = parseSize(value)
	case "missed":
		w.Missed, err = parseSize(value)
	case "allowance":
		w.Allowance, err = parseSize(value)
	case "steps":
		w.Steps, err = parseSteps(value)
	default:
		return fmt.Errorf("scenario %s: unknown parameter %q", Weekend, key)
	}
	if err != nil {
		return fmt.Errorf("scenario %s: %s=%q: %w", Weekend, key, value, err)
	}
	return nil
}

// maxSize keeps sums of sizes far from overflow.
const maxSize = 1e15

// parseSize reads a positive size with a unit, such as 500MB or 1.5GiB.
func parseSize(s string) (int64, error) {
	for unit, factor := range map[string]float64{"MB": 1e6, "GB": 1e9, "MiB": 1 << 20, "GiB": 1 << 30} {
		number, ok := strings.CutSuffix(s, unit)
		if n, err := strconv.ParseFloat(number, 64); ok && err == nil && n*factor >= 1 && n*factor <= maxSize {
			return int64(n * factor), nil
		}
	}
	return 0, errSize
}

// parseSteps reads steps joined by plus signs. "fill" is accepted, so that it can be the only step.
func parseSteps(s string) (steps []Step, err error) {
	for name := range strings.SplitSeq(s, "+") {
		switch step := Step(name); step {
		case Return, Replace, Quiet, Work, Free, Idle:
			steps = append(steps, step)
		case "fill":
		default:
			return nil, errSteps
		}
	}
	return steps, nil
}

var (
	errSize  = errors.New("must be a size above 0 in MB, GB, MiB or GiB, such as 20GB")
	errSteps = errors.New("must be some of fill, return, replace, quiet, work, free and idle, joined by +")
)

func (o *Options) weekendDefaults(given map[string]bool) {
	w := &o.Scenario.Weekend
	if !given["phases"] {
		o.Work = w.Has(Work)
	}
	if w.Missed == 0 && w.Has(Return) {
		w.Missed = min(defaultMissed, w.Backlog/2)
	}
}

// The most that a repository may hold on average: half of the limits at which a node refuses its
// packets.
const (
	maxRepoBytes   = 512 << 20
	maxRepoPackets = 500_000
)

func (o *Options) validateWeekend(need rule) {
	w := &o.Scenario.Weekend
	packets, repos := w.Backlog/int64(max(o.Size, 1)), int64(max(o.Repos, 1))
	need(o.Workload == Synthetic, "works only with --workload synthetic")
	need(o.Targets == "", "kills and replaces local nodes; leave --target out")
	need(o.Nodes == weekendNodes && o.Replication == weekendNodes, "needs three nodes with three replicas; leave --nodes and --replication out")
	need(len(o.Faults) == 0 && o.Burst == Burst{} && o.Profile == "", "cannot be combined with --fault, --burst or --profile")
	need(o.Rate > 0, "needs a fixed rate of new packets; use --rate")
	need(o.Drain > 0, "--drain limits each step, and must be more than 0")
	need(o.Work == w.Has(Work), "steps= decides whether workers run; leave --phases out")
	need(o.Size > 0 && packets >= 2 && packets <= 1e8, "backlog= must be 2 to 100000000 packets of --size %d", o.Size)
	need(w.Backlog/repos <= maxRepoBytes && packets/repos <= maxRepoPackets, "the backlog is too large for %d repositories; raise --repos", o.Repos)
	need(w.Missed <= w.Backlog, "missed= is a part of backlog=, and cannot be larger")
	need(w.Missed == 0 || w.Has(Return), "missed= needs the step return")
	need(w.Has(Work) || !w.Has(Free) && !w.Has(Idle), "the steps free and idle need the step work")
	need(!w.Has(Free) || !w.Has(Idle), "choose one of the steps free and idle")
	need(o.Scenario.Memory == 0 || o.Scenario.Memory >= 256 && o.Scenario.Memory <= 1<<20, "memory=%d must be 256 MiB or more", o.Scenario.Memory)
}
