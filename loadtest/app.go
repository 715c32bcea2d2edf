package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/loadtest/drive"
	"github.com/waystation/waystation/loadtest/driver"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/link"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/workload"
)

// Exit codes.
const (
	exitOK       = 0
	exitViolated = 1
	exitUsage    = 2
	exitFailed   = 3
)

// run is the whole program; it returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := options.Parse(args, stdout)
	switch {
	case errors.Is(err, options.ErrHelp):
		return exitOK
	case err != nil:
		return printError(stderr, err, "see --help", exitUsage)
	}
	if err := checkFile(o.JSON); err != nil {
		return printError(stderr, err, "choose a file in an existing, writable folder", exitUsage)
	}
	if !fleet.CanPause && o.Has(options.Pause) {
		return printError(stderr, errors.New("--fault pause: this system cannot pause a process"), "remove pause from --fault", exitUsage)
	}
	// Install the client before entering a network namespace, where no package registry is reachable.
	var program *driver.Program
	if o.Client != options.Go {
		if program, err = driver.Install(ctx, o.Client); err != nil {
			return printError(stderr, err, "", exitFailed)
		}
	}
	if o.NeedsNetwork() && !fleet.InNamespace() {
		return runInNamespace(ctx, &o, args, stdout, stderr)
	}
	var credentials drive.Credentials
	if o.Targets != "" {
		if credentials, err = targetCredentials(os.Getenv); err != nil {
			return printError(stderr, err, "", exitUsage)
		}
	}
	if !o.SeedGiven {
		// 32 bits: easy to type, and exact in any JSON reader.
		o.Seed = uint64(rand.Uint32())
	}
	stream, about, err := openStream(ctx, &o)
	if err != nil {
		return printError(stderr, err, "choose another folder with --source", exitUsage)
	}
	fmt.Fprintf(stderr, "%s; seed %d\n", about, o.Seed)
	r, err := runTest(ctx, drive.Config{Options: o, Stream: stream, Credentials: credentials, Driver: program, Progress: stderr})
	for _, note := range r.Notes {
		fmt.Fprintln(stderr, note)
	}
	if err != nil {
		return printError(stderr, err, "", exitFailed)
	}
	if err := writeReports(&r, &o, stdout); err != nil {
		return printError(stderr, err, "", exitFailed)
	}
	if !r.OK() {
		return exitViolated
	}
	return exitOK
}

func printError(stderr io.Writer, err error, hint string, code int) int {
	fmt.Fprintf(stderr, "loadtest: %v\n", err)
	if hint != "" {
		fmt.Fprintf(stderr, "loadtest: %s\n", hint)
	}
	return code
}

// runInNamespace starts the test again in a network namespace, and returns its exit code.
func runInNamespace(ctx context.Context, o *options.Options, args []string, stdout, stderr io.Writer) int {
	code, err := fleet.RunInNamespace(ctx, args, o.Sites.Given(), stdout, stderr)
	switch {
	case errors.Is(err, fleet.ErrNoNamespace):
		return printError(stderr, err, "--sites and --fault partition need Linux, the ip command, and root or user namespaces", exitFailed)
	case err != nil:
		return printError(stderr, err, "", exitFailed)
	}
	return code
}

// With manyRepos repositories, most memory accesses miss the cache, and TLB misses double their
// cost. So a closed loop uses large pages. A test at a fixed rate does not, because the first
// access to a large page stalls for milliseconds.
const (
	manyRepos     = 100_000
	largePageHeap = 1 << 30
)

// openStream returns the workload and a one-line description of it.
func openStream(ctx context.Context, o *options.Options) (workload.Stream, string, error) {
	if o.Workload == options.Synthetic {
		if o.Repos >= manyRepos && o.Rate == 0 {
			host.LargePages(largePageHeap)
		}
		return workload.NewSynthetic(o.Repos, o.Size, o.Seed), fmt.Sprintf("synthetic: %d repositories, %d bytes per packet", o.Repos, o.Size), nil
	}
	dir := o.SourceDir
	if dir == "" {
		dir = workload.DefaultSource(ctx)
	}
	s, err := workload.OpenSource(dir, o.Seed)
	if err != nil {
		return nil, "", err
	}
	about := fmt.Sprintf("source %s: %d files in %d repositories, %d MiB", dir, s.Files, len(s.Repos()), s.Bytes>>20)
	if s.Skipped > 0 {
		about += fmt.Sprintf(" (%d skipped: unreadable, not a regular file, or too large for a packet)", s.Skipped)
	}
	return s, about, nil
}

