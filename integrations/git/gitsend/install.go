package gitsend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/internal/owner"
)

// Report says what Install or Uninstall has done.
type Report struct {
	Hooks []string `json:"hooks"` // the paths that were written, or removed
	Notes []string `json:"notes"` // sentences for the user
	// Restored lists the paths of the user's hooks that Uninstall has restored.
	Restored []string `json:"restored,omitempty"`
}

func (r *Report) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(r.Notes, note) {
		r.Notes = append(r.Notes, note)
	}
}

// CreateStateDir creates the folder for the ledger. In a repository that several users share, it also creates the
// outbox's folder, with permissions for all of them.
func (r *Repository) CreateStateDir(ctx context.Context, s *Settings) error {
	if err := mkdirLike(r.StateDir(), r.GitDir, os.ModePerm); err != nil {
		return err
	}
	shared, _ := r.git(ctx, "config", "--get", "core.sharedRepository") // the command fails if the key is not set
	if slices.Contains([]string{"", "0", "false", "umask"}, strings.TrimSpace(shared)) && !owner.SharesOnlyByGroup(r.GitDir) {
		return nil
	}
	return mkdirLike(r.OutboxDir(s), r.GitDir, 0o770)
}

// Install stores the settings and writes the hooks. Call CreateStateDir first. Installing again keeps the
// record of sent updates, unless Settings.Repo has changed.
func (r *Repository) Install(ctx context.Context, s *Settings) (*Report, error) {
	earlier, err := r.Settings(ctx)
	if err != nil && !errors.Is(err, ErrNotInstalled) {
		return nil, err
	}
	report := &Report{Hooks: []string{}, Notes: []string{}}
	if s.Program, err = r.lastingProgram(s.Program, report); err != nil {
		return nil, err
	}
	if err := r.recordRefs(ctx, s, &earlier, report); err != nil {
		return nil, err
	}
	if err := checkProgram(s.Program); err != nil {
		return nil, err
	}
	places, err := r.hookPlaces(ctx)
	if err != nil {
		return nil, err
	}
	hooks := hooksByFolder(places)
	for _, path := range slices.Sorted(maps.Keys(hooks)) {
		if err := r.installHooks(ctx, s, path, hooks[path], report); err != nil {
			return nil, fmt.Errorf("write the hooks in %s: %w; that folder and its parent must be writable, and core.hooksPath may name another", path, err)
		}
	}
	if err := r.prepareForManagers(ctx, s, places, report); err != nil {
		return nil, err
	}
	if err := r.excludeHuskyFiles(s.hookDirs); err != nil {
		report.notef("Git shows our hooks in .husky as untracked, but do not commit them: %v", err)
	}
	if unsent, _ := r.Unsent(ctx, s); len(unsent) > 0 { // ignore the error, because recordRefs has just read the same data
		report.notef("some updates since the first installation were not sent: `%s` sends them", r.Command("sync"))
	}
	if len(places) > 1 {
		report.notef("in a working copy, each commit leaves this machine at once with its content, even if you undo it or never push it")
	}
	return report, errors.Join(r.writeSettings(ctx, s), r.removeShortcuts())
}

// removeShortcuts deletes the files from which hook.sh concludes that it has nothing to send.
func (r *Repository) removeShortcuts() error {
	return errors.Join(os.RemoveAll(filepath.Join(r.StateDir(), "refs")), os.RemoveAll(filepath.Join(r.StateDir(), "last")))
}

