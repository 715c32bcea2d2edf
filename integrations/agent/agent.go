// Package agent has the command `agent`, which sends a coding agent's edits and turns through an outbox. Package agenthook reads the events.
package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/agent/agenthook"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/integrations/outbox/outboxcmd"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/lazy"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/shell"
)

// Commands returns the subcommands of `agent`.
func Commands() []command.Command {
	return []command.Command{
		{Name: "install", Args: "--repo REPO", Summary: "make Claude Code send its edits and finished turns in this project", Run: runAgentInstall},
		{Name: "uninstall", Summary: "remove the hooks from Claude Code's settings", Local: true, Run: runAgentUninstall},
		{Name: "hook", Args: "--repo REPO", Summary: "store the hook event on standard input in an outbox; prints nothing, and always exits with code 0", Local: true, Hook: true, Run: runAgentHook},
	}
}

// agentInstallation holds the paths that one installation of the agent hook uses.
type agentInstallation struct {
	project  string // the project's folder, or "" if the installation covers all of the user's projects
	settings string
	outbox   string
}

// findInstallation returns the installation for the project in dir. With --user, it returns the installation that covers all projects.
func findInstallation(cmd *command.Invocation, dir string, user bool) (at agentInstallation, err error) {
	home, err := os.UserHomeDir()
	switch {
	case err != nil:
		return at, fmt.Errorf("%s: %w", cmd.Name(), err)
	case user && cmd.Changed("dir"):
		return at, command.Usagef("%s: want --dir or --user, not both", cmd.Name())
	case user:
		at.settings = userSettings(cmd, home)
	default:
		if at.project, err = existingFolder(dir); err != nil {
			return at, command.Usagef("%s: --dir %q: %v", cmd.Name(), dir, err)
		}
		at.settings = agenthook.ClaudeLocalSettings(at.project)
	}
	// Put the outbox outside the project: it may hold an access key that must not be committed, and `git clean` must not delete it.
	state := cmp.Or(cmd.Variable("XDG_STATE_HOME"), filepath.Join(home, ".local", "state"))
	sum := sha256.Sum256([]byte(at.settings))
	at.outbox = filepath.Join(state, "waystation", "agent", fmt.Sprintf("%.40s-%x", filepath.Base(cmp.Or(at.project, "user")), sum[:4]))
	return at, nil
}

func userSettings(cmd *command.Invocation, home string) string {
	return filepath.Join(cmp.Or(cmd.Variable(agenthook.ClaudeHomeVariable), filepath.Join(home, ".claude")), "settings.json")
}

// installationFlags defines --dir and --user, which select an installation.
func installationFlags(cmd *command.Invocation) (dir *string, user *bool) {
	return cmd.StringP("dir", "C", ".", "`DIR` of the project, in which you start the agent"),
		cmd.Bool("user", false, "change your settings for all projects, ~/.claude/settings.json, instead of the project's .claude/settings.local.json")
}

