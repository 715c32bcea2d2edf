package cli

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/config"
)

// overview is the text of --help. It is a newcomer's first page, so a test limits it to 400 words.
const overview = `Waystation is a durable, replicated queue for jobs and events.

You send packets to a repository: a name that you choose, such as emails. A group of workers
receives each repository's packets in order, and retries those that fail.

Examples:
` + firstExamples + `
Usage: waystation [flags]           run a node
       waystation COMMAND [flags]   talk to a node

Send and receive:
  send       send a text, files or standard input as packets
  work       run a command for each packet, or post it to a service
  call       send a packet, and wait for a worker's result
  group      create and change groups: filters, retries and limits
  schedule   send packets at fixed times

See what happens:
  status     show whether the cluster is healthy
  tail       show a repository's last packets
  repo       show what waits in a repository, and why
  dead       list and redrive the packets that have failed for good
  demo       try the web console on a temporary cluster

Learn more:
  waystation COMMAND --help    a command's examples and flags
  waystation help commands     all commands, and the exit codes
  waystation help node         a node's flags, variables and settings file
  waystation help connection   addresses, namespaces, access keys and TLS
  https://github.com/waystation/waystation
`

const firstExamples = `  # Run a node, and leave it running. Its data is in ./waystation-data.
  waystation
  # In another terminal, send a packet.
  waystation send --repo emails --text hello
  # Run a command for each packet of that repository.
  waystation work --group mailer --repos emails -- cat
`

const nodeIntro = `Run a node, until it receives SIGINT or SIGTERM.

Examples:
  waystation --data-dir queue-data
  waystation --config waystation.yaml

Usage: waystation [flags]

Each flag can also be set by a variable (--data-dir: WAYSTATION_DATA_DIR) or in the YAML file of
--config (data-dir: DIR). A flag overrides its variable, and a variable overrides the file.

`

const exitCodes = "0 success, 1 refused or failed, 2 usage error, 3 no node could be reached,\n4 the packet of call or result was superseded.\n"

// topic is a page of `help` that is not about one command.
type topic struct {
	name string
	text func() string
}

func (p Program) topics() []topic {
	return []topic{{"commands", p.commandsHelp}, {"node", nodeHelp}, {"connection", connectionHelp}}
}

// runHelp prints the overview, a topic or a command's help.
func (p Program) runHelp(ctx context.Context, s command.Streams, args []string) error {
	if len(args) == 0 {
		fmt.Fprint(s.Out, overview)
		return nil
	}
	var names []string
	for _, t := range p.topics() {
		if t.name == args[0] {
			fmt.Fprint(s.Out, t.text())
			return nil
		}
		names = append(names, t.name)
	}
	commands := command.NamesOf(p.commands())
	if near := option.Nearest(args[0], append(names, commands...)); slices.Contains(names, near) {
		return command.Usagef("help: unknown topic %q: did you mean %s?", args[0], near)
	}
	return p.dispatch(ctx, s, append(args, "--help"))
}

func nodeHelp() string { return nodeIntro + config.Usage() }

func connectionHelp() string {
	return "Every command that calls a node has these flags.\n\n" + connectionFlags().FlagUsagesWrapped(helpWidth)
}

func (p Program) commandsHelp() string {
	var b strings.Builder
	b.WriteString("Commands (each has its own --help):\n\n")
	for _, heading := range []string{command.HeadingPackets, command.HeadingWorkers, command.HeadingCluster, command.HeadingAccess, command.HeadingData, command.HeadingProgram} {
		fmt.Fprintf(&b, "%s:\n", heading)
		for _, c := range p.commands() {
			if c.Heading == heading {
				b.WriteString(usageLine(c))
			}
		}
		b.WriteString("\n")
	}
	return b.String() + "Exit codes: " + exitCodes
}

// usageLine returns the command's line in `help commands`, or two lines if its arguments are long. If the command has
// subcommands, the line lists their names.
func usageLine(c command.Command) string {
	const width = 28
	args := c.Args
	if c.Subs != nil {
		args = strings.Join(command.NamesOf(c.Subs), "|")
	}
	call := strings.TrimSpace(c.Name + " " + args)
	if len([]rune(call)) > width {
		call += fmt.Sprintf("\n%*s", width+2, "")
	}
	return fmt.Sprintf("  %-*s %s\n", width, call, c.Summary)
}

func runVersion(_ context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseFlags(""); err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"version": version.String(), "go": runtime.Version()}, "waystation %s (%s %s/%s)\n", version.String(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
