// Package git has the command `git`, which sends the commits and pushes of a Git repository through an outbox. Package gitsend has the hooks.
package git

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/integrations/outbox/outboxcmd"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/node/config"
)

// Commands returns the subcommands of `git`.
func Commands() []command.Command {
	return []command.Command{
		{Name: "install", Args: "(--team NAME | --repo REPO)", Summary: "add the hooks that send each update of a branch or tag as a packet", Run: runGitInstall},
		{Name: "uninstall", Summary: "remove the hooks and the settings, and restore the earlier hooks", Local: true, Run: runGitUninstall},
		{Name: "status", Summary: "show whether the hooks are live, where they send, and which updates were not sent", Local: true, Run: runGitStatus},
		{Name: "sync", Summary: "send the updates that the hooks have missed, and no history", Local: true, Run: runGitSync},
		{Name: "backfill", Summary: "send the history from before the installation, each branch from its first commit", Local: true, Run: runGitBackfill},
		{Name: "hook", Args: "NAME", Summary: "send the updates since the last call; the installed hooks run this", Local: true, Hook: true, Run: runGitHook},
	}
}

func gitDirFlag(cmd *command.Invocation) *string {
	return cmd.StringP("directory", "C", ".", "`DIR` of the working copy or bare repository")
}

// openGit returns the repository in dir and its settings. If the hooks are not installed, it returns default settings and gitsend.ErrNotInstalled.
func openGit(ctx context.Context, cmd *command.Invocation, dir string) (*gitsend.Repository, gitsend.Settings, error) {
	if dir == "" {
		return nil, gitsend.Settings{}, command.Usagef("%s: --directory has no value: give one, or leave it out", cmd.Name())
	}
	if err := command.ExpandPaths(cmd.Name(), &dir); err != nil {
		return nil, gitsend.Settings{}, err
	}
	repo, err := gitsend.Open(ctx, dir)
	if err == nil && cmd.OfProcess {
		repo, err = repo.AsOwner(ctx)
	}
	if err != nil {
		return nil, gitsend.Settings{}, fmt.Errorf("%s: %w", cmd.Name(), err)
	}
	settings, err := repo.Settings(ctx)
	if err != nil {
		err = fmt.Errorf("%s: %w", cmd.Name(), err)
	}
	return repo, settings, err
}

// gitInstallFlags defines the flags of `git install`. The returned function copies the flags that were given into the settings.
func gitInstallFlags(cmd *command.Invocation) (apply func(context.Context, *gitsend.Repository, *gitsend.Settings) error) {
	defaults := gitsend.DefaultSettings()
	maxBytes := config.Bytes(defaults.MaxBytes)
	team := cmd.String("team", "", "for a developer's clone: send to a repository of its own below `NAME`, such as NAME/ada-k3x7qf")
	cmd.String("repo", "", "for a server or mirror: send to the repository `REPO`, to which no other Git repository may send")
	sole := cmd.Bool("sole-sender", false, "confirm that no other clone sends to --repo, so that there is no question or warning")
	cmd.String("format", defaults.Format, "`FORMAT` of the content: diff or bundle")
	cmd.String("url", "", "`URL` from which workers can fetch, without its password or token (default: the repository's path)")
	cmd.String("refs", defaults.Refs, "comma-separated `LIST` of the refs, or folders of refs, to send")
	cmd.Var(&maxBytes, "max-bytes", "leave out content above this `SIZE`, and mark its packet as too large")
	omit := cmd.StringArray("omit", nil, "in a working copy, withhold this `FILE` or folder, besides .env, *.pem and the like: a name or a path, which may have *; repeatable")
	allow := cmd.StringArray("allow", nil, "send this `FILE` or folder even if it has a private name or a credential; written like --omit, which overrides it; repeatable")
	cmd.String("outbox", "", "`DIR` in which packets wait for a node (default: waystation/outbox in the Git folder)")
	return func(ctx context.Context, repo *gitsend.Repository, s *gitsend.Settings) (err error) {
		if cmd.Changed("team") {
			if cmd.Changed("repo") || strings.Trim(*team, "/") == "" {
				return command.Usagef("git install: --team needs a name and replaces --repo, as in --team acme/api")
			}
			repo.JoinTeam(ctx, s, *team)
		}
		for name, setting := range map[string]*string{"repo": &s.Repo, "format": &s.Format, "url": &s.URL, "refs": &s.Refs, "outbox": &s.Outbox} {
			if cmd.Changed(name) {
				*setting = cmd.Lookup(name).Value.String()
			}
		}
		if cmd.Changed("omit") {
			s.Omit = strings.Join(*omit, ",")
		}
		if cmd.Changed("allow") {
			s.Allow = strings.Join(*allow, ",")
		}
		if cmd.Changed("max-bytes") {
			s.MaxBytes = int64(maxBytes)
		}
		if *sole {
			s.SoleSender = s.Repo
		}
		if s.Repo == "" {
			return command.Usagef("git install: --team or --repo is required: use --team acme/api in a developer's clone, and --repo acme/api on a server")
		}
		if err := errors.Join(s.Validate(), outbox.CheckPacket(client.Packet{RepoID: s.Repo})); err != nil {
			return command.Usagef("git install: %v", err)
		}
		s.URL = gitsend.WithoutSecrets(s.URL)
		if s.Outbox != "" {
			if err = command.ExpandPaths(cmd.Name(), &s.Outbox); err == nil {
				s.Outbox, err = filepath.Abs(s.Outbox)
			}
		}
		return err
	}
}

