//go:build unix

package cli

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
)

const turnEvent = `{"hook_event_name":"Stop","session_id":"s1","last_assistant_message":"All done."}`

// installedAgent holds the JSON output of `agent install`, and the environment in which it ran.
type installedAgent struct {
	Settings, Outbox, Command string
	env                       map[string]string
}

func installAgent(t *testing.T, args ...string) installedAgent {
	t.Helper()
	a := installedAgent{env: map[string]string{"XDG_STATE_HOME": t.TempDir(), "CLAUDE_CONFIG_DIR": t.TempDir()}}
	r := cliEnv(t, "", a.env, append([]string{"agent", "install", "--output", "json"}, args...)...)
	if err := json.Unmarshal([]byte(r.out), &a); err != nil {
		t.Fatalf("install: %+v", r)
	}
	return a
}

// runLine runs the installed hook command in a shell, with the given program substituted for waystation.
func (a installedAgent) runLine(t *testing.T, program string) (unread int) {
	t.Helper()
	_, args, _ := strings.Cut(a.Command, " agent hook ")
	hook := exec.Command("/bin/sh", "-c", "{ "+program+" "+args)
	event := strings.NewReader(strings.Repeat(" ", 1<<20) + turnEvent) // the event is larger than a pipe's buffer
	hook.Stdin = event
	if out, err := hook.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("the agent is disturbed: %v: %s", err, out)
	}
	return event.Len()
}

func TestAgentHookSendsToTheInstalledDestination(t *testing.T) {
	startNode(t)
	mustRun(t, "", "namespace", "create", "team")
	a := installAgent(t, "--repo", "acme/api", "--user", "--namespace", "team")
	testkit.Equal(t, "settings", a.Settings, filepath.Join(a.env["CLAUDE_CONFIG_DIR"], "settings.json"))
	agents := map[string]string{"WAYSTATION_NAMESPACE": "not a name", "WAYSTATION_ADDR": unusedAddr(t)}
	testkit.Equal(t, "hook", cliEnv(t, turnEvent, agents, "agent", "hook", "--repo", "acme/api", "--outbox", a.Outbox), commandResult{})

	if r := cliEnv(t, "", a.env, "agent", "uninstall", "--user"); !strings.Contains(r.out, "holds packets (1)") {
		t.Errorf("uninstall with a waiting packet: %+v", r)
	}
	mustRun(t, "", "outbox", "flush", a.Outbox)
	testkit.Equal(t, "content", cli(t, "", "work", "--namespace", "team", "--group", "g", "--repos", "*", "--max", "1", "--", "cat").out, "All done.")
	cliEnv(t, "", a.env, "agent", "uninstall", "--user")
	testkit.IsError(t, "the empty outbox", testkit.ErrorOf(os.Stat(a.Outbox)), os.ErrNotExist)
}

func TestAgentsEventAboveTheNamespacesLimitArrivesWithoutContent(t *testing.T) {
	startNode(t)
	mustRun(t, "", "namespace", "create", "small", "--max-packet-bytes", "64KiB")
	a := installAgent(t, "--repo", "r", "--user", "--namespace", "small")
	mustRun(t, strings.Replace(turnEvent, "All done.", strings.Repeat("x ", 1<<16), 1), "agent", "hook", "--repo", "r", "--outbox", a.Outbox)
	mustRun(t, "", "outbox", "flush", a.Outbox)
	cli(t, "", "tail", "r", "--namespace", "small", "--output", "json").says(t, exitOK, "too-large")
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("boom") }

