//go:build unix

package cisteps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

const zeros = "0000000000000000000000000000000000000000"

// forge is the Git repository that the CI jobs clone.
type forge struct {
	t   *testing.T
	dir string
}

func newForge(t *testing.T) *forge {
	f := &forge{t, t.TempDir()}
	f.git("init", "--quiet", "--initial-branch=main")
	return f
}

func (f *forge) git(args ...string) string {
	f.t.Helper()
	return git(f.t, f.dir, "", args...)
}

func git(t *testing.T, dir, input string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", append([]string{"-c", "user.name=Zoë Łukasz", "-c", "user.email=zoe@example.com"}, args...)...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(input)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("git %q: %v: %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// commit writes a file on the current branch, and returns the new commit.
func (f *forge) commit(file, content string) string {
	f.t.Helper()
	write(f.t, filepath.Join(f.dir, file), content)
	f.git("add", "--all")
	f.git("commit", "--quiet", "--allow-empty", "--message", "Change "+file)
	return f.git("rev-parse", "HEAD")
}

// advance adds n empty commits to the main branch, and returns the last commit.
func (f *forge) advance(n int) string {
	f.t.Helper()
	const commit = "commit refs/heads/main\ncommitter A <a@example.com> 1700000000 +0000\ndata 0\n"
	git(f.t, f.dir, fmt.Sprintf("%sfrom %s\n\n%s", commit, f.git("rev-parse", "main"), strings.Repeat(commit+"\n", n-1)), "fast-import", "--quiet")
	return f.git("rev-parse", "main")
}

// clone makes a shallow clone of a commit, as a CI runner does.
func (f *forge) clone(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	git(t, dir, "", "init", "--quiet")
	git(t, dir, "", "remote", "add", "origin", "file://"+f.dir)
	git(t, dir, "", "fetch", "--quiet", "--depth=1", "origin", commit)
	git(t, dir, "", "checkout", "--quiet", commit)
	return dir
}

// checkDiff checks that applying the diff to the base commit gives the tree of the given commit. An empty base means the empty tree.
func (f *forge) checkDiff(t *testing.T, base, diff, commit string) {
	t.Helper()
	if base == "" {
		base = "--empty"
	}
	git(t, f.dir, "", "read-tree", base)
	if diff != "" {
		git(t, f.dir, diff, "apply", "--cached", "--whitespace=nowarn")
	}
	testkit.Equal(t, "the tree after the diff", git(t, f.dir, "", "write-tree"), git(t, f.dir, "", "rev-parse", commit+"^{tree}"))
}