func runGitInstall(ctx context.Context, cmd *command.Invocation) error {
	applyFlags, dir := gitInstallFlags(cmd), gitDirFlag(cmd)
	if err := cmd.ParseOnlyFlags("(--team NAME | --repo REPO) [flags]", ": name the folder with -C"); err != nil {
		return err
	}
	repo, settings, err := openGit(ctx, cmd, *dir)
	first := errors.Is(err, gitsend.ErrNotInstalled)
	if err != nil && !first {
		return err
	}
	earlierOutbox, earlierName := repo.OutboxDir(&settings), settings.Repo
	if err := applyFlags(ctx, repo, &settings); err != nil {
		return err
	}
	if err := confirmSoleSender(ctx, cmd, repo, &settings, earlierName); err != nil {
		return err
	}
	report, destination, err := installGit(ctx, cmd, repo, &settings, earlierOutbox)
	if err != nil {
		if first {
			_, _ = uninstallGit(ctx, repo, &settings) // report the installation's error, not the cleanup's
		}
		return err
	}
	answer := map[string]any{"repo": settings.Repo, "hooks": report.Hooks, "notes": report.Notes, "outbox": repo.OutboxDir(&settings), "url": repo.FetchURL(&settings)}
	return cmd.Printf(answer, "installed: updates of %s are sent as packets of %s to %s\n%s  outbox  %s\n  url     %s\n%s",
		settings.Refs, settings.Repo, destination, command.LinesOf("  hook    ", report.Hooks), answer["outbox"], answer["url"], command.LinesOf("note: ", report.Notes))
}

// confirmSoleSender asks the user before a clone gets a name that other clones may use. Without an answer it
// only warns, because scripts must keep working.
func confirmSoleSender(ctx context.Context, cmd *command.Invocation, repo *gitsend.Repository, s *gitsend.Settings, earlierName string) error {
	warning := repo.SharedNameWarning(ctx, s)
	cmd.Warn(warning)
	if warning == "" || s.Repo == earlierName {
		return nil
	}
	question := fmt.Sprintf("Is this the only clone that sends as %s? [y/N] ", command.Printable(s.Repo))
	switch answer, answered := host.Ask(cmd.In, cmd.Err, question, 30*time.Second); {
	case !answered:
	case strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes"):
		s.SoleSender = s.Repo
	default:
		return fmt.Errorf("git install: nothing was changed: replace --repo with --team %s", command.ShellWord(s.Repo))
	}
	return nil
}

