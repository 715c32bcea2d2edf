package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/agent/agenthook"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/integrations/outbox/outboxcmd"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/secretfilter"
	"github.com/waystation/waystation/internal/shell"
)

// hookInputTimeout is how long the hook waits for its input.
const hookInputTimeout = 5 * time.Second

// IsSilentHook reports whether the arguments run `agent hook` and contain no flag that asks for output.
func IsSilentHook(args []string) bool {
	for _, word := range []string{"agent", "hook"} {
		if _, args = command.SplitCommonFlags(args); len(args) == 0 || args[0] != word {
			return false
		}
		args = args[1:]
	}
	return !slices.ContainsFunc(args, func(arg string) bool {
		return arg == "--verbose" || arg == "--verbose=true" || arg == "--help" || arg == "-h"
	})
}

// RunSilently runs the hook without output, and records any failure in the outbox. It hides usage errors too: they exit with code 2, and
// Claude Code takes that code from a hook as an order to keep working.
func RunSilently(ctx context.Context, s command.Streams, args []string, dispatch func(context.Context, command.Streams, []string) error) {
	s.Out, s.Err = io.Discard, io.Discard
	if s.OfProcess {
		debug.SetGCPercent(800) // avoid garbage collection, because the process exits soon
	}
	if err := withoutPanic(func() error { return dispatch(ctx, s, args) }); err != nil {
		dir, _ := command.LastFlagValue(args, "--outbox")
		outbox.NoteFailure(dir, err)
	}
}

func withoutPanic(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("agent hook: panic: %v", cause)
		}
	}()
	return f()
}

// hookOptions are the flags that `agent install` passes on to `agent hook`.
type hookOptions struct {
	repo, outbox, dir string
	omit, allow       []string
	allowIgnored      bool
}

func hookFlags(fs *pflag.FlagSet) *hookOptions {
	o := &hookOptions{}
	fs.StringVar(&o.repo, "repo", "", "repository `REPO` that the packets belong to (required)")
	fs.StringArrayVar(&o.omit, "omit", nil, "send no content of this `FILE` or folder, besides .env, *.pem and the like: a name, or a path from the top of the Git repository, which may have *; repeatable")
	fs.StringArrayVar(&o.allow, "allow", nil, "send the content of this `FILE` or folder even if it has a private name or a credential, or Git ignores it; written like --omit, which overrides it; repeatable")
	fs.BoolVar(&o.allowIgnored, "allow-ignored", false, "send the content of files that Git ignores, unless they have a private name or a credential")
	return o
}

func (o *hookOptions) check(name string) error {
	if o.repo == "" {
		return command.Usagef("%s: --repo is required: name a repository, as in --repo acme/api", name)
	}
	for flag, patterns := range map[string][]string{"--omit": o.omit, "--allow": o.allow} {
		for _, pattern := range patterns {
			if err := secretfilter.CheckPattern(pattern); err != nil {
				return command.Usagef("%s: %s %q: %v", name, flag, pattern, err)
			}
		}
	}
	return nil
}

func runAgentHook(ctx context.Context, cmd *command.Invocation) error {
	o := hookFlags(cmd.FlagSet)
	cmd.StringVar(&o.outbox, "outbox", "", "`DIR` of the outbox (default: the one that agent install has created for --dir, else for the current folder)")
	cmd.StringVar(&o.dir, "dir", "", "send the edits of files in `DIR`, as well as those in the folder in which the agent was started")
	cmd.Bool("verbose", false, "print the stored packet or the error, and exit with an error code after a failure; to try the hook by hand")
	if err := cmd.ParseOnlyFlags("--repo REPO [flags]", ": the event is read from standard input"); err != nil {
		return err
	}
	if err := o.check(cmd.Name()); err != nil {
		return err
	}
	if o.outbox == "" {
		at, err := findInstallation(cmd, cmp.Or(o.dir, "."), false)
		if err != nil {
			return err
		}
		o.outbox = at.outbox
	}
	packet, err := storeHookEvent(ctx, cmd, o)
	switch {
	case errors.Is(err, agenthook.ErrIgnored):
		return cmd.Printf(map[string]any{"stored": false, "reason": err.Error()}, "%v\n", err)
	case errors.Is(err, outbox.ErrNoOutbox):
		return fmt.Errorf("agent hook: there is no outbox in %s: run `waystation agent install` in the project", o.outbox)
	case err != nil:
		return fmt.Errorf("agent hook: %w", err)
	}
	return printHookPacket(cmd, packet)
}

