package git

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/integrations/outbox/outboxcmd"
	"github.com/waystation/waystation/internal/command"
)

// gitSender is a gitsend.Sender with its outbox.
type gitSender struct {
	*gitsend.Sender
	repo     *gitsend.Repository
	settings gitsend.Settings
	outbox   string
	stored   uint64
	progress *command.Progress
}

func openGitSender(ctx context.Context, cmd *command.Invocation, dir string) (*gitSender, error) {
	repo, settings, err := openGit(ctx, cmd, dir)
	if err != nil {
		return nil, err
	}
	if err := settings.Validate(); err != nil {
		return nil, fmt.Errorf("%s: the repository's settings: %w; correct them with `waystation git install`", cmd.Name(), err)
	}
	_ = registerAtOutbox(repo, &settings)  // register again in case the repository has moved; an unwritable outbox is reported later
	cmd.Err = &withoutRepeats{to: cmd.Err} // otherwise the outbox would repeat the same warning for every packet
	s := &gitSender{repo: repo, settings: settings, outbox: repo.OutboxDir(&settings), progress: command.NewProgress(cmd.Err, cmd.Name())}
	store := func(p client.Packet) error {
		// If a hook is killed, this packet may be stored again days later. Nodes have then forgotten its id, but still know its producer name.
		err := outboxcmd.StoreInOutbox(cmd, s.outbox, outbox.Packet{Packet: p, IfTooLarge: gitsend.TooLarge(), Producer: p.PacketID})
		if errors.Is(err, outbox.ErrNoOutbox) {
			return fmt.Errorf("the outbox %s is gone: run `waystation git install` again", s.outbox)
		} else if err == nil {
			s.stored++
			s.progress.Printf("%s so far, now at %s", command.CountOf(s.stored, "packet"), p.Metadata["ref"])
		}
		return err
	}
	s.Sender = repo.NewSender(settings, store, func(text string) { fmt.Fprintf(cmd.Err, "waystation: %s\n", text) })
	return s, nil
}

// withoutRepeats is a writer that discards a write if it is identical to the previous write.
type withoutRepeats struct {
	to   io.Writer
	last string
}

func (w *withoutRepeats) Write(p []byte) (int, error) {
	if string(p) == w.last {
		return len(p), nil
	}
	w.last = string(p)
	return w.to.Write(p)
}

// runGitHook implements `git hook`. An error does not affect Git, because the hook's script ignores the exit code.
func runGitHook(ctx context.Context, cmd *command.Invocation) (err error) {
	dir, want := gitDirFlag(cmd), "want one of: "+strings.Join(gitsend.HookNames(), ", ")
	if err := cmd.ParseOperands("NAME [flags]", 1, want); err != nil {
		return err
	}
	if !slices.Contains(gitsend.HookNames(), cmd.Arg(0)) {
		return command.Usagef("git hook: unknown hook %q: %s", cmd.Arg(0), want)
	}
	var pushes map[string]gitsend.Push
	if cmd.Arg(0) == gitsend.PostReceive {
		if pushes, err = gitsend.ReadPushes(cmd.In); err != nil {
			return command.Usagef("git hook: %v", err)
		}
	}
	s, err := openGitSender(ctx, cmd, *dir)
	if err != nil {
		return err
	}
	defer s.Close()
	held, err := s.Send(ctx, pushes)
	if errors.Is(err, gitsend.ErrNoLedger) {
		return fmt.Errorf("warning: Git has made this update, but it is not sent: %w", err)
	}
	if err != nil {
		return fmt.Errorf("warning: Git has made this update, but its packet waits for the next update or for `%s`: %w", s.repo.Command("sync"), err)
	}
	if held > 0 {
		fmt.Fprintf(cmd.Err, "waystation: %v\n", s.heldError(held))
	}
	return nil
}

func (s *gitSender) heldError(held int) error {
	return fmt.Errorf("a backfill holds back %s until it ends: if it was interrupted, run `%s` again", command.CountOf(uint64(held), "update"), s.repo.Command("backfill"))
}

func runGitSync(ctx context.Context, cmd *command.Invocation) error {
	return sendFromGit(ctx, cmd, "update", 30*time.Second, func(ctx context.Context, s *gitSender, makeRoom func() error) error {
		_, problems := s.repo.Hooks(ctx, &s.settings)
		for _, problem := range problems {
			cmd.Warn(problem)
		}
		held, err := s.Sync(ctx, makeRoom)
		if err == nil && held > 0 {
			return s.heldError(held)
		}
		return err
	})
}

func runGitBackfill(ctx context.Context, cmd *command.Invocation) error {
	return sendFromGit(ctx, cmd, "history", 5*time.Minute, func(ctx context.Context, s *gitSender, makeRoom func() error) error {
		return s.Backfill(ctx, makeRoom)
	})
}

// sendFromGit lets the callback fill the outbox, and waits until the packets are sent. Messages call the packets by the given subject.
func sendFromGit(ctx context.Context, cmd *command.Invocation, subject string, defaultTimeout time.Duration, store func(ctx context.Context, s *gitSender, makeRoom func() error) error) error {
	dir := gitDirFlag(cmd)
	timeout := cmd.Duration("timeout", defaultTimeout, "give up when the outbox is not emptied within `DURATION`; 0 waits without a limit")
	if err := cmd.ParseOnlyFlags("[flags]", ": it sends the refs that `git install --refs` has chosen"); err != nil {
		return err
	}
	if *timeout < 0 {
		return command.Usagef("%s: --timeout %v: want a duration such as 30s, or 0 for no limit", cmd.Name(), *timeout)
	}
	ctx, stop := command.UntilFirstSignal(ctx)
	defer stop()
	s, err := openGitSender(ctx, cmd, *dir)
	if err != nil {
		return err
	}
	defer s.Close()
	box, err := outbox.Open(s.outbox)
	if err != nil {
		return fmt.Errorf("%s: %w: run `waystation git install` again", cmd.Name(), err)
	}
	if box.HasSetAside() { // new packets would overtake the packets that were set aside
		return fmt.Errorf("%s: packets were refused and set aside: retry or drop them first, see `waystation outbox %s`", cmd.Name(), command.ShellWord(box.Dir))
	}
	if err = store(ctx, s, func() error { return outboxcmd.FlushOutbox(ctx, cmd, box, *timeout) }); err == nil {
		err = outboxcmd.FlushOutbox(ctx, cmd, box, *timeout)
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return fmt.Errorf("%s: %w; it has stored %s, and continues when you run it again", cmd.Name(), err, command.CountOf(s.stored, "packet"))
	}
	return cmd.Printf(map[string]uint64{"packets": s.stored}, "sent %s; no %s is left to send\n", command.CountOf(s.stored, "packet"), subject)
}
