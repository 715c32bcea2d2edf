//go:build unix

package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// agentProject creates a working copy that has one commit, runs a script in it, and returns its path.
func agentProject(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("/bin/sh", "-ec", "git init -q; git -c user.name=Ada -c user.email=ada@example.com commit -q --allow-empty -m first; "+script)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cmd.Dir
}

type hookPacket struct {
	Metadata map[string]string
	Content  string
}

// hook runs the installed command for an agent that was started in dir. The command's arguments must not contain spaces.
func (a installedAgent) hook(t *testing.T, dir, event string) (p hookPacket) {
	t.Helper()
	_, line, _ := strings.Cut(strings.ReplaceAll(a.Command, "'", ""), " agent hook ")
	line, _, _ = strings.Cut(line, " ||")
	a.env["CLAUDE_PROJECT_DIR"] = dir
	r := cliEnv(t, event, a.env, strings.Fields("agent hook --verbose --output=json "+line)...)
	if err := json.Unmarshal([]byte(r.out), &p); err != nil {
		t.Fatalf("hook: %+v", r)
	}
	return p
}

func agentWrites(file, content string) string {
	return fmt.Sprintf(`{"hook_event_name":"PostToolUse","tool_use_id":"t1","tool_name":"Write","tool_input":{"file_path":%q,"content":%q}}`, file, content)
}

// wantOmitted simulates an agent that writes each file, and checks the packet's reason for omitting the content.
func (a installedAgent) wantOmitted(t *testing.T, dir, content string, reasons map[string]string) {
	t.Helper()
	for name, want := range reasons {
		if p := a.hook(t, dir, agentWrites(filepath.Join(dir, name), content)); p.Metadata["omitted"] != want || (p.Content == "") != (want != "") {
			t.Errorf("%s in %s: %q, want omitted=%s", name, filepath.Base(dir), p, want)
		}
	}
}

func TestAgentPatternsCountFromTheTopOfTheRepository(t *testing.T) {
	t.Parallel()
	top := agentProject(t, "git init -q config/prod/module; git worktree add -q w; mkdir w/config; ln -s config link")
	a := installAgent(t, "--repo=r", "--user", "--omit=config/prod", "--omit=dev/own", "--addr", unusedAddr(t))
	for _, dir := range []string{"config", "w/config", "link"} {
		a.wantOmitted(t, filepath.Join(top, dir), "x", map[string]string{"prod/db": "private", "dev/own": "private", "dev/db": ""})
	}
	for _, dir := range []string{top + "/config/prod", top + "/config/prod/module", t.TempDir() + "/.aws"} {
		a.wantOmitted(t, dir, "x", map[string]string{"db": "private"})
	}
}

func TestAgentWithholdsIgnoredFilesAndCredentials(t *testing.T) {
	t.Parallel()
	top := agentProject(t, `printf '*.local\n!shared.local\n/build/\n/w\n/alias\n' >.gitignore; echo mine >>.git/info/exclude
		mkdir build src broken; touch tracked.local; git add -f tracked.local; git worktree add -q w
		ln -s build link; ln -s src alias; ln -s src open; echo 'gitdir: gone' >broken/.git`)
	args, token := []string{"--repo=r", "-C", top, "--addr", unusedAddr(t)}, "ghp_"+strings.Repeat("a1", 18)
	a := installAgent(t, args...)
	a.wantOmitted(t, top, "x", map[string]string{
		"a.local": "ignored", ":(a) é.local": "ignored", "build/new/f": "ignored", "mine": "ignored", "w/mine": "ignored", "link/f": "ignored", "alias/f": "ignored",
		"config/secrets.yml": "private", "terraform.tfstate": "private", ".dev.vars": "private", ".env-prod": "private", "id_ed25519_deploy": "private",
		"shared.local": "", "tracked.local": "", "w/f": "", "open/f": "", "secrets.go": "", "broken/f": "unchecked",
	})
	if r := cli(t, "", "outbox", a.Outbox); !strings.Contains(r.out, "--allow-ignored") {
		t.Errorf("the outbox does not show that Git failed: %+v", r)
	}
	a.wantOmitted(t, top, token, map[string]string{"f": "credential"})

	a = installAgent(t, append(args, "--allow-ignored", "--allow=.env.example", "--allow=testdata", "--omit=real")...)
	a.wantOmitted(t, top, "x", map[string]string{"a.local": "", "broken/f": "", ".env.example": "", ".env": "private"})
	a.wantOmitted(t, top, token, map[string]string{"a.local": "credential", "testdata/f": "", "testdata/real": "private"})
}

