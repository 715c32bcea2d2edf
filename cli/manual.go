package cli

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/config"
)

const manualStart = `.SH NAME
waystation \- replicated message queue that keeps each repository's packets in order
.SH SYNOPSIS
.B waystation
[flags]
.br
.B waystation
.I COMMAND
[flags]
.SH DESCRIPTION
Waystation is a durable, replicated queue for jobs and events.
Without a command,
.B waystation
runs a node until it receives SIGINT or SIGTERM.
.PP
A DURATION has a unit: 500ms, 30s, 12h or 7d.
A SIZE is a number of bytes with an optional unit: 64KiB, 8MiB or 1GiB.
An ADDR is a host and a port: 127.0.0.1:7400.
`

const manualNode = `.SH FLAGS OF A NODE
Each flag can also be set by a variable (\-\-data\-dir: WAYSTATION_DATA_DIR)
or in the \-\-config file (data\-dir: DIR).
A flag overrides its variable, and a variable overrides the file.
`

const manualEnd = `.SH FILES
The Debian and RPM packages use these:
.TP
.I /etc/waystation/waystation.yaml
The settings of waystation.service.
.TP
.I /var/lib/waystation
Its data folder.
.SH EXIT STATUS
` + exitCodes + `.SH SEE ALSO
https://github.com/waystation/waystation
`

// runManual prints the manual page in the man(7) format.
func (p Program) runManual(ctx context.Context, cmd *command.Invocation) error {
	if slices.Contains(cmd.RawArgs, "--help") { // building the page asks each command for its help, this one too
		return printText(cmd, "")
	}
	var m manual
	if err := m.write(ctx, p.commands()); err != nil {
		return err
	}
	return printText(cmd, m.String())
}

// manual collects the manual page.
type manual struct{ strings.Builder }

func (m *manual) write(ctx context.Context, commands []command.Command) error {
	fmt.Fprintf(m, ".TH WAYSTATION 1 %q \"Waystation %s\"\n.nh\n.ad l\n%s", commitDate(), version.String(), manualStart)
	m.WriteString(".SH EXAMPLES\nEach command has more examples below.\n")
	m.writeExamples(strings.Split(strings.TrimSpace(firstExamples), "\n"))
	m.WriteString(manualNode)
	defaults := config.Default()
	for _, g := range defaults.FlagGroups() {
		fmt.Fprintf(m, ".SS %s\n", roff(g.Title))
		g.Flags.VisitAll(m.writeFlag)
	}
	m.WriteString(".SH COMMON FLAGS\nThe commands that call a node have these flags.\n")
	connectionFlags().VisitAll(m.writeFlag)
	m.WriteString(".SH COMMANDS\n")
	for _, c := range commands {
		if err := m.writeCommand(ctx, c); err != nil {
			return err
		}
	}
	m.WriteString(manualEnd)
	return nil
}

func (m *manual) writeCommand(ctx context.Context, c command.Command) error {
	if c.Subs != nil {
		for _, sub := range c.Subs {
			if err := m.writeCommand(ctx, sub); err != nil {
				return err
			}
		}
		return nil
	}
	help, err := helpOf(ctx, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(m, ".SS %s\n\\fBwaystation\\fR %s\n.PP\n%s\n", c.FullName(), roff(help.UsageLine), roff(sentence(c.Summary)))
	own, connecting := splitFlags(help)
	if len(connecting) > 0 {
		m.WriteString("It takes the common flags.\n")
	}
	m.writeExamples(examplesOf(c))
	own.VisitAll(m.writeFlag)
	return nil
}

func (m *manual) writeExamples(lines []string) {
	m.WriteString(".PP\n.RS\n.nf\n")
	for _, line := range lines {
		fmt.Fprintln(m, roff(strings.TrimSpace(line)))
	}
	m.WriteString(".fi\n.RE\n")
}

// writeFlag describes a flag with the words of --help, its default included.
func (m *manual) writeFlag(f *pflag.Flag) {
	if f.Hidden {
		return
	}
	alone := pflag.NewFlagSet("", pflag.ContinueOnError)
	alone.AddFlag(f)
	call, text, _ := strings.Cut(strings.TrimSpace(alone.FlagUsages()), "  ")
	fmt.Fprintf(m, ".TP\n\\fB%s\\fR\n%s\n", roff(call), roff(strings.TrimSpace(text)))
}

// roff escapes a line of text, so that it shows as written and can be pasted into a shell.
func roff(text string) string {
	var b strings.Builder
	for i, r := range strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`).Replace(text) {
		switch {
		case i == 0 && r == '.':
			b.WriteString(`\&.`)
		case r > '~':
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// commitDate returns the day of the commit that was built, or "" if the build did not record it.
func commitDate() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if at, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
				return at.Format(time.DateOnly)
			}
		}
	}
	return ""
}
