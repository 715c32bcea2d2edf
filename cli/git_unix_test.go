//go:build unix

package cli

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// gitHistory creates a Git working copy, runs a script in it, and returns its path. In the script, `commit NAME` commits all files.
func gitHistory(t *testing.T, script string) string {
	t.Helper()
	if os.Getenv("GIT_DIR") != "" {
		t.Skip("GIT_DIR would direct the commands to another repository")
	}
	cmd := exec.Command("sh", "-ec", `git init -q; git config core.hooksPath "$PWD/.git/hooks"
		commit() { git add -A; git -c user.name=Ada -c user.email=ada@example.com commit -q --allow-empty -m "$1"; }; `+script)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cmd.Dir
}

func TestGitBackfillThroughASmallOutboxToANodeWithASmallLimit(t *testing.T) {
	startNode(t, func(c *config.Config) { c.Limits.ContentBytes = 4096 })
	dir := gitHistory(t, "commit a; commit b; seq 5000 > large; commit c; commit d; commit e")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "acme/api")
	mustRun(t, "", "outbox", "set", filepath.Join(dir, ".git/waystation/outbox"), "--max-packets", "2")
	testkit.Equal(t, "first", cli(t, "", "git", "backfill", "-C", dir), commandResult{out: "sent 5 packets; no history is left to send\n"})
	testkit.Equal(t, "again", cli(t, "", "git", "backfill", "-C", dir).out, "sent 0 packets; no history is left to send\n")
	r := cli(t, "", "work", "--group", "g", "--repos", "*", "--max", "5", "--", "sh", "-c", "echo $WAYSTATION_META_SUBJECT $WAYSTATION_META_FORMAT $WAYSTATION_META_TOO_LARGE")
	testkit.Equal(t, "packets", r.lines(), []string{"a diff", "b diff", "c none true", "d diff", "e diff"})

	mustRun(t, "", "git", "uninstall", "-C", dir)
	testkit.IsError(t, "the state", testkit.ErrorOf(os.Stat(filepath.Join(dir, ".git/waystation"))), os.ErrNotExist)
}

func TestGitBackfillStopsAtRefusedPackets(t *testing.T) {
	startNode(t, func(c *config.Config) { c.Limits.MetadataPairs = 2 })
	dir := gitHistory(t, "commit a")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r")
	cli(t, "", "git", "backfill", "-C", dir).says(t, exitFailure, "set aside", "stored 1 packet")
	cli(t, "", "git", "backfill", "-C", dir).says(t, exitFailure, "retry or drop them first")
}

// A hook is killed after storing a packet, but before updating the ledger. The next hook must store the packet with the same position.
func TestGitPacketThatIsStoredAgainHasTheSamePosition(t *testing.T) {
	t.Parallel()
	dir := gitHistory(t, "commit a")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", unusedAddr(t))
	ledger := filepath.Join(dir, ".git/waystation/ledger")
	gitHistory(t, "git -C "+command.ShellWord(dir)+" -c core.hooksPath=/dev/null tag v1")
	mustRun(t, "", "git", "hook", "-C", dir, "post-commit")
	beforeKill, _, _ := strings.Cut(string(testkit.Must(os.ReadFile(ledger))), "\nstored ")
	testkit.NoError(t, os.WriteFile(ledger, []byte(beforeKill+"\n"), 0o600))
	mustRun(t, "", "git", "hook", "-C", dir, "post-commit")
	var positions []string
	for _, path := range testkit.Must(filepath.Glob(filepath.Join(dir, ".git/waystation/outbox/waiting/*"))) {
		var p waystationv1.CodePacket
		testkit.NoError(t, proto.Unmarshal(testkit.Must(os.ReadFile(path))[8:], &p))
		positions = append(positions, p.GetPosition().String())
	}
	testkit.Equal(t, "positions", positions, []string{positions[0], positions[0]})
}