func TestAgentHookFailsSilentlyAndLeavesANote(t *testing.T) {
	t.Parallel()
	a := installAgent(t, "--repo", "r", "--dir", t.TempDir(), "--addr", unusedAddr(t))
	neverClosed, w := io.Pipe()
	defer w.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	check := func(ctx context.Context, in io.Reader, flag, want string) {
		t.Helper()
		var out testkit.Buffer
		code := Main(ctx, command.Streams{In: in, Out: &out, Err: &out}, []string{"--output=text", "agent", "hook", "--repo=r", "--outbox", a.Outbox, flag})
		if shown := cli(t, "", "outbox", a.Outbox); code != exitOK || out.String() != "" || !strings.Contains(shown.out, want) {
			t.Errorf("%s: exit code %d, output %q, outbox %+v", want, code, out.String(), shown)
		}
	}
	check(t.Context(), strings.NewReader(turnEvent), "--nope", "--nope")
	check(t.Context(), strings.NewReader(turnEvent), "--omit=[", "--omit")
	check(t.Context(), strings.NewReader("garbage"), "--dir=.", "not the JSON")
	check(t.Context(), panickingReader{}, "--dir=.", "panic: boom")
	check(ended, neverClosed, "--dir=.", "no complete event")
	mustRun(t, "", "outbox", "set", a.Outbox, "--max-packets", "1")
	check(t.Context(), io.MultiReader(strings.NewReader(turnEvent), neverClosed), "--dir=.", "1 packet")
	check(t.Context(), strings.NewReader(turnEvent), "--dir=.", "full")

	testkit.Equal(t, "unread bytes", a.runLine(t, filepath.Join(t.TempDir(), "removed")), 0)
	if r := cli(t, "", "outbox", a.Outbox); !strings.Contains(r.out, "exit code 127") {
		t.Errorf("after the program was removed: %+v", r)
	}
	if r := cli(t, "garbage", "agent", "hook", "--repo=r", "--outbox", a.Outbox, "--verbose"); r.code != exitFailure || !strings.Contains(r.err, "not the JSON") {
		t.Errorf("--verbose: %+v", r)
	}
	testkit.NoError(t, os.RemoveAll(a.Outbox))
	a.runLine(t, "false")
}

func TestAgentInstallKeepsEarlierOmissions(t *testing.T) {
	t.Parallel()
	args := []string{"--repo", "r", "-C", t.TempDir(), "--addr", unusedAddr(t)}
	installAgent(t, append(args, "--omit", "it's *", "--omit", "config/prod")...)
	a := installAgent(t, append(args, "--omit", "new", "--omit", "config/prod")...)
	if want := ` --omit=config/prod '--omit=it'\''s *' --omit=new ||`; !strings.Contains(a.Command, want) {
		t.Errorf("want %s in %s", want, a.Command)
	}
}

func TestInstalledAgentHookKeepsNamesAsText(t *testing.T) {
	t.Parallel()
	const name = "-it's $(a) `b` \"c\" #*"
	project, got := filepath.Join(testkit.Must(filepath.EvalSymlinks(t.TempDir())), name), filepath.Join(t.TempDir(), "args")
	testkit.NoError(t, os.Mkdir(project, 0o700))
	a := installAgent(t, "--repo="+name, "--dir", project, "--omit", "*.x", "--addr", unusedAddr(t))
	a.runLine(t, `printf >'`+got+`' '%s\n'`)
	testkit.Equal(t, "arguments", string(testkit.Must(os.ReadFile(got))), "--repo="+name+"\n--outbox="+a.Outbox+"\n--dir="+project+"\n--omit=*.x\n")
}

func TestAgentHookFallsBackToThePathOrFailsTheOutbox(t *testing.T) {
	t.Parallel()
	a, bin := installAgent(t, "--repo", "r", "--dir", t.TempDir(), "--addr", unusedAddr(t)), t.TempDir()
	run := func(setup string) {
		hook := exec.Command("/bin/sh", "-c", setup+"; PATH=$PWD; "+strings.Replace(a.Command, testkit.Must(os.Executable()), "/gone", 1))
		hook.Dir, hook.Stdin = bin, strings.NewReader(turnEvent)
		testkit.NoError(t, hook.Run())
	}
	run(`echo 'read -r event; echo "$3 $event" >got' >waystation; chmod +x waystation`)
	testkit.Equal(t, "call", string(testkit.Must(os.ReadFile(filepath.Join(bin, "got")))), "--repo=r "+turnEvent+"\n")
	mustRun(t, "", "outbox", "flush", a.Outbox)
	run("rm waystation")
	for _, command := range []string{"show", "flush"} {
		cli(t, "", "outbox", command, a.Outbox).says(t, exitFailure, "was removed", "last-failure to clear")
	}
}