// existingFolder returns a folder's absolute path, in which symbolic links are resolved.
func existingFolder(dir string) (string, error) {
	dir, err := option.ExpandPath(dir)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return "", errors.New("there is no such folder")
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

func runAgentInstall(_ context.Context, cmd *command.Invocation) error {
	o := hookFlags(cmd.FlagSet)
	dir, user := installationFlags(cmd)
	if err := cmd.ParseOnlyFlags("--repo REPO [flags]", ": name the project's folder with --dir"); err != nil {
		return err
	}
	if err := o.check(cmd.Name()); err != nil {
		return err
	}
	if err := outbox.CheckPacket(client.Packet{RepoID: o.repo}); err != nil {
		return command.Usagef("agent install: --repo: %v", err)
	}
	at, err := findInstallation(cmd, *dir, *user)
	if err != nil {
		return err
	}
	if err := at.install(cmd, o); err != nil {
		return fmt.Errorf("agent install: %w", err)
	}
	return nil
}

// install sets up the outbox and the hooks. It writes the agent's settings last, so that no hook runs before the outbox exists.
func (at agentInstallation) install(cmd *command.Invocation, o *hookOptions) error {
	settings, err := agenthook.ReadSettings(at.settings)
	if err != nil {
		return err
	}
	program, err := command.ProgramPath()
	if err != nil {
		return err
	}
	if strings.Contains(program, "go-build") {
		fmt.Fprintf(cmd.Err, "waystation: the hooks run %s, which Go will delete: install the program, and run agent install again\n", program)
	}
	var destination string
	if o.outbox, destination, err = outboxcmd.RecordOutbox(cmd, at.outbox); err != nil {
		return err
	}
	o.dir = at.project
	o.omit = slices.Compact(slices.Sorted(slices.Values(append(omittedBy(settings.Command()), o.omit...))))
	line, err := o.shellLine(program)
	if err == nil && at.project != "" {
		err = agenthook.KeepOutOfCommits(at.project)
	}
	if err != nil {
		return err
	}
	settings.Install(line)
	changed, err := settings.Save()
	if err != nil {
		return err
	}
	return cmd.Printf(map[string]any{"settings": at.settings, "changed": changed, "repo": o.repo, "outbox": o.outbox, "command": line},
		"the hooks are in %s\nClaude Code's next conversation sends its edits and finished turns to %s (%s)\noutbox: %s\n%s",
		at.settings, o.repo, destination, o.outbox, o.describe())
}

// describe returns a text that tells the user which content the hook does not send.
func (o *hookOptions) describe() string {
	withheld := "withholds: files with private names such as .env, recognisable credentials"
	if !o.allowIgnored {
		withheld += ", files that Git ignores"
	}
	return withheld + "\n" + command.LinesOf("omits: ", o.omit) + command.LinesOf("allows: ", o.allow)
}

// omitWord matches an --omit flag in the installed hook's command line. The flag may be in single quotes.
var omitWord = lazy.Regexp(` (?:'--omit=((?:'\\''|[^'])*)'|--omit=([^ ']+))`)

// omittedBy returns the --omit patterns of an installed hook command. A new installation keeps these patterns, so that
// reinstalling after an update does not start to send private files.
func omittedBy(line string) (patterns []string) {
	for _, match := range omitWord().FindAllStringSubmatch(line, -1) {
		patterns = append(patterns, strings.ReplaceAll(match[1], `'\''`, "'")+match[2])
	}
	return patterns
}

// shellLine returns the hook's command for the agent's settings. If the program was removed, the command runs
// waystation from the PATH. If waystation is missing there too, or crashes, the shell records the failure in the outbox
// and hides the error. The shell then reads the event with cat, because the agent would otherwise report a broken pipe.
func (o *hookOptions) shellLine(program string) (string, error) {
	words := []string{filepath.ToSlash(program), "agent", "hook", "--repo=" + o.repo, "--outbox=" + o.outbox}
	if o.dir != "" {
		words = append(words, "--dir="+o.dir)
	}
	for _, pattern := range o.omit {
		words = append(words, "--omit="+pattern)
	}
	for _, pattern := range o.allow {
		words = append(words, "--allow="+pattern)
	}
	if o.allowIgnored {
		words = append(words, "--allow-ignored")
	}
	for i, word := range words {
		if strings.ContainsFunc(word, unicode.IsControl) || !utf8.ValidString(word) {
			return "", fmt.Errorf("%q cannot be written into the settings: choose a name in UTF-8, without control characters", word)
		}
		words[i] = shell.Literal(word)
	}
	note := fmt.Sprintf(`echo "agent hook: the program was removed or has crashed (exit code $?): run waystation agent install again" >%s`,
		shell.Literal(filepath.Join(o.outbox, "last-failure"))) // outbox.NoteFailure writes the same file
	return fmt.Sprintf(`ws_program=%s; [ -x "$ws_program" ] || ws_program=waystation; { "$ws_program" %s || { %s; cat; }; } >/dev/null 2>&1 || true`,
		words[0], strings.Join(words[1:], " "), note), nil
}

func runAgentUninstall(ctx context.Context, cmd *command.Invocation) error {
	dir, user := installationFlags(cmd)
	if err := cmd.ParseOnlyFlags("[flags]", ": name the project's folder with --dir"); err != nil {
		return err
	}
	at, err := findInstallation(cmd, *dir, *user)
	if err != nil {
		return err
	}
	if err := at.uninstall(ctx, cmd); err != nil {
		return fmt.Errorf("agent uninstall: %w", err)
	}
	return nil
}

func (at agentInstallation) uninstall(ctx context.Context, cmd *command.Invocation) error {
	settings, err := agenthook.ReadSettings(at.settings)
	if err != nil {
		return err
	}
	settings.Uninstall()
	changed, err := settings.Save()
	if err != nil {
		return err
	}
	kept, err := removeEmptyOutbox(ctx, at.outbox)
	if err != nil {
		return fmt.Errorf("the hooks are removed, but not their outbox: %w", err)
	}
	text := "there are no hooks of Waystation in " + at.settings + ": if they are elsewhere, name their project with --dir, or give --user"
	if changed {
		text = "removed the hooks from " + at.settings
	}
	if kept > 0 {
		text += fmt.Sprintf("\nthe outbox stays, because it holds packets (%d): see `waystation outbox %s`", kept, shell.Quote(at.outbox))
	}
	return cmd.Printf(map[string]any{"settings": at.settings, "changed": changed, "outbox": at.outbox, "packets": kept}, "%s\n", text)
}

// removeEmptyOutbox deletes an outbox if it is empty. Otherwise it returns the number of packets in the outbox.
func removeEmptyOutbox(ctx context.Context, dir string) (uint64, error) {
	box, packets, err := outboxcmd.OpenToUninstall(dir)
	if box == nil || packets > 0 {
		return packets, err
	}
	if err := box.Stop(ctx); err != nil {
		return 0, err
	}
	return 0, os.RemoveAll(dir)
}
