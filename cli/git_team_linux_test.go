package cli

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestGitClonesOfATeamRewindNoBranch(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Listen = unusedAddr(t)
	serve(t, cfg)
	ada := gitHistory(t, "git checkout -qb main; git config user.email Ada@example.com")
	twin := gitHistory(t, "git checkout -qb main; git config user.email Ada@example.com; git remote add origin "+ada)
	install := func(dir string) string {
		r := cli(t, "", "git", "install", "-C", dir, "--team", "acme/api", "--addr", cfg.Listen)
		testkit.Equal(t, "warnings", r.err, "")
		return regexp.MustCompile(`acme/api/ada-\w{6}\b`).FindString(r.out)
	}
	first, second := install(ada), install(twin)
	testkit.Equal(t, "the name after another installation", install(twin), second)
	for _, step := range [][2]string{{ada, "commit 1; commit 2"}, {ada, "commit 3"}, {twin, "git fetch -q; git merge -q origin/main~"}} {
		withoutHooks(t, step[0], step[1])
		mustRun(t, "", "git", "sync", "-C", step[0])
	}
	r := cli(t, "", "work", "--addr", cfg.Listen, "--group", "g", "--repos", "*", "--max", "3", "--", "sh", "-c", "echo $WAYSTATION_REPO $WAYSTATION_META_SUBJECT")
	seen := map[string]string{}
	for _, line := range r.lines() {
		repo, subject, _ := strings.Cut(line, " ")
		seen[repo] += subject
	}
	testkit.Equal(t, "commits by repository", seen, map[string]string{first: "23", second: "2"})
}

func TestGitWarnsOfANameThatClonesMayShare(t *testing.T) {
	t.Parallel()
	dir, addr := gitHistory(t, "git remote add origin elsewhere; git init -q --bare mirror; git -C mirror remote add origin elsewhere"), unusedAddr(t)
	for _, step := range []struct {
		line  string
		warns bool
	}{
		{"install --repo r --addr " + addr, true},
		{"status", true},
		{"install --sole-sender", false},
		{"status", false},
		{"install --repo other", true},
		{"install --repo r --addr " + addr + " -C " + filepath.Join(dir, "mirror"), false},
	} {
		name, flags, _ := strings.Cut(step.line, " ")
		r := cli(t, "", append([]string{"git", name, "-C", dir}, strings.Fields(flags)...)...)
		r.says(t, exitOK)
		testkit.Equal(t, step.line, strings.Contains(r.err, "--team"), step.warns)
	}
}

func TestGitInstallInACloneAsksAtATerminal(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		typed             string
		installed, warned bool
	}{{"\n", false, false}, {"y\n", true, false}, {"\x04", true, true}} { // the last is Ctrl-D, which gives no answer
		dir := gitHistory(t, "git remote add origin elsewhere")
		master, terminal := openTerminal(t)
		cmd := exec.CommandContext(t.Context(), os.Args[0], "git", "install", "-C", dir, "--repo", "r", "--addr", unusedAddr(t))
		cmd.Stdin, cmd.Stderr, cmd.SysProcAttr = terminal, terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
		testkit.NoError(t, cmd.Start())
		terminal.Close()
		testkit.Must(bufio.NewReader(master).ReadString('?'))
		testkit.Must(master.WriteString(c.typed))
		testkit.Equal(t, "success", cmd.Wait() == nil, c.installed)
		r := cli(t, "", "git", "status", "-C", dir)
		testkit.Equal(t, "installed and warned", []bool{r.code == exitOK, strings.Contains(r.err, "--team")}, []bool{c.installed, c.warned})
	}
}
