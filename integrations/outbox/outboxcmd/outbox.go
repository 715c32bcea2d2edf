// Package outboxcmd has the command `outbox`, and the code that `send --outbox`, `git` and `agent` share to send through an outbox.
package outboxcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/node/config"
)

// Commands returns the subcommands of `outbox`.
func Commands() []command.Command {
	return []command.Command{
		{Name: "show", Args: "[DIR…]", Summary: "show what waits and why, and what was set aside; without DIR, in all your outboxes", Local: true, Run: runOutboxShow},
		{Name: "flush", Args: "[DIR…]", Summary: "send the packets, and wait until none is left", Local: true, Run: runOutboxFlush},
		{Name: "set", Args: "DIR", Summary: "create an outbox, or change its destination or limits", Run: runOutboxSet},
		{Name: "retry", Args: "DIR (NUMBER…|--all)", Summary: "queue packets again that were set aside", Local: true, Run: runOutboxRetry},
		{Name: "drop", Args: "DIR (NUMBER…|--all)", Summary: "delete packets that were set aside", Local: true, Run: runOutboxDrop},
		{Name: "stop", Args: "[DIR…]", Summary: "end the sending process, until the next packet is stored", Local: true, Run: runOutboxStop},
	}
}

// eachOutbox runs a function concurrently on each outbox that is named on the command line. If none is named, it uses
// all of this user's outboxes. The errors are in the order of the folders.
func eachOutbox(cmd *command.Invocation, do func(o *outbox.Outbox) error) error {
	results := parallel.Each(outboxDirs(cmd), func(dir string) error {
		o, err := openNamedOutbox(cmd, dir, cmd.NArg() == 1)
		if err != nil {
			return err
		}
		return do(o)
	})
	return command.ErrorList(results).Err()
}

func outboxDirs(cmd *command.Invocation) []string {
	if cmd.NArg() > 0 {
		return cmd.Args()
	}
	return outbox.Known()
}

// openNamedOutbox opens an outbox that the user has named. If the command has no other outbox, root may switch to the outbox's owner.
func openNamedOutbox(cmd *command.Invocation, dir string, alone bool) (*outbox.Outbox, error) {
	path, err := expandOutboxPath(dir)
	if err == nil && alone {
		err = becomeOwnerOfGitOutbox(cmd, path)
	}
	if err != nil {
		return nil, err
	}
	o, err := outbox.Open(path)
	if !errors.Is(err, outbox.ErrNoOutbox) {
		return o, err
	}
	if near := option.Nearest(dir, command.NamesOf(Commands())); near != "" && near != dir {
		return nil, fmt.Errorf("%w: did you mean `outbox %s`?", err, near)
	}
	return nil, fmt.Errorf("%w: `outbox` lists yours, and `send --outbox DIR` creates one", err)
}

func runOutboxFlush(ctx context.Context, cmd *command.Invocation) error {
	timeout := cmd.Duration("timeout", 30*time.Second, "give up if packets still wait after `DURATION`; 0 waits without a limit")
	background := cmd.Bool("background", false, "be the process that a sender starts")
	cmd.Lookup("background").Hidden = true
	if err := cmd.ParseFlags("[DIR…] [flags]"); err != nil {
		return err
	}
	if *timeout < 0 {
		return command.Usagef("outbox flush: --timeout %v: want a duration such as 30s, or 0 for no limit", *timeout)
	}
	ctx, stop := command.UntilFirstSignal(ctx) // catch Ctrl-C, so that a background sender can be started before exiting
	defer stop()
	inspections := make(chan struct{}, 8) // a server may have thousands of outboxes, and each inspection runs git
	err := eachOutbox(cmd, func(o *outbox.Outbox) error {
		if *background {
			o.Remember()
			nodes := outboxDialer{streams: cmd.Streams, outbox: o}
			defer nodes.close()
			return o.Serve(ctx, nodes.dial)
		}
		for _, dir := range gitDirsOf(o) {
			gitsend.AwaitFetch(ctx, dir)
		}
		if err := FlushOutbox(ctx, cmd, o, *timeout); err != nil {
			return err
		}
		inspections <- struct{}{}
		defer func() { <-inspections }()
		return cmp.Or(missedUpdates(cmd, gitSourcesOf(ctx, o)), errorOfFailure(o.LastFailure()))
	})
	return cmp.Or(err, homelessFailure(cmd))
}

// FlushOutbox blocks until no packet is waiting. It sends the packets unless another process is sending. It fails if a
// packet was set aside. A timeout of 0 means no limit.
func FlushOutbox(ctx context.Context, cmd *command.Invocation, o *outbox.Outbox, timeout time.Duration) error {
	if err := awaitEmptyOutbox(ctx, cmd, o, timeout); err != nil || !o.HasSetAside() {
		return err
	}
	return fmt.Errorf("no packet waits, but some were refused and set aside: see `waystation outbox %s`", command.ShellWord(o.Dir))
}

