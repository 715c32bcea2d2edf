//go:build unix

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
)

// withoutHooks runs a script in dir with Git's hooks disabled. The script can use the same helpers as in gitHistory.
func withoutHooks(t *testing.T, dir, script string) {
	t.Helper()
	gitHistory(t, "cd "+command.ShellWord(dir)+`; git() { command git -c core.hooksPath=/dev/null "$@"; }; `+script)
}

func TestGitSyncSendsWhatStatusShowsAndNoHistory(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Listen = unusedAddr(t)
	serve(t, cfg)
	dir := gitHistory(t, "git checkout -qb main; commit a; commit b; git branch gone; git branch quiet")
	box := filepath.Join(dir, ".git/waystation/outbox")
	cli(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", cfg.Listen).says(t, exitOK)
	mustRun(t, "", "outbox", "set", box, "--max-packets", "1")
	cli(t, "", "git", "status", "-C", dir).says(t, exitOK, "live for commits", cfg.Listen)

	withoutHooks(t, dir, "commit c; git branch -qD gone; git tag v1")
	cli(t, "", "git", "status", "-C", dir).says(t, exitFailure, "refs/heads/main", "refs/tags/v1", "refs/heads/gone and 2 other refs", "git sync")
	cli(t, "", "outbox", box).says(t, exitFailure, "NOT SENT", "refs/tags/v1")
	cli(t, "", "outbox", "flush", box).says(t, exitFailure, "git sync")
	cli(t, "", "git", "sync", "-C", dir).says(t, exitOK, "sent 3 packets")
	cli(t, "", "git", "sync", "-C", dir).says(t, exitOK, "sent 0 packets")
	cli(t, "", "git", "status", "-C", dir, "--output", "json").says(t, exitOK, `"unsent":[]`)
	mustRun(t, "", "outbox", "flush", box)
	r := cli(t, "", "work", "--addr", cfg.Listen, "--group", "g", "--repos", "*", "--max", "3", "--", "sh", "-c", "echo $WAYSTATION_META_REF $WAYSTATION_META_SUBJECT")
	testkit.Equal(t, "packets", r.lines(), []string{"refs/heads/gone", "refs/heads/main c", "refs/tags/v1 c"})
}

func TestGitAdviceForAMissedUpdateIsSync(t *testing.T) {
	t.Parallel()
	dir, box := gitHistory(t, "commit a"), filepath.Join(t.TempDir(), "shared")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", unusedAddr(t), "--outbox", box)
	mustRun(t, "", "outbox", "set", box, "--max-packets", "1")
	withoutHooks(t, dir, "git tag v1; git tag v2")
	for _, args := range [][]string{{"git", "hook", "-C", dir, "post-commit"}, {"git", "install", "-C", dir}, {"outbox", box}} {
		if r := cli(t, "", args...); !strings.Contains(r.out+r.err, "git sync") || strings.Contains(r.out+r.err, "backfill") {
			t.Errorf("%v: %+v", args, r)
		}
	}
	cli(t, "", "git", "status", "-C", dir).says(t, exitFailure, "updates of refs/tags/v2 were", "no process sends them")
	cli(t, "", "git", "uninstall", "-C", dir).says(t, exitOK, "are not sent: 1")
	cli(t, "", "outbox", box).says(t, exitOK)
}

func TestGitStatusFindsWhatInstallMends(t *testing.T) {
	t.Parallel()
	dir, addr := gitHistory(t, "commit a"), unusedAddr(t)
	cli(t, "", "git", "status", "-C", dir).says(t, exitFailure, "sends nothing")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", addr)
	for _, fault := range [][2]string{
		{"chmod -x .git/hooks/reference-transaction", "is not executable"},
		{"echo : > .git/hooks/reference-transaction", "the hook of another program"},
		{"git config core.hooksPath .githooks", "core.hooksPath"},
		{"git worktree add -q --detach linked", "linked/.githooks/reference-transaction is missing"},
		{"git config waystation.program /gone", "cannot run the program"},
		{"rm -r .git/waystation", "has no ledger"},
	} {
		withoutHooks(t, dir, "git config hook.waystation.enabled false; "+fault[0])
		cli(t, "", "git", "status", "-C", dir).says(t, exitFailure, fault[1])
		mustRun(t, "", "git", "install", "-C", dir, "--addr", addr)
		cli(t, "", "git", "status", "-C", dir).says(t, exitOK)
	}
}

func TestGitInstallInAWorkingCopySaysThatCommitsLeave(t *testing.T) {
	t.Parallel()
	dir := gitHistory(t, "git init -q --bare bare; git -C bare config core.hooksPath hooks")
	for name, want := range map[string]bool{".": true, "bare": false} {
		r := cli(t, "", "git", "install", "-C", filepath.Join(dir, name), "--repo", "r", "--addr", unusedAddr(t))
		r.says(t, exitOK)
		testkit.Equal(t, name, strings.Contains(r.out, "even if you undo it"), want)
	}
}

func TestGitCommandsOfRootActAsTheOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("it needs root")
	}
	t.Parallel()
	dir := testkit.Must(os.MkdirTemp("", "owner")) // avoid t.TempDir, because other users cannot access it
	t.Cleanup(func() { os.RemoveAll(dir) })
	run := func(uid uint32, script string) commandResult {
		cmd := exec.Command("sh", "-ec", script, testkit.Must(os.Executable()), unusedAddr(t))
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "SUDO_UID=54321"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, _ := cmd.CombinedOutput()
		return commandResult{code: cmd.ProcessState.ExitCode(), out: string(out)}
	}
	run(0, `chmod 755 .; mkdir -m 700 private; install "$0" ws; ln ws private; git init -q --bare repo; chown -R 54321:54321 repo`).says(t, exitOK)
	run(0, `private/ws git install -C repo --repo r --addr $1`).says(t, exitFailure, "cannot run the program")
	run(0, `./ws git install -C repo --repo r --addr $1; ./ws outbox set repo/waystation/outbox --max-packets 5`).says(t, exitOK)
	testkit.Equal(t, "root's files", run(0, "find repo -user 0").out, "")
	run(54321, "./ws git status -C repo").says(t, exitOK)
	run(0, "chown -R 0 repo/waystation; ./ws git install -C repo").says(t, exitFailure, "chown -R 54321")
}

func TestGitInstallExplainsAWorktreeThatCanHaveNoHooks(t *testing.T) {
	t.Parallel()
	dir := gitHistory(t, "commit a; git config core.hooksPath .git/hooks; git config hook.waystation.enabled false; git worktree add -q linked")
	cli(t, "", "git", "install", "-C", dir+"/linked", "--repo", "r", "--addr", unusedAddr(t)).says(t, exitOK, "unset core.hooksPath")
	cli(t, "", "git", "status", "-C", dir).says(t, exitFailure, "live for commits", "unset core.hooksPath")
	withoutHooks(t, dir, "git config --unset core.hooksPath")
	mustRun(t, "", "git", "install", "-C", dir)
	mustRun(t, "", "git", "status", "-C", dir)
}

func TestGitUninstallSaysWhichHooksItRestored(t *testing.T) {
	t.Parallel()
	dir := testkit.Must(filepath.EvalSymlinks(gitHistory(t, "commit a; mkdir -p .git/hooks; echo : > .git/hooks/post-receive")))
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", unusedAddr(t))
	r := cli(t, "", "git", "uninstall", "-C", dir)
	r.says(t, exitOK, "restored "+dir+"/.git/hooks/post-receive", "removed "+dir+"/.git/hooks/reference-transaction")
	testkit.Equal(t, "mentions", strings.Count(r.out, "post-receive"), 1)
}