func TestGitInstallAgainRedirectsAndReordersNothing(t *testing.T) {
	t.Parallel()
	dir, other, addr := gitHistory(t, "commit a"), gitHistory(t, "commit b"), unusedAddr(t)
	first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	install := func(dir string, flags ...string) commandResult {
		return cli(t, "", append([]string{"git", "install", "-C", dir, "--repo", "r"}, flags...)...)
	}
	install(dir, "--addr", addr, "--namespace", "acme").says(t, exitOK)
	install(dir, "--tls=false").says(t, exitOK, addr+", namespace acme")
	elsewhere := map[string]string{option.AddrVariable: unusedAddr(t)}
	cliEnv(t, "", elsewhere, "git", "install", "-C", dir).says(t, exitOK, addr+", namespace acme", "only flags change")
	install(dir, "--outbox", first).says(t, exitOK, addr+", namespace acme")
	install(other, "--outbox", first, "--namespace", "other").says(t, exitFailure, "another namespace")
	install(other, "--outbox", first).says(t, exitOK, addr+", namespace acme")
	mustRun(t, "waits", "send", "--outbox", first, "--repo", "r")
	install(dir, "--outbox", second).says(t, exitFailure, "outbox flush")
}

func TestGitInstallInAFolderWithADollar(t *testing.T) {
	t.Parallel()
	dir := gitHistory(t, "git init -q --bare 'a$b'; git -C 'a$b' config core.hooksPath hooks")
	mustRun(t, "", "git", "install", "-C", filepath.Join(dir, "a$b"), "--repo", "r", "--addr", unusedAddr(t))
}

var gitCommits = flag.Int("git-commits", 40, "length of the history that TestGitBackfillSurvivesAnOutage sends")

func TestGitBackfillSurvivesAnOutage(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Listen = unusedAddr(t)
	dir := gitHistory(t, fmt.Sprintf(`for n in $(seq %d); do
		printf 'commit refs/heads/main\ncommitter Ada <a@b> 1 +0000\ndata <<.\n%%s\n.\nM 644 inline file\ndata <<.\n%%s\n.\n' $n $n
	done | git fast-import --quiet`, *gitCommits))
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r", "--addr", cfg.Listen)
	mustRun(t, "", "outbox", "set", filepath.Join(dir, ".git/waystation/outbox"), "--max-packets", strconv.Itoa(*gitCommits/4))
	if r := cli(t, "", "git", "backfill", "-C", dir, "--timeout", "100ms"); r.code == exitOK || !strings.Contains(r.err, "continues when you run it again") {
		t.Fatalf("without a node: %+v", r)
	}
	serve(t, cfg)
	var out, errs testkit.Buffer
	for _, args := range [][]string{{"git", "backfill", "-C", dir}, {"tail", "r", "--from", "1", "--output", "json", "--addr", cfg.Listen}} {
		if Main(t.Context(), command.Streams{Out: &out, Err: &errs, Getenv: variables(t, nil)}, args) != exitOK { // avoid cli(), which times out after a minute
			t.Fatalf("%v: %s", args, errs.String())
		}
	}
	subjects := regexp.MustCompile(`"subject": ?"(\d+)"`).FindAllStringSubmatch(out.String(), -1)
	testkit.Equal(t, "packets", len(subjects), *gitCommits)
	for i, subject := range subjects {
		if subject[1] != strconv.Itoa(i+1) {
			t.Fatalf("packet %d has commit %s", i+1, subject[1])
		}
	}
}

func TestGitMistakesGetAdvice(t *testing.T) {
	t.Parallel()
	dir, addr := gitHistory(t, "git config core.hooksPath /dev/null"), map[string]string{option.AddrVariable: unusedAddr(t)}
	for line, want := range map[string]string{
		"install":                           "--repo is required",
		"install --repo r --team r":         "replaces --repo",
		"install --repo r --format patch":   "want diff or bundle",
		"install --repo r --refs main":      "such as refs/heads/main",
		"install --repo r --max-bytes 9MiB": "want 1 byte to 8MiB",
		"install --repo r -C " + dir + "/x": "run the command in a Git repository",
		"install --repo r":                  "core.hooksPath may name another",
		"backfill":                          "run `waystation git install` first",
		"hook pre-push":                     "want one of: post-commit, ",
		"hook post-receive":                 "want OLD NEW REF",
	} {
		name, flags, _ := strings.Cut(line, " ")
		r := cliEnv(t, "--all\n", addr, append([]string{"git", name, "-C", dir}, strings.Fields(flags)...)...)
		if r.code == exitOK || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", line, r)
		}
	}
	testkit.IsError(t, "what a failed installation leaves", testkit.ErrorOf(os.Stat(filepath.Join(dir, ".git/waystation"))), os.ErrNotExist)
}