func awaitEmptyOutbox(ctx context.Context, cmd *command.Invocation, o *outbox.Outbox, timeout time.Duration) error {
	limited, cancel := context.WithCancel(ctx) // no deadline, because gRPC would pass it to the node, and its expiry would look like a node's failure
	defer cancel()
	defer time.AfterFunc(cmp.Or(timeout, math.MaxInt64), cancel).Stop()
	nodes := outboxDialer{streams: cmd.Streams, outbox: o}
	defer nodes.close()
	err := o.Flush(limited, nodes.dial)
	if err != nil && limited.Err() == nil {
		return err
	}
	if startSending(cmd, o); err == nil {
		return nil
	}
	s, err := o.Status()
	if err != nil || s.Waiting == 0 {
		return err
	}
	left := fmt.Sprintf("the outbox %s still has %s", o.Dir, command.CountOf(uint64(s.Waiting), "packet"))
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %s, and keeps sending", left)
	}
	text := fmt.Sprintf("%s after %v, and keeps sending: %s", left, timeout, WhyOutboxWaits(s))
	if s.Unreachable {
		return &command.UnreachableError{Message: text}
	}
	return errors.New(text)
}

// WhyOutboxWaits returns the most important reason why packets wait.
func WhyOutboxWaits(s *outbox.Status) string {
	why := s.Problem
	for _, r := range s.Repos {
		why = cmp.Or(why, r.Reason)
	}
	return command.Printable(cmp.Or(why, "none was refused, so allow a longer --timeout"))
}

func runOutboxStop(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseFlags("[DIR…]"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return eachOutbox(cmd, func(o *outbox.Outbox) error { return o.Stop(ctx) })
}

func runOutboxSet(_ context.Context, cmd *command.Invocation) error {
	replace := cmd.Bool("replace", false, "replace all settings for connecting by this command's flags and variables; without it, only flags change an existing outbox")
	maxPackets := cmd.Int64("max-packets", outbox.DefaultMaxPackets, "keep at most `N` packets")
	maxBytes := config.Bytes(outbox.DefaultMaxBytes)
	cmd.Var(&maxBytes, "max-bytes", "keep packets of at most `SIZE` together")
	if err := cmd.ParseOperands("DIR [flags]", 1, "name the outbox's folder"); err != nil {
		return err
	}
	if *maxPackets < 1 || maxBytes < 1 {
		return command.Usagef("outbox set: --max-packets and --max-bytes must be at least 1")
	}
	dir, err := expandOutboxPath(cmd.Arg(0))
	if err == nil {
		err = becomeOwnerOfGitOutbox(cmd, dir)
	}
	if err != nil {
		return err
	}
	var named outbox.Destination
	if *replace {
		named, err = destinationOf(cmd.Streams, cmd.Addr, cmd.RawArgs)
	} else {
		named, err = destinationChanges(cmd, dir)
	}
	if err != nil {
		return err
	}
	o, err := ConfigureOutbox(cmd, dir, func(s *outbox.Settings, created bool) error {
		s.Inherited = s.Inherited || created || *replace || named != outbox.Destination{}
		if *replace {
			s.Destination = outbox.Destination{}
		}
		s.Destination = named.Or(s.Destination)
		if cmd.Changed("max-packets") {
			s.MaxPackets = *maxPackets
		}
		if cmd.Changed("max-bytes") {
			s.MaxBytes = int64(maxBytes)
		}
		return nil
	})
	if err != nil {
		return err
	}
	s := o.Settings
	return cmd.Printf(map[string]any{"dir": o.Dir, "addr": s.Addr, "namespace": s.Namespace, "max_packets": s.MaxPackets, "max_bytes": s.MaxBytes},
		"%s sends to %s, and keeps at most %s and %v\n", command.Printable(o.Dir), command.Printable(s.String()), command.CountOf(uint64(s.MaxPackets), "packet"), config.Bytes(s.MaxBytes))
}

func runOutboxRetry(_ context.Context, cmd *command.Invocation) error {
	return changeSetAside(cmd, "queued", (*outbox.Outbox).Retry)
}

func runOutboxDrop(_ context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "confirm --all; without it the packets are only counted")
	return changeSetAside(cmd, "dropped", func(o *outbox.Outbox, numbers []int64) (int, error) {
		if len(numbers) > 0 || *yes {
			return o.Drop(numbers)
		}
		refused, err := o.CountRefused()
		if err != nil || refused == 0 {
			return 0, err
		}
		return 0, command.Usagef("outbox drop: this would delete %s. Nothing was changed: confirm with --yes", command.CountOf(uint64(refused), "packet"))
	})
}

// changeSetAside retries or drops the refused packets that the user has named. The string is the verb for the output, such as "dropped".
func changeSetAside(cmd *command.Invocation, done string, change func(*outbox.Outbox, []int64) (int, error)) error {
	all := cmd.Bool("all", false, "take all packets that were set aside")
	if err := cmd.ParseFlags("DIR (NUMBER…|--all) [flags]"); err != nil {
		return err
	}
	if cmd.NArg() == 0 || *all == (cmd.NArg() > 1) {
		return command.Usagef("%s: want the outbox's folder, and either the numbers that `outbox` shows or --all", cmd.Name())
	}
	var numbers []int64
	for _, arg := range cmd.Args()[1:] {
		number, err := strconv.ParseInt(arg, 10, 64)
		if err != nil || number < 1 {
			return command.Usagef("%s: %q is not a packet's number: `outbox` shows them", cmd.Name(), arg)
		}
		numbers = append(numbers, number)
	}
	o, err := openNamedOutbox(cmd, cmd.Arg(0), true)
	if err != nil {
		return err
	}
	defer startSending(cmd, o)
	n, err := change(o, numbers)
	if err != nil {
		return err
	}
	return cmd.Printf(map[string]int{done: n}, "%s %s\n", done, command.CountOf(uint64(n), "packet"))
}