func storeHookEvent(ctx context.Context, cmd *command.Invocation, o *hookOptions) (packet client.Packet, err error) {
	event, err := readHookEvent(ctx, cmd.In)
	if err != nil {
		return packet, err
	}
	if packet, err = event.Packet(o.packetOptions(cmd)); err != nil {
		return packet, err
	}
	// Another installation's outbox may send this event days later. Nodes have then forgotten its id, but still know its producer name.
	return packet, outboxcmd.StoreInOutbox(cmd, o.outbox, outbox.Packet{Packet: packet, IfTooLarge: agenthook.TooLarge(), Producer: packet.PacketID})
}

// packetOptions returns the options for building the packet. The hook may be installed several times (for the user and for projects), and
// each copy gets the event. The options include the --omit patterns of all copies. Otherwise one copy could send a file that another omits.
func (o *hookOptions) packetOptions(cmd *command.Invocation) agenthook.Options {
	started := cmd.Variable(agenthook.ClaudeProjectVariable)
	options := agenthook.Options{
		Repo: o.repo, Projects: []string{o.dir, started}, Private: o.omit, Allowed: o.allow, AllowIgnored: o.allowIgnored,
		Notes: agenthook.Notes(filepath.Join(o.outbox, "agent-notes")),
		Warn:  func(err error) { outbox.NoteFailure(o.outbox, fmt.Errorf("agent hook: %w", err)) },
	}
	include := func(file, project string) {
		settings, err := agenthook.ReadSettings(file) // skip an unreadable file, because the agent cannot run its hooks either
		if err == nil && strings.Contains(settings.Command(), " "+shell.Literal("--repo="+o.repo)+" ") {
			options.Private, options.Shared = slices.Concat(options.Private, omittedBy(settings.Command())), append(options.Shared, project)
		}
	}
	for _, project := range agenthook.ClaudeProjects(cmp.Or(started, o.dir, ".")) {
		include(agenthook.ClaudeLocalSettings(project), project)
	}
	if home, err := os.UserHomeDir(); err == nil {
		include(userSettings(cmd, home), "")
	}
	return options
}

// readHookEvent reads one event, and fails after hookInputTimeout. After a timeout, the reading goroutine runs until
// the process exits, because a read of standard input cannot be interrupted.
func readHookEvent(ctx context.Context, in io.Reader) (*agenthook.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, hookInputTimeout)
	defer cancel()
	var event *agenthook.Event
	done := make(chan error, 1)
	go func() {
		done <- withoutPanic(func() (err error) {
			event, err = agenthook.ReadClaudeCode(in)
			return err
		})
	}()
	select {
	case err := <-done:
		return event, err
	case <-ctx.Done():
		return nil, fmt.Errorf("no complete event arrived on standard input within %v", hookInputTimeout)
	}
}

func printHookPacket(cmd *command.Invocation, p client.Packet) error {
	if cmd.JSON() {
		return command.PrintJSON(cmd.Out, map[string]any{"stored": true, "repo": p.RepoID, "kind": p.Kind, "metadata": p.Metadata, "content": string(p.Content)})
	}
	fmt.Fprintf(cmd.Out, "stored a packet of the kind %s for %s\n", p.Kind, p.RepoID)
	for _, name := range slices.Sorted(maps.Keys(p.Metadata)) {
		fmt.Fprintf(cmd.Out, "  %s=%s\n", name, p.Metadata[name])
	}
	_, err := fmt.Fprintf(cmd.Out, "%s\n", p.Content)
	return err
}
