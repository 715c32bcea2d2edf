package gitsend

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waystation/waystation/integrations/work/checkout"
	"github.com/waystation/waystation/internal/shell"
)

// Repository is a bare repository, or a working copy with all its linked worktrees.
type Repository struct {
	// GitDir is the absolute path of the folder that contains the refs and the configuration.
	GitDir string

	openedAt string
	env      []string
}

// Open finds the repository that git would use in the folder dir.
func Open(ctx context.Context, dir string) (*Repository, error) {
	gitDir, err := findGitDir(ctx, dir)
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("the program git is not on the PATH: install Git")
	}
	if err != nil && strings.Contains(err.Error(), "safe.directory") {
		return nil, fmt.Errorf("the repository belongs to another user: run the command as its owner, with `sudo -u USER` (%w)", err)
	}
	if err == nil {
		gitDir, err = filepath.EvalSymlinks(gitDir)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: run the command in a Git repository, or name one with -C", err)
	}
	return newRepository(gitDir, dir), nil
}

// OpenGitDir opens the repository in the given Git folder, ignoring environment variables such as GIT_DIR.
func OpenGitDir(ctx context.Context, gitDir string) (*Repository, error) {
	r := newRepository(gitDir, gitDir)
	r.openedAt = r.path()
	// Run git once without GIT_DIR, because Git skips its ownership check when GIT_DIR is set.
	check := gitIn(ctx, r.openedAt, "rev-parse")
	check.Env = slices.DeleteFunc(slices.Clone(r.env), func(entry string) bool { return strings.HasPrefix(entry, "GIT_DIR=") })
	_, err := outputOf(check)
	return r, err
}

func newRepository(gitDir, dir string) *Repository {
	r := &Repository{GitDir: gitDir, openedAt: dir}
	r.env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains([]string{"GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_CONFIG", "GIT_DIFF_OPTS"}, name)
	})
	// Point Git to an index that does not exist. Otherwise diff-tree would read the whole index, and apply the attributes in it.
	r.env = append(r.env, "GIT_DIR="+gitDir, "GIT_NO_REPLACE_OBJECTS=1", "GIT_INDEX_FILE="+filepath.Join(r.StateDir(), "no-index"))
	return r
}

// path returns the repository's folder, without a final .git element.
func (r *Repository) path() string {
	if filepath.Base(r.GitDir) == ".git" {
		return filepath.Dir(r.GitDir)
	}
	return r.GitDir
}

// Command returns a `waystation git` command line for this repository, for use in messages.
func (r *Repository) Command(name string) string {
	return "waystation git " + name + " -C " + shell.Quote(r.path())
}

// IsInstalled reports whether a folder is a Git folder that has a ledger.
func IsInstalled(gitDir string) bool {
	return exists(filepath.Join(gitDir, "HEAD")) && exists(filepath.Join(stateDirOf(gitDir), ledgerFile))
}

func findGitDir(ctx context.Context, dir string) (string, error) {
	if dir == "." && os.Getenv("GIT_DIR") == "." && !exists("commondir") { // a push runs hooks in the Git folder, so no search is needed
		return filepath.Abs(dir)
	}
	return pathFrom(gitIn(ctx, dir, "rev-parse", "--git-common-dir"), dir)
}

// StateDir returns the folder that contains the ledger and the default outbox.
func (r *Repository) StateDir() string { return stateDirOf(r.GitDir) }

func stateDirOf(gitDir string) string { return filepath.Join(gitDir, "waystation") }

// gitIn returns a git command that finds its repository in the same way as if a user ran git in dir.
func gitIn(ctx context.Context, dir string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...)
}

// pathFrom runs a command that prints a path, and returns the absolute path. A relative path is resolved against the given folder.
func pathFrom(cmd *exec.Cmd, dir string) (string, error) {
	out, err := outputOf(cmd)
	path := strings.TrimSuffix(out, "\n")
	if err != nil || filepath.IsAbs(path) {
		return filepath.Clean(path), err
	}
	if dir, err = filepath.Abs(dir); err == nil {
		dir, err = filepath.EvalSymlinks(dir) // resolve links first, because the printed path may begin with ".."
	}
	return filepath.Join(dir, path), err
}

func (r *Repository) command(ctx context.Context, input string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir, cmd.Env = r.GitDir, r.env
	if input != "" {
		cmd.Stdin = strings.NewReader(input)
	}
	return cmd
}

func (r *Repository) git(ctx context.Context, args ...string) (string, error) {
	return outputOf(r.command(ctx, "", args...))
}

func outputOf(cmd *exec.Cmd) (out string, err error) {
	err = stream(cmd, func(from io.Reader) (bool, error) {
		all, err := io.ReadAll(from)
		out = string(all)
		return false, err
	})
	return out, err
}

// stream passes the command's output to the callback. If the callback stops early, the command is killed.
func stream(cmd *exec.Cmd, read func(io.Reader) (stopped bool, err error)) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("run git: %w", err)
	}
	if stopped, err := read(out); stopped || err != nil {
		_ = cmd.Process.Kill() // ignore the error, because the process may have exited already
		_ = cmd.Wait()
		return err
	}
	if err := cmd.Wait(); err != nil {
		return &gitError{cause: err, message: strings.Join(strings.Fields(stderr.String()), " ")}
	}
	return nil
}

// gitError reports that git was started and did not succeed.
type gitError struct {
	cause   error
	message string
}

func (e *gitError) Error() string {
	return "git: " + cmp.Or(strings.TrimPrefix(e.message, "fatal: "), e.cause.Error())
}

func (e *gitError) Unwrap() error { return e.cause }

// exitCode returns git's exit code, or -1 if git was killed or the error has another cause.
func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}

type ref struct{ name, id string }

// refs lists the refs that have one of the prefixes. The branch of HEAD comes first, and the other refs are sorted by name.
func (r *Repository) refs(ctx context.Context, prefixes []string) ([]ref, error) {
	out, err := r.git(ctx, append([]string{"for-each-ref", "--format=%(HEAD)%(objectname) %(refname)"}, prefixes...)...)
	var list []ref
	for line := range strings.Lines(out) {
		id, name, _ := strings.Cut(strings.TrimSuffix(line[1:], "\n"), " ")
		if line[0] == '*' {
			list = slices.Insert(list, 0, ref{name, id})
		} else {
			list = append(list, ref{name, id})
		}
	}
	return list, err
}

// isDamaged reports whether a ref has a file that Git cannot read, as after a power failure.
func (r *Repository) isDamaged(name string) bool {
	data, err := os.ReadFile(filepath.Join(r.GitDir, name))
	if err != nil {
		return errors.Is(err, os.ErrPermission)
	}
	text := strings.TrimSpace(string(data))
	return !checkout.IsObjectID(text) && !strings.HasPrefix(text, "ref:")
}

// isRenaming reports whether Git is renaming or copying a branch, for which it moves the reflog aside. Git deletes the branch with the
// new name, runs the hook, and only then creates that branch again. So a branch that is missing now may be back in a moment.
func (r *Repository) isRenaming() bool {
	return exists(filepath.Join(r.GitDir, "logs", "refs", ".tmp-renamed-log"))
}

// isZero reports whether the id is empty or all zeros, which means that a ref does not exist.
func isZero(id string) bool { return strings.Trim(id, "0") == "" }

// zeroLike returns an all-zero id that is as long as the given id. Git uses such an id for a missing ref.
func zeroLike(id string) string { return strings.Repeat("0", len(id)) }

func isSHA256(id string) bool { return len(id) == 64 }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
