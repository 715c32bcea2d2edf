// Loadtest puts load on Waystation nodes, with real code or synthetic packets, injects faults on
// request, and checks that the cluster kept its guarantees.
//
// Start with app.go. It parses the flags (package options), opens the packet stream (workload),
// starts the nodes (fleet), runs the test (drive, which feeds verify and history) and writes the
// result (report). Package driver runs the Python or TypeScript client for --client, and package
// link imitates the links for --sites.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/loadtest/fleet"
)

func main() {
	host.RaiseTimerSlack()
	if len(os.Args) == 3 && os.Args[1] == fleet.NodeArgument {
		os.Exit(runNode(os.Args[2], os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(loadTest())
}

// loadTest runs the test until it completes or a signal interrupts it.
func loadTest() int {
	// Ignore a closed output pipe, so that the test still cleans up.
	signal.Ignore(syscall.SIGPIPE)
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		ends = append(ends, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), ends...)
	defer stop()
	if fleet.InNamespace() {
		// The parent process closes standard input to stop this one.
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			stop()
		}()
	}
	return run(ctx, os.Args[1:], os.Stdout, os.Stderr)
}
