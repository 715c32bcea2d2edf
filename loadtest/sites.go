package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/waystation/waystation/loadtest/drive"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
)

// runInNamespace restarts the test in a network namespace. If namespaces are unavailable and the test can use proxies
// instead, it prints a notice and returns false.
func runInNamespace(ctx context.Context, o *options.Options, args []string, stdout, stderr io.Writer) (code int, ran bool) {
	var err error
	if o.Sites.Given() {
		err = fleet.CheckTaps()
	}
	if err == nil {
		code, err = fleet.RunInNamespace(ctx, args, stdout, stderr)
	}
	const remedy = "run it on Linux with the ip command, as root or with user namespaces, or "
	switch {
	case err == nil:
		return code, true
	case !errors.Is(err, fleet.ErrNoNamespace):
		return printError(stderr, err, "", exitFailed), true
	case o.Sites.Lossy():
		return printError(stderr, err, remedy+"without --loss, which proxies cannot imitate", exitFailed), true
	case o.Between == options.BetweenNamespaces:
		return printError(stderr, err, remedy+"with --between proxies", exitFailed), true
	}
	fmt.Fprintf(stderr, "loadtest: %v; using proxies between the nodes instead\n", err)
	return 0, false
}

// describeSites prints how the links between the sites are simulated, and the limitations of that method.
func describeSites(s *options.Sites, nodes *fleet.Fleet, stderr io.Writer) {
	if !fleet.InNamespace() {
		fmt.Fprintln(stderr, "proxies delay and limit only the traffic between nodes, and hide the distance from TCP: "+
			"the senders and workers reach every node directly, even during a cut, and are not counted in the links' bytes")
		return
	}
	for site, name := range s.Names {
		fmt.Fprintf(stderr, "to run a command in site %s: nsenter --net=%s COMMAND\n", name, nodes.Entrance(site))
	}
	// Print TCP's congestion control algorithm, because it determines the throughput when packets are lost.
	if algorithm, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control"); err == nil {
		fmt.Fprintf(stderr, "the links carry packets of up to 1,500 bytes; TCP uses %s\n", strings.TrimSpace(string(algorithm)))
	}
}

// runWithBaseline runs the test twice: first without the links' delay, and then with it. Each run starts new nodes, so
// that round trips measured in the first run do not affect the second.
func runWithBaseline(ctx context.Context, cfg drive.Config, stderr io.Writer) (report.Report, error) {
	near := cfg
	near.Options.Sites.RTT = nil
	fmt.Fprintln(stderr, "first without delay")
	base, err := runTest(ctx, near, stderr)
	if err != nil {
		return base, err
	}
	if !base.OK() {
		base.Verdict += ", in the run without delay"
		return base, nil
	}
	fmt.Fprintln(stderr, "now with delay")
	r, err := runTest(ctx, cfg, stderr)
	if err == nil && base.AckedPerS > 0 {
		ratio := r.AckedPerS / base.AckedPerS
		r.Scenario.Set("baseline_acked_per_s", base.AckedPerS)
		r.Scenario.Set("throughput_ratio", ratio)
		r.Scenario.Linef("the throughput is %.0f %% of the %s acknowledged/s without delay", 100*ratio, report.Count(base.AckedPerS))
	}
	return r, err
}