// runTest starts the nodes, unless --target is given, and runs the test.
func runTest(ctx context.Context, cfg drive.Config) (report.Report, error) {
	o, stderr := &cfg.Options, cfg.Progress
	if o.Targets != "" {
		cfg.Targets = o.Targets
		return drive.Run(ctx, cfg)
	}
	if err := checkSpace(o); err != nil {
		return report.Report{}, err
	}
	mesh, err := link.NewMesh(o.Sites.Links(), o.Seed)
	if err != nil {
		return report.Report{}, err
	}
	defer mesh.Close()
	dir, err := os.MkdirTemp("", "waystation-loadtest-")
	if err != nil {
		return report.Report{}, fmt.Errorf("make folder: %w", err)
	}
	nodes, err := startFleet(ctx, o, fleet.Geography{Sites: o.Sites, Mesh: mesh}, dir)
	if err != nil {
		return report.Report{}, errors.Join(err, os.RemoveAll(dir))
	}
	fmt.Fprintf(stderr, "started local nodes at %s, data in %s\n", nodes.Targets(), dir)
	cfg.Targets, cfg.Fleet = nodes.Targets(), nodes
	r, err := drive.Run(ctx, cfg)
	nodes.Stop()
	switch {
	case err != nil || r.OK():
		return r, errors.Join(err, os.RemoveAll(dir))
	case o.Scenario.Name == options.Weekend && r.MissedOnlyGoals():
		// The data takes many gigabytes, and does not explain a missed goal.
		fmt.Fprintf(stderr, "the nodes' logs are kept in %s\n", dir)
		return r, nodes.Wipe()
	}
	fmt.Fprintf(stderr, "the nodes' data and logs are kept in %s\n", dir)
	return r, nil
}

// replication is the number of replicas per partition, if there are enough nodes.
const replication = 3

// checkSpace returns an error if a scenario's backlog cannot fit in the temporary folder. Each replica has a tenth of overhead.
func checkSpace(o *options.Options) error {
	backlog := o.Scenario.Backlog
	need := int64(min(o.Nodes, replication)) * (backlog + backlog/10 + drive.EmptyFolderBytes)
	if free, known := volume.DiskFree(os.TempDir()); backlog > 0 && known && free < need {
		return fmt.Errorf("--scenario %s: the nodes need at least %.1f GB, but %s has %.1f GB free; choose a smaller backlog=, or set TMPDIR to a folder on a larger disk",
			o.Scenario.Name, float64(need)/1e9, os.TempDir(), float64(free)/1e9)
	}
	return nil
}

func startFleet(ctx context.Context, o *options.Options, g fleet.Geography, dir string) (_ *fleet.Fleet, err error) {
	network := fleet.Loopback()
	if o.NeedsNetwork() {
		if network, err = fleet.NewNetwork(dir, g); err != nil {
			return nil, fmt.Errorf("make network namespaces: %w", err)
		}
	}
	spec := fleet.Spec{
		Cluster: filepath.Base(dir), Replication: replication, Partitions: o.Partitions, LogBytes: o.LogLimit,
		Lossy: o.Has(options.PowerLoss), Seed: o.Seed, HaltsInSplits: o.Scenario.Name == options.Bank,
	}
	return fleet.Start(ctx, fleet.Config{Dir: dir, Nodes: o.Nodes, Spec: spec, Network: network, Geography: g})
}

// writeReports writes the text report, and the JSON report if requested.
func writeReports(r *report.Report, o *options.Options, stdout io.Writer) error {
	if o.JSON == "-" {
		return r.WriteJSON(stdout)
	}
	if o.JSON != "" {
		f, err := os.Create(o.JSON)
		if err != nil {
			return fmt.Errorf("write report: %w", err)
		}
		if err := errors.Join(r.WriteJSON(f), f.Close()); err != nil {
			return err
		}
	}
	return r.WriteText(stdout, o.Work)
}

// checkFile checks before the test that the JSON report can be written.
func checkFile(name string) error {
	if name == "" || name == "-" {
		return nil
	}
	if info, err := os.Stat(name); err == nil {
		if info.IsDir() {
			return fmt.Errorf("--json %s: is a folder", name)
		}
		return nil
	}
	// Use a temporary file, so that a failed test leaves no empty report.
	f, err := os.CreateTemp(filepath.Dir(name), "loadtest-")
	if err != nil {
		return fmt.Errorf("--json %s: %w", name, errors.Unwrap(err))
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
