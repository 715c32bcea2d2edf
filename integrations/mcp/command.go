package mcp

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/waystation/waystation/integrations/mcp/mcptools"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/version"
)

// Run is the command `mcp`.
func Run(ctx context.Context, cmd *command.Invocation) error {
	lease := cmd.Duration("lease", 15*time.Second, "if this process is killed or reaches no node, its agent loses its repositories after `DURATION`")
	if err := cmd.ParseOnlyFlags("[flags]", ""); err != nil {
		return err
	}
	if *lease < time.Second || *lease > 12*time.Hour {
		return command.Usagef("mcp: --lease %v: want 1s to 12h", *lease)
	}
	if cmd.OfProcess {
		// Keep catching signals while the leases are settled at shutdown, because agents send several signals in a row.
		var restore func()
		ctx, restore = signal.NotifyContext(ctx, cmd.StopSignals()...)
		defer restore()
		signal.Ignore(syscall.SIGPIPE) // otherwise a write to an agent that has exited would kill the process
	}
	if err := mcptools.Serve(ctx, cmd.Node.SharedClient(), version.String(), *lease, cmd.In, cmd.Out); err != nil {
		return fmt.Errorf("mcp: %w: standard input and output are for an agent's MCP client", err)
	}
	return nil
}