func TestAgentEventIsStoredOnceWithSeveralInstallations(t *testing.T) {
	startNode(t)
	top := agentProject(t, "git worktree add -q w")
	dir := filepath.Join(top, "w")
	agents := []installedAgent{installAgent(t, "--repo=r", "-C", dir), installAgent(t, "--repo=r", "-C", top, "--omit=prod"), installAgent(t, "--repo=r", "--user")}
	turn := fmt.Sprintf(`{"hook_event_name":"Stop","prompt_id":"p1","cwd":%q}`, dir) // another hook can make a turn end twice
	for _, event := range []string{agentWrites(dir+"/f", "x"), turn, agentWrites(dir+"/prod", "x"), turn} {
		first := agents[0].hook(t, dir, event)
		for _, a := range agents[1:] {
			testkit.Equal(t, "packet", a.hook(t, dir, event), first)
		}
	}
	for _, a := range agents {
		mustRun(t, "", "outbox", "flush", a.Outbox)
	}
	testkit.Equal(t, "packets", strings.Count(cli(t, "", "tail", "r", "--output=json").out, "\n"), 4)
}

// The tool responses in this test have the format of Claude Code 2.1.
func TestAgentDiffAppliesToEmptyFilesAndMixedLineEnds(t *testing.T) {
	t.Parallel()
	const abc = `{"type":"update","originalFile":"a\nb\nc\n","structuredPatch":[{"oldStart":1,"oldLines":3,"newStart":1,"newLines":3,"lines":`
	dir := t.TempDir()
	a, file := installAgent(t, "--repo=r", "-C", dir, "--addr", unusedAddr(t)), filepath.Join(dir, "f")
	for _, c := range []struct {
		tool, before, after, response string
		announced                     bool // a PreToolUse event precedes the edit; older installations do not receive that event
	}{
		{"Write", "", "a\n", `{"type":"create"}`, true},
		{"Write", "", "a\n", `{"type":"create"}`, false},
		{"Write", "a\r\nb\nc\r\n", "a\r\nB\nc\r\n", abc + `["-a","-b","-c","+a\r","+B","+c\r"]}]}`, false},
		{"Edit", "a\nb\r\nc\r\n", "a\nB\r\nc\r\n", abc + `[" a","-b","+B"," c"]}]}`, false},
		{"Write", "a\nb\r\nc\r\n", "a\nB\nc\n", abc + `[" a","-b","+B"," c"]}]}`, true},
		{"Write", "a\r\n", "a\n", `{"type":"update","originalFile":"a\n"}`, true},
	} {
		event := fmt.Sprintf(`{"tool_name":%q,"tool_input":{"file_path":%q,"content":%q},"hook_event_name":`, c.tool, file, c.after)
		if testkit.NoError(t, os.WriteFile(file, []byte(c.before), 0o600)); c.announced {
			a.hook(t, dir, event+`"PreToolUse"}`)
		}
		testkit.NoError(t, os.WriteFile(file, []byte(c.after), 0o600))
		diff := a.hook(t, dir, event+`"PostToolUse","tool_response":`+c.response+"}").Content
		testkit.NoError(t, os.WriteFile(file, []byte(c.before), 0o600))
		apply := exec.Command("git", "-C", dir, "apply")
		apply.Stdin, apply.Env = strings.NewReader(diff), []string{"GIT_CONFIG_NOSYSTEM=1"}
		if out, _ := apply.CombinedOutput(); string(testkit.Must(os.ReadFile(file))) != c.after {
			t.Errorf("%q to %q: %q: %s", c.before, c.after, diff, out)
		}
	}
}

func TestAgentEventIsStoredOnceAlthoughItsIDIsForgotten(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	dir := agentProject(t, "true")
	agent := installAgent(t, "--repo=r", "-C", dir)
	agent.hook(t, dir, agentWrites(dir+"/f", "x"))
	mustRun(t, "", "outbox", "flush", agent.Outbox)
	stored := testkit.Must(node.LookupPacket(t.Context(), &waystationv1.LookupPacketRequest{RepoId: "r", Sequence: 1}))
	// Without the id, only the position makes another outbox's copy a duplicate.
	late := &waystationv1.CodePacket{RepoId: "r", Position: &waystationv1.Position{Producer: stored.GetPacket().GetPacket().GetPacketId(), Epoch: 1, Sequence: 1}}
	testkit.Equal(t, "duplicate", testkit.Must(node.Publish(t.Context(), &waystationv1.PublishRequest{Packet: late})).GetReceipt().GetDuplicate(), true)
}
