package cli

import (
	_ "embed" // for examples.txt
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
)

// helpWidth is the column at which the descriptions of flags wrap.
const helpWidth = 100

// examplesText has the examples of all commands. An example is one line for a shell, with an optional comment above it, and belongs
// to the command that it runs. TestExamplesRun runs them from top to bottom, so each may use what earlier ones have created.
//
//go:embed examples.txt
var examplesText string

// examplesOf returns the lines of a command's examples, comments included. A command with subcommands gets one example of each.
func examplesOf(c command.Command) (lines []string) {
	if c.Subs != nil {
		for _, sub := range c.Subs {
			for _, line := range examplesOf(sub) {
				if !strings.HasPrefix(line, "#") {
					lines = append(lines, line)
					break
				}
			}
		}
		return lines
	}
	previous := ""
	for line := range strings.Lines(examplesText) {
		line = strings.TrimSpace(line)
		if _, args, _ := strings.Cut(line, "waystation "); strings.HasPrefix(args+" ", c.FullName()+" ") {
			if strings.HasPrefix(previous, "#") {
				lines = append(lines, previous)
			}
			lines = append(lines, line)
		}
		previous = line
	}
	return lines
}

// commandHelp returns a command's help: what it does, its examples, and then its flags or its subcommands.
func commandHelp(h *command.HelpRequest) string {
	var b strings.Builder
	c := h.Command
	fmt.Fprintf(&b, "%s\n\nExamples:\n%s\nUsage: waystation %s\n\n", sentence(c.Summary), command.LinesOf("  ", examplesOf(c)), h.UsageLine)
	if c.Subs != nil {
		_ = command.PrintTable(&b, func(w io.Writer) { // a Builder cannot fail
			for _, sub := range c.Subs {
				fmt.Fprintf(w, "  %s %s\t%s\n", sub.FullName(), sub.Args, sub.Summary)
			}
		})
		return b.String()
	}
	own, connecting := splitFlags(h)
	fmt.Fprintf(&b, "Flags:\n%s", own.FlagUsagesWrapped(helpWidth))
	if len(connecting) > 0 {
		fmt.Fprintf(&b, "\nConnection flags: %s… (see `waystation help connection`)\n", strings.Join(connecting, ", "))
	}
	return b.String()
}

// splitFlags returns a command's own flags with --output last, and the names of its connection flags. --tls stands for all TLS flags.
func splitFlags(h *command.HelpRequest) (own *pflag.FlagSet, connecting []string) {
	own, shared := pflag.NewFlagSet("", pflag.ContinueOnError), connectionFlags()
	own.SortFlags = false
	h.Flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden, f.Name == "output":
		case h.Command.Local || shared.Lookup(f.Name) == nil:
			own.AddFlag(f)
		case !strings.HasPrefix(f.Name, "tls-"):
			connecting = append(connecting, "--"+f.Name)
		}
	})
	own.AddFlag(h.Flags.Lookup("output"))
	return own, connecting
}

// connectionFlags returns the flags of every command that calls a node.
func connectionFlags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SortFlags = false
	command.ConnectionFlags(fs, new(string))
	return fs
}

// sentence turns a command's summary into a sentence.
func sentence(summary string) string {
	return strings.ToUpper(summary[:1]) + summary[1:] + "."
}