// lastingProgram copies the program into the repository if `go run` built it, because `go run` deletes the program on exit.
func (r *Repository) lastingProgram(path string, report *Report) (string, error) {
	if !strings.Contains(filepath.ToSlash(path), "/go-build") {
		return path, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	copied := filepath.Join(r.StateDir(), "waystation"+filepath.Ext(path))
	report.notef("go run builds a temporary program, so the hooks run a copy, %s", copied)
	return copied, atomicfile.Replace(copied, f, 0o755)
}

// recordRefs adds newly watched refs to the ledger. Their existing commits count as history, which only a backfill sends.
func (r *Repository) recordRefs(ctx context.Context, s, earlier *Settings, report *Report) error {
	watched := earlier.prefixes()
	if s.Repo != earlier.Repo || !exists(filepath.Join(r.StateDir(), ledgerFile)) {
		if watched = nil; s.Repo == earlier.Repo {
			report.notef("the record of sent updates was lost, so workers may lack recent commits, and only a backfill sends them")
		}
		if err := createLedger(ctx, r.StateDir()); err != nil {
			return err
		}
	}
	l := &ledger{dir: r.StateDir()}
	return l.change(ctx, func() error {
		refs, err := r.refs(ctx, s.prefixes())
		for _, ref := range refs {
			if _, known := l.refs[ref.name]; err == nil && !known && !isBelowAny(ref.name, watched) {
				err = l.set(ref.name, refState{tip: ref.id, had: ref.id})
			}
		}
		if watched == nil && len(refs) > 0 { // suggest a backfill only at the first installation, because a later backfill rewinds the workers' branches
			report.notef("the history so far is not sent: if workers need it, `%s` sends each branch from its first commit", r.Command("backfill"))
		}
		return err
	})
}

// hookPlace is a folder in which Git looks for the hooks of one worktree. If the field worktree is empty, the hooks are for pushes.
type hookPlace struct{ dir, worktree string }

// isBelowGitFile reports whether the hook folder is below a .git that is a file, as in a linked worktree or a submodule. Git finds no hooks there.
func (p hookPlace) isBelowGitFile() bool {
	file := filepath.Join(p.worktree, ".git")
	return p.worktree != "" && isInside(p.dir, file) && textOf(file) != ""
}

func (r *Repository) gitFileProblem(p hookPlace) string {
	return fmt.Sprintf("commits in %s run no hook and are not sent, because core.hooksPath leads into .git, which is a file there: "+
		"unset core.hooksPath or make it absolute, and run `%s`", p.worktree, r.Command("install"))
}

// hooksByFolder returns the names of the hooks to write into each folder.
func hooksByFolder(places []hookPlace) map[string][]string {
	hooks := map[string][]string{places[0].dir: {PostReceive, referenceTransaction}}
	for _, p := range places[1:] {
		if p.isBelowGitFile() {
			continue
		}
		hooks[p.dir] = slices.Compact(slices.Sorted(slices.Values(append(hooks[p.dir], postCommit, referenceTransaction))))
	}
	return hooks
}

// hookPlaces returns the hook folder for pushes, followed by each worktree's hook folder. During a push, Git resolves a
// relative core.hooksPath against the Git folder. At other times, Git resolves it against the worktree.
func (r *Repository) hookPlaces(ctx context.Context) ([]hookPlace, error) {
	path, err := pathFrom(r.command(ctx, "", "rev-parse", "--git-path", "hooks"), r.GitDir)
	if err != nil {
		return nil, err
	}
	places := []hookPlace{{dir: path}}
	list, err := r.git(ctx, "worktree", "list", "--porcelain")
	if err != nil {
		return nil, err
	}
	dirs := []string{r.openedAt} // `git worktree list` omits the main worktree if the Git folder is outside it
	for line := range strings.Lines(list) {
		if dir, ok := strings.CutPrefix(line, "worktree "); ok {
			dirs = append(dirs, strings.TrimSuffix(dir, "\n"))
		}
	}
	for _, dir := range dirs {
		top, err := pathFrom(gitIn(ctx, dir, "rev-parse", "--show-toplevel"), dir)
		if err != nil {
			continue // the entry is a bare repository or a deleted worktree
		}
		if path, err = pathFrom(gitIn(ctx, dir, "rev-parse", "--git-path", "hooks"), dir); err != nil {
			return nil, err
		}
		if place := (hookPlace{path, top}); !slices.Contains(places, place) {
			places = append(places, place)
		}
	}
	return places, nil
}

func (r *Repository) installHooks(ctx context.Context, s *Settings, path string, names []string, report *Report) error {
	d, err := prepareHookDir(path)
	if err != nil {
		return err
	}
	if !isInside(string(d), r.GitDir) && !slices.Contains(s.hookDirs, string(d)) {
		s.hookDirs = append(s.hookDirs, string(d))
	}
	if _, err := d.setUser(r.GitDir, true); err != nil {
		return err
	}
	claimant := d.claimantOfPostCommit()
	for _, name := range names {
		switch _, _, ours := d.script(name); {
		case name == postCommit && claimant != "":
			report.notef("%s is left to %s: a commit of a program that runs no other hook is sent with the next update", d.path(name), claimant)
		case ours || !isTracked(ctx, d, name):
			err = errors.Join(err, d.install(name, report))
		case name == referenceTransaction: // warn only for this hook, because it can replace post-commit and post-receive
			report.notef("%s is tracked by Git and was left alone: to send its updates, make it run `waystation git hook %s`", d.path(name), name)
		}
	}
	return err
}

// isTracked reports whether Git tracks the hook's file. If such a hook were moved, the next commit would delete it for everybody.
func isTracked(ctx context.Context, d hookDir, name string) bool {
	return exists(d.path(name)) && gitIn(ctx, string(d), "ls-files", "--error-unmatch", "--", name).Run() == nil
}

// Uninstall restores the hooks, and removes the settings and the ledger. It leaves the outbox alone.
func (r *Repository) Uninstall(ctx context.Context, s *Settings) (*Report, error) {
	report := &Report{Hooks: []string{}, Notes: []string{}}
	places, err := r.hookPlaces(ctx)
	if err != nil {
		return nil, err
	}
	paths := []string{filepath.Join(r.GitDir, "hooks")}
	for _, p := range places {
		top := cmp.Or(p.worktree, r.GitDir)
		paths = append(paths, filepath.Join(top, husky9Dir), p.dir)
	}
	var dirs []hookDir
	add := func(path string) {
		if path, err := filepath.EvalSymlinks(path); err == nil && !slices.Contains(dirs, hookDir(path)) {
			dirs = append(dirs, hookDir(path))
		}
	}
	for _, path := range append(paths, s.hookDirs...) {
		if strings.HasSuffix(filepath.ToSlash(path), "/"+husky9Dir) {
			add(filepath.Dir(path)) // prepareForHusky also writes into the parent, which is the folder of husky 8
		}
		add(path)
	}
	for _, d := range dirs {
		others, err := d.setUser(r.GitDir, false)
		if len(others) > 0 {
			report.notef("the hooks in %s stay, because %s uses them; they ignore this repository", d, others[0])
		} else if err == nil {
			err = d.uninstall(report)
		}
		if err != nil {
			return nil, fmt.Errorf("restore the hooks in %s: %w", d, err)
		}
	}
	if _, err := r.Settings(ctx); !errors.Is(err, ErrNotInstalled) {
		if _, err := r.git(ctx, "config", "--local", "--remove-section", "waystation"); err != nil {
			return nil, err
		}
	}
	_, _ = r.git(ctx, "config", "--local", "--remove-section", configuredSection) // the command fails if the section is missing
	if unsent, _ := r.Unsent(ctx, s); len(unsent) > 0 {                           // ignore the error, because Uninstall must work with a damaged ledger
		report.notef("refs whose updates had not reached the outbox, and are not sent: %d", len(unsent))
	}
	return report, errors.Join(r.removeState(), r.excludeHuskyFiles(nil))
}

func (r *Repository) removeState() error {
	err := r.removeShortcuts()
	for _, name := range []string{ledgerFile, commitsFile, configuredFile, "lock", "backfill-lock", "waystation", "waystation.exe"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(r.StateDir(), name)))
	}
	_ = os.Remove(r.StateDir()) // the folder stays if it contains the outbox
	return err
}
