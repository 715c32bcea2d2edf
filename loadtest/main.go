// Loadtest sends real code or synthetic packets to Waystation nodes, and checks that the cluster keeps its guarantees. It can inject faults.
//
// Start with app.go, which uses four packages in turn and then writes the result with package report. Package options parses the flags,
// package workload opens the packet stream, package fleet starts the nodes, and package drive runs the test. Package drive passes its
// observations to the packages verify and history. Package driver runs the Python or TypeScript client for --client. Package link imitates
// the links for --sites.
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
