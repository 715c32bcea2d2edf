// Package command contains the code that all commands share. An Invocation holds a command's flags and output. A Conn
// finds a cluster and calls its public API. The error types determine the exit code.
package command

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/option"
)

// The headings of the usage text, in their order.
const (
	HeadingPackets = "Packets"
	HeadingWorkers = "Groups and workers"
	HeadingCluster = "Cluster"
	HeadingAccess  = "Access"
	HeadingData    = "Backup and recovery"
	HeadingProgram = "This program"
)

// Command is one subcommand.
type Command struct {
	Name    string
	Args    string
	Summary string
	Heading string // section of the usage text
	After   string // an integration's command is listed after the command with this name; "": last
	Local   bool   // the command has no flags for connecting
	Hook    bool   // the command inherits another program's environment, so it ignores WAYSTATION_NAMESPACE
	Family  string // the name of the parent command, if this is a subcommand
	Run     func(ctx context.Context, cmd *Invocation) error
	Subs    []Command // subcommands; set instead of Run
	Implied bool      // if true, the first subcommand runs when the user gives no subcommand
}

// FullName returns the words that select the command, such as "group set".
func (c Command) FullName() string { return strings.TrimSpace(c.Family + " " + c.Name) }

// Execute runs the command, or the subcommand that the arguments select. The parameter `common` holds the flags that
// came before the command's name.
func (c Command) Execute(ctx context.Context, s Streams, common, args []string) error {
	if c.Subs == nil {
		return c.Start(ctx, s, slices.Concat(common, args))
	}
	more, args := SplitCommonFlags(args)
	names := NamesOf(c.Subs)
	switch {
	case len(args) > 0 && (args[0] == "--help" || args[0] == "-h"):
		return &HelpRequest{Command: c, UsageLine: c.Name + " COMMAND [flags]"}
	case c.implies(args):
		return c.Subs[0].Start(ctx, s, slices.Concat(common, more, args))
	case len(args) == 0:
		return Usagef("%s: want one of: %s", c.Name, strings.Join(names, ", "))
	}
	if i := slices.Index(names, args[0]); i >= 0 {
		return c.Subs[i].Start(ctx, s, slices.Concat(common, more, args[1:]))
	}
	if near := option.Nearest(args[0], names); near != "" {
		return Usagef("%s: unknown command %q: did you mean %s?", c.Name, args[0], near)
	}
	return Usagef("%s: unknown command %q: want one of: %s", c.Name, args[0], strings.Join(names, ", "))
}

// implies reports whether the arguments are meant for the implied subcommand. If that takes no operands, a word is a misspelt subcommand.
func (c Command) implies(args []string) bool {
	return c.Implied && (len(args) == 0 || strings.HasPrefix(args[0], "-") || c.Subs[0].Args != "" && !slices.Contains(NamesOf(c.Subs), args[0]))
}

// Start runs a command that has no subcommands. It takes the namespace from the arguments or from the environment.
func (c Command) Start(ctx context.Context, s Streams, args []string) error {
	if c.Hook {
		return c.Run(ctx, NewInvocation(&c, s, args))
	}
	ctx, err := EnterNamespace(WithCredentials(ctx, args, ""), s, args)
	if err != nil {
		return err
	}
	cmd := NewInvocation(&c, s, args)
	defer cmd.Node.Close()
	if c.Name == "apply" { // its file names the namespaces
		return c.Run(ctx, cmd)
	}
	return errorInNamespace(ctx, c.Run(ctx, cmd))
}

// NamesOf returns the names of commands.
func NamesOf(list []Command) (names []string) {
	for _, c := range list {
		names = append(names, c.Name)
	}
	return names
}

// Streams are a command's input, output and environment. Tests replace them and so need no process.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) (string, bool)
	Environ  func() []string // all variables; if nil, they are not checked for typos
	// NodeVariables are the variables that a node reads. They are not reported as misspellings.
	NodeVariables []string

	OfProcess bool // the command is not embedded in another program, so it may handle signals such as SIGHUP
	nohup     bool // the process was started with SIGHUP ignored
	Hangups   host.Hangups
}

// Variable returns the value of an environment variable, or "".
func (s Streams) Variable(name string) string {
	if s.Getenv != nil {
		if value, ok := s.Getenv(name); ok {
			return value
		}
	}
	return ""
}

// StopSignals returns the signals on which a command should exit. Use it for commands that must also exit when their terminal closes.
func (s Streams) StopSignals() []os.Signal {
	if s.nohup {
		return []os.Signal{os.Interrupt, syscall.SIGTERM}
	}
	return []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP}
}

// OSStreams returns the streams of this process.
func OSStreams() Streams {
	return Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.LookupEnv, Environ: os.Environ, OfProcess: true, nohup: signal.Ignored(syscall.SIGHUP)}
}

// MisspeltVariables returns the environment variables that look like misspellings of the given ones. Such variables are not an
// error, because other software also sets variables that begin with WAYSTATION_.
func MisspeltVariables(s Streams, variables ...string) []option.Typo {
	if s.Environ == nil {
		return nil
	}
	return option.Misspelt(s.Environ(), variables)
}

// UntilFirstSignal returns a context that is canceled by SIGINT or SIGTERM. Default signal handling is restored before
// the context is canceled, so a second signal always ends the process at once.
func UntilFirstSignal(parent context.Context) (context.Context, context.CancelFunc) {
	signalled, restore := signal.NotifyContext(parent, os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithCancel(parent)
	stop := func() {
		restore()
		cancel()
	}
	context.AfterFunc(signalled, stop)
	return ctx, stop
}

// InBackground runs the task in a goroutine. The returned function cancels the task's context, and waits until the task returns.
func InBackground(ctx context.Context, task func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { task(ctx) })
	return func() { cancel(); running.Wait() }
}