func installGit(ctx context.Context, cmd *command.Invocation, repo *gitsend.Repository, s *gitsend.Settings, earlierOutbox string) (report *gitsend.Report, destination string, err error) {
	if s.Program, err = command.ProgramPath(); err == nil {
		err = repo.CreateStateDir(ctx, s)
	}
	if err == nil {
		err = repo.CheckOwner(s)
	}
	if err == nil && repo.OutboxDir(s) != earlierOutbox {
		err = switchOutbox(cmd, earlierOutbox, repo.OutboxDir(s))
	}
	if err == nil {
		_, destination, err = outboxcmd.RecordOutbox(cmd, repo.OutboxDir(s))
	}
	if err == nil {
		err = registerAtOutbox(repo, s)
	}
	if err == nil {
		report, err = repo.Install(ctx, s)
	}
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w; the owner of the repository needs this permission", err)
	}
	if err != nil && !errors.As(err, new(*command.UsageError)) {
		err = fmt.Errorf("git install: %w", err)
	}
	return report, destination, err
}

// switchOutbox prepares a change of --outbox. An existing outbox keeps its destination, because other senders may use it. A new
// outbox inherits the old outbox's destination. The old outbox must be empty, or packets in the new outbox could overtake the
// packets that still wait in the old outbox.
func switchOutbox(cmd *command.Invocation, from, to string) error {
	if _, err := outbox.Open(to); err == nil {
		if _, err := outboxcmd.OutboxOfSender(cmd, to); err != nil {
			return err
		}
	}
	old, err := outbox.Open(from)
	if err != nil {
		return nil //nolint:nilerr // leaving a missing or damaged outbox is a remedy
	}
	if status, err := old.Status(); err == nil && status.Waiting > 0 {
		return fmt.Errorf("packets still wait in the earlier outbox: run `waystation outbox flush %s` first", command.ShellWord(old.Dir))
	}
	_, err = outboxcmd.ConfigureOutbox(cmd, to, func(s *outbox.Settings, created bool) error {
		if created {
			s.Destination = old.Settings.Destination
		}
		return nil
	})
	return err
}

func runGitUninstall(ctx context.Context, cmd *command.Invocation) error {
	dir := gitDirFlag(cmd)
	if err := cmd.ParseOnlyFlags("[flags]", ": name the folder with -C"); err != nil {
		return err
	}
	repo, settings, err := openGit(ctx, cmd, *dir)
	installed := err == nil
	if !installed && !errors.Is(err, gitsend.ErrNotInstalled) {
		return err
	}
	report, err := uninstallGit(ctx, repo, &settings)
	if err != nil {
		return fmt.Errorf("git uninstall: %w", err)
	}
	outcome := "uninstalled: updates are no longer sent"
	if !installed && len(report.Hooks) == 0 {
		outcome = "nothing was installed in " + repo.GitDir
	}
	removed := slices.DeleteFunc(slices.Clone(report.Hooks), func(path string) bool { return slices.Contains(report.Restored, path) })
	return cmd.Printf(report, "%s\n%s%s%s", outcome, command.LinesOf("  removed ", removed), command.LinesOf("  restored ", report.Restored), command.LinesOf("note: ", report.Notes))
}

// uninstallGit removes the hooks. It also removes the repository's default outbox if the outbox is empty.
func uninstallGit(ctx context.Context, repo *gitsend.Repository, s *gitsend.Settings) (*gitsend.Report, error) {
	gitsend.AwaitFetch(ctx, repo.GitDir)
	report, err := repo.Uninstall(ctx, s)
	if err != nil {
		return nil, err
	}
	dir := repo.OutboxDir(s)
	box, left, err := outboxcmd.OpenToUninstall(dir)
	if box == nil {
		return report, err
	}
	if left > 0 {
		report.Notes = append(report.Notes, fmt.Sprintf("the outbox stays with %s, and sends what waits when a node answers: see `waystation outbox %s`",
			command.CountOf(left, "packet"), command.ShellWord(dir)))
		return report, nil
	}
	if s.Outbox != "" { // keep an outbox that was chosen with --outbox, because other senders may use it
		return report, nil
	}
	if err := box.Stop(ctx); err != nil {
		return nil, err
	}
	return report, os.RemoveAll(repo.StateDir())
}
