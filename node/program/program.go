// Package program is the entry point of the waystation program. It joins the command line, the server and the integrations.
// It is not meant for other modules, and may change.
package program

import (
	"context"
	"io"
	"os"

	"github.com/waystation/waystation/cli"
	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/node/serve"
)

func commandLine() cli.Program {
	return cli.Program{Serve: serve.Command(integrations.Served()), Integrations: integrations.Commands()}
}

// Main runs the process's command line, and exits.
func Main() {
	if cli.StartsNode(os.Args[1:]) {
		host.RaiseTimerSlack()
	}
	os.Exit(commandLine().Main(context.Background(), command.OSStreams(), os.Args[1:]))
}

// Run runs a command line inside this process, without environment variables, and returns its exit
// code. A node runs until ctx ends.
func Run(ctx context.Context, in io.Reader, stdout, stderr io.Writer, args []string) int {
	noVariables := func(string) (string, bool) { return "", false }
	return commandLine().Main(ctx, command.Streams{In: in, Out: stdout, Err: stderr, Getenv: noVariables}, args)
}
