package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/cli/demo"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/node/config"
)

// demoAddress differs from a node's default address, so that the demo neither takes a real node's port nor receives its requests.
const demoAddress = "127.0.0.1:7410"

func runDemo(ctx context.Context, cmd *command.Invocation) error {
	addr := cmd.String("http", "", "serve the console on `ADDR`; port 0 picks a free port (default: "+demoAddress+", or a free port if that is in use)")
	insecure := cmd.Bool("insecure", false, "allow an --http address other than loopback; everybody who reaches it controls the demo's cluster")
	if err := cmd.ParseOnlyFlags("[flags]", ""); err != nil {
		return err
	}
	if !cmd.Changed("http") {
		*addr = demoAddress
	}
	host, _, err := net.SplitHostPort(*addr)
	if err != nil {
		return command.Usagef("demo: --http %q: want HOST:PORT, such as %s", *addr, demoAddress)
	}
	exposed := !config.LoopbackHost(host)
	if exposed && !*insecure {
		return command.Usagef("demo: --http %q is not a loopback address, and the demo has no keys: use one such as %s, or add --insecure", *addr, demoAddress)
	}
	console, err := net.Listen("tcp", *addr)
	if err != nil && !cmd.Changed("http") {
		console, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		if cause, ok := errors.AsType[*net.OpError](err); ok {
			err = cause.Err
		}
		return fmt.Errorf("demo: --http %q: %w: choose another address; port 0 picks a free port", *addr, err)
	}

	// Handle signals until the command returns, so that a second Ctrl-C does not interrupt the removal of the demo's folder.
	ctx, stop := signal.NotifyContext(ctx, cmd.StopSignals()...)
	defer stop()
	return demo.Run(ctx, demo.Config{Console: console, Exposed: exposed, Environ: os.Environ(), In: cmd.In, Out: cmd.Out, JSON: cmd.JSON()})
}

// runNode runs a node. If a demo started the node, the node stops when the demo ends.
func (p Program) runNode(ctx context.Context, s command.Streams, args []string) error {
	run := func(ctx context.Context) error {
		err := p.Serve(ctx, s, args)
		if errors.Is(err, pflag.ErrHelp) {
			text := nodeHelp()
			if slices.Contains([]string{"--help", "-help", "-h"}, args[0]) { // no flag of a node precedes it
				text = overview
			}
			fmt.Fprint(s.Out, text)
			return nil
		}
		return err
	}
	if dir := s.Variable(demo.FolderVariable); dir != "" {
		return demo.ServeNode(ctx, s.In, dir, run)
	}
	return run(ctx)
}
