package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Invocation is one run of a command. The command adds its flags, parses them, calls the node, and prints the
// answer.
type Invocation struct {
	Streams
	*pflag.FlagSet // the FlagSet's name is the command's full name

	command        *Command
	RawArgs        []string
	Format, Addr   string // the values of --output and --addr
	Node           *Conn  // the connection to the cluster, which is opened at the first call
	outageReported bool   // the current outage was printed
	reconnected    bool
}

// NewInvocation returns an Invocation that has the flag --output. Unless c.Local is set, it also defines the connection flags.
func NewInvocation(c *Command, s Streams, args []string) *Invocation {
	cmd := &Invocation{Streams: s, FlagSet: pflag.NewFlagSet(c.FullName(), pflag.ContinueOnError), command: c, RawArgs: args}
	cmd.SortFlags, cmd.Usage = false, func() {}
	cmd.StringVarP(&cmd.Format, "output", "o", "text", "output `FORMAT`: text or json; --json means -o json")
	cmd.BoolFunc("json", "", func(value string) error {
		on, err := strconv.ParseBool(value)
		if cmd.Format = "text"; on {
			cmd.Format = "json"
		}
		return err
	})
	cmd.Lookup("json").Hidden = true
	cmd.Node = NewConn(func(ctx context.Context) ([]string, error) { return FindNodes(ctx, s, cmd.Addr) })
	if !c.Local {
		ConnectionFlags(cmd.FlagSet, &cmd.Addr)
	}
	return cmd
}

// ConnectionFlags defines the flags of every command that calls a node.
func ConnectionFlags(fs *pflag.FlagSet, addr *string) {
	fs.StringVar(addr, "addr", "", "gRPC or HTTP `ADDR` of a node, or several separated by commas (default: WAYSTATION_ADDR, else the nodes on this machine)")
	fs.String("namespace", "", "`NAME` of the namespace (default: WAYSTATION_NAMESPACE, else the key's, else default)") // EnterNamespace reads it
	CredentialFlags(fs, "", "")
}

// ParseFlags parses the arguments. For --help it returns a *HelpRequest, which shows the usage string after the command's name.
func (cmd *Invocation) ParseFlags(usage string) error {
	err := parseFlags(cmd.FlagSet, cmd.RawArgs)
	if errors.Is(err, pflag.ErrHelp) {
		return &HelpRequest{Command: *cmd.command, UsageLine: strings.TrimSpace(cmd.Name() + " " + usage), Flags: cmd.FlagSet}
	}
	return err
}

// ParseOperands parses the arguments, and requires exactly n operands. Otherwise it returns a usage error with the given text.
func (cmd *Invocation) ParseOperands(usage string, n int, complaint string) error {
	err := cmd.ParseFlags(usage)
	if err == nil && cmd.NArg() != n {
		return Usagef("%s: %s", cmd.Name(), complaint)
	}
	return err
}

// ParseOnlyFlags parses the arguments, and refuses operands. The error quotes the first operand, and ends with the hint.
func (cmd *Invocation) ParseOnlyFlags(usage, hint string) error {
	err := cmd.ParseFlags(usage)
	if err == nil && cmd.NArg() > 0 {
		return Usagef("%s: unknown argument %q%s", cmd.Name(), cmd.Arg(0), hint)
	}
	return err
}

// JSON reports whether --output json was given.
func (cmd *Invocation) JSON() bool { return cmd.Format == "json" }

// Printf prints the formatted text. If --output json was given, it prints the answer as JSON instead.
func (cmd *Invocation) Printf(answer any, format string, args ...any) error {
	if cmd.JSON() {
		return PrintJSON(cmd.Out, answer)
	}
	_, err := fmt.Fprintf(cmd.Out, format, args...)
	return err
}

// PrintTable prints the table that the callback writes. If --output json was given, it prints the answer as JSON instead.
func (cmd *Invocation) PrintTable(answer any, fill func(w io.Writer)) error {
	if cmd.JSON() {
		return PrintJSON(cmd.Out, answer)
	}
	return PrintTable(cmd.Out, fill)
}

// Warn prints a node's warning, unless it is empty.
func (cmd *Invocation) Warn(text string) {
	if text != "" {
		PrintWarnings(cmd.Streams, cmd.Name(), []string{Printable(text)})
	}
}

// NoteIfEmpty tells the user which namespace was searched if a listing is empty. It prints nothing with --output json.
func (cmd *Invocation) NoteIfEmpty(ctx context.Context, count int, what string) {
	if count == 0 && !cmd.JSON() {
		fmt.Fprintf(cmd.Err, "waystation: found no %s%s\n", what, cmd.Node.InNamespace(ctx))
	}
}
