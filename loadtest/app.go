package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/internal/shell"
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
	if err := errors.Join(checkFile("--json", o.JSON), checkFile("--html", o.HTML)); err != nil {
		return printError(stderr, err, "choose a file in an existing, writable folder", exitUsage)
	}
	if !fleet.CanPause && o.Has(options.Pause) {
		return printError(stderr, errors.New("--fault pause: this system cannot pause a process"), "remove pause from --fault", exitUsage)
	}
	if err := errors.Join(checkProgram(o.Scenario.Bank.From), checkProgram(o.Scenario.Bank.To)); err != nil {
		return printError(stderr, err, "from= and to= need a build of the load test", exitUsage)
	}
	// Install the client before entering a network namespace, where no package registry is reachable.
	var program *driver.Program
	if o.Client != options.Go {
		if program, err = driver.Install(ctx, o.Client); err != nil {
			return printError(stderr, err, "", exitFailed)
		}
	}
	if o.NeedsNetwork() && o.Between != options.BetweenProxies && !fleet.InNamespace() {
		if code, ran := runInNamespace(ctx, &o, args, stdout, stderr); ran {
			return code
		}
	}
	var credentials drive.Credentials
	if o.Targets != "" {
		if credentials, err = targetCredentials(os.Getenv); err != nil {
			return printError(stderr, err, "see --target in --help", exitUsage)
		}
	}
	if !o.SeedGiven {
		// 32 bits: easy to type, and exact in any JSON reader.
		o.Seed = uint64(rand.Uint32())
	}
	stream, about, err := openStream(ctx, &o)
	if err != nil {
		return printError(stderr, err, "see --source in --help", exitUsage)
	}
	fmt.Fprintf(stderr, "%s; seed %d\n", about, o.Seed)
	test := runTest
	if o.Sites.Baseline {
		test = runWithBaseline
	}
	r, err := test(ctx, drive.Config{Options: o, Stream: stream, Credentials: credentials, Driver: program}, stderr)
	if err != nil {
		return printError(stderr, err, "", exitFailed)
	}
	if err := writeReports(&r, &o, reproduceCommand(args, &o), stdout); err != nil {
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
		repos := o.Repos + o.ExtraRepos()
		if repos >= manyRepos && o.Rate == 0 {
			host.LargePages(largePageHeap)
		}
		return workload.Together(workload.NewSynthetic(repos, o.Size, o.Skew, o.Seed), o.Together),
			fmt.Sprintf("synthetic: %d repositories, %d bytes per packet", repos, o.Size), nil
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
func runTest(ctx context.Context, cfg drive.Config, stderr io.Writer) (report.Report, error) {
	o := cfg.Options
	cfg.Targets, cfg.Progress, cfg.Live = o.Targets, stderr, host.CanRedraw(stderr)
	if o.Targets != "" {
		return driveLoad(ctx, cfg, stderr)
	}
	if err := checkSpace(&o); err != nil {
		return report.Report{}, err
	}
	mesh, err := link.NewMesh(o.Sites.Links(), o.Seed)
	if err != nil {
		return report.Report{}, err
	}
	defer mesh.Close()
	dir, err := makeFolder(&o)
	if err != nil {
		return report.Report{}, fmt.Errorf("make folder: %w", err)
	}
	nodes, err := startFleet(ctx, &o, fleet.Geography{Sites: o.Sites, Mesh: mesh}, dir, &cfg.Credentials, stderr)
	if err != nil {
		removeUnless(o.Data != "", dir, stderr)
		return report.Report{}, err
	}
	cfg.Targets, cfg.Fleet = nodes.Targets(), nodes
	r, err := driveLoad(ctx, cfg, stderr)
	nodes.Stop()
	switch {
	case err != nil || r.OK():
		removeUnless(o.Data != "", dir, stderr)
	case o.Scenario.Name == options.Weekend && r.MissedOnlyGoals():
		// The data takes many gigabytes, and does not explain a missed goal.
		if err := nodes.Wipe(); err != nil {
			fmt.Fprintf(stderr, "loadtest: %v\n", err)
		}
		fmt.Fprintf(stderr, "the nodes' logs are kept in %s\n", dir)
	default:
		// The nodes' data and logs are needed to investigate the failure.
		fmt.Fprintf(stderr, "the nodes' data and logs are kept in %s\n", dir)
	}
	return r, err
}

// checkSpace returns an error if a scenario's backlog cannot fit in the temporary folder.
func checkSpace(o *options.Options) error {
	need := o.Scenario.DiskNeeded()
	if free, known := volume.DiskFree(os.TempDir()); known && free < need {
		return fmt.Errorf("--scenario %s: the nodes need at least %.1f GB, but %s has %.1f GB free; choose a smaller backlog=, or set TMPDIR to a folder on a larger disk",
			o.Scenario.Name, float64(need)/1e9, os.TempDir(), float64(free)/1e9)
	}
	return nil
}

// makeFolder creates the folder for the nodes' data.
func makeFolder(o *options.Options) (string, error) {
	if o.Data != "" {
		return filepath.Clean(o.Data), os.MkdirAll(o.Data, 0o755)
	}
	return os.MkdirTemp("", "waystation-loadtest-")
}

// startFleet starts the local nodes, and sets admin to the credentials of their administrator.
func startFleet(ctx context.Context, o *options.Options, g fleet.Geography, dir string, admin *drive.Credentials, stderr io.Writer) (_ *fleet.Fleet, err error) {
	spec := fleet.Spec{Cluster: filepath.Base(dir), Replication: o.Replication, Partitions: o.Partitions, Lossy: o.Has(options.PowerLoss), Seed: o.Seed, LogBytes: o.LogLimit, MemoryLimit: o.Scenario.MemoryLimit()}
	spec.HaltsInSplits, spec.Program = o.Scenario.Doubling.Kills, o.Scenario.Bank.From
	if spec.Security, *admin, err = secureNodes(o.Secure, dir); err != nil {
		return nil, err
	}
	network, about := fleet.Loopback(), ""
	if o.NeedsNetwork() {
		if network, about, err = fleet.NewNetwork(dir, g); err != nil {
			return nil, err
		}
		about = " (" + about + ")"
	}
	var nodes *fleet.Fleet
	nodes, err = fleet.Start(ctx, fleet.Config{
		Dir: dir, Nodes: o.Nodes, Spec: spec, Network: network, Geography: g, Admin: admin.Config,
		RemoveNodes: func(ctx context.Context, going []*fleet.Node, stay int) error {
			return removeNodes(ctx, admin, nodes.Targets(), going, stay)
		},
	})
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(stderr, "started local nodes at %s%s, data in %s\n", nodes.Targets(), about, dir)
	if g.Given() {
		describeSites(&o.Sites, nodes, stderr)
	}
	if o.PrefillIDs > 0 {
		if err := prefill(ctx, nodes, o, stderr); err != nil {
			nodes.Stop()
			return nil, err
		}
	}
	return nodes, nil
}

func driveLoad(ctx context.Context, cfg drive.Config, stderr io.Writer) (report.Report, error) {
	r, err := drive.Run(ctx, cfg)
	for _, note := range r.Notes {
		fmt.Fprintln(stderr, note)
	}
	return r, err
}

func removeUnless(kept bool, dir string, stderr io.Writer) {
	if kept {
		return
	}
	if err := os.RemoveAll(dir); err != nil {
		fmt.Fprintf(stderr, "loadtest: remove folder: %v\n", err)
	}
}

// writeReports writes the text report, and the JSON and HTML reports if requested.
func writeReports(r *report.Report, o *options.Options, command string, stdout io.Writer) error {
	if o.HTML != "" {
		machine := fmt.Sprintf("%s/%s, %d cores", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
		page := report.Page{Report: r, Worked: o.Work, Command: command, Machine: machine}
		if err := writeFile(o.HTML, page.Write); err != nil {
			return err
		}
	}
	if o.JSON == "-" {
		return r.WriteJSON(stdout)
	}
	if o.JSON != "" {
		if err := writeFile(o.JSON, r.WriteJSON); err != nil {
			return err
		}
	}
	return r.WriteText(stdout, o.Work)
}

// checkFile checks before the test that a report file can be written.
func checkFile(flag, name string) error {
	if name == "" || name == "-" {
		return nil
	}
	if info, err := os.Stat(name); err == nil {
		if info.IsDir() {
			return fmt.Errorf("%s %s: is a folder", flag, name)
		}
		return nil
	}
	// Use a temporary file, so that a failed test leaves no empty report.
	f, err := os.CreateTemp(filepath.Dir(name), "loadtest-")
	if err != nil {
		return fmt.Errorf("%s %s: %w", flag, name, errors.Unwrap(err))
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// checkProgram checks before the test that a program can be run. An empty name means this program.
func checkProgram(name string) (err error) {
	if name != "" {
		_, err = exec.LookPath(name)
	}
	return err
}

func writeFile(name string, write func(io.Writer) error) error {
	f, err := os.Create(name)
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return errors.Join(write(f), f.Close())
}

// reproduceCommand returns a shell command that repeats the test: the arguments and the seed.
func reproduceCommand(args []string, o *options.Options) string {
	words := []string{"go run ./loadtest"}
	for _, arg := range args {
		words = append(words, shell.Quote(arg))
	}
	if !o.SeedGiven {
		words = append(words, fmt.Sprintf("--seed %d", o.Seed))
	}
	return strings.Join(words, " ")
}
