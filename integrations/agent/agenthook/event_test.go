package agenthook_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/agent/agenthook"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/secretfilter"
	"github.com/waystation/waystation/internal/testkit"
)

func quote(s string) string { return string(testkit.Must(json.Marshal(s))) }

func toolEvent(tool, input, response string) string {
	return fmt.Sprintf(`{"session_id":"s1","prompt_id":"p1","hook_event_name":"PostToolUse","tool_name":%q,"tool_input":%s,"tool_response":%s}`, tool, input, response)
}

func writeEvent(file, content string) string {
	return toolEvent("Write", fmt.Sprintf(`{"file_path":%s,"content":%s}`, quote(file), quote(content)), `{"type":"create","structuredPatch":[],"originalFile":null}`)
}

func packetOf(project, event string, private ...string) (client.Packet, error) {
	e, err := agenthook.ReadClaudeCode(strings.NewReader(event))
	if err != nil {
		return client.Packet{}, err
	}
	return e.Packet(agenthook.Options{Repo: "acme/api", Projects: []string{"", project}, Private: private})
}

// The test data has the hunks that Claude Code 2.1 reports for these edits.
func TestGitAppliesTheDiffOfAnEdit(t *testing.T) {
	for name, c := range map[string]struct{ before, after, hunks string }{
		"tabs.go": {
			"package a\n\nfunc f() int {\n\tx := 0\n\treturn 1\n}\n", "package a\n\nfunc f() int {\n\tx := 0\n\treturn 2\n}\n",
			`[{"oldStart":2,"oldLines":5,"newStart":2,"newLines":5,"lines":[" "," func f() int {","   x := 0","-  return 1","+  return 2"," }"]}]`,
		},
		"crlf.txt": {"a\r\nb\r\nc\r\n", "a\r\nB\r\nc\r\n", `[{"oldStart":1,"oldLines":3,"newStart":1,"newLines":3,"lines":[" a","-b","+B"," c"]}]`},
		"no end \"of\" line é": {
			"\tx\n\ty", "\tx\n\tz",
			`[{"oldStart":1,"oldLines":2,"newStart":1,"newLines":2,"lines":["   x","-  y","\\ No newline at end of file","+  z","\\ No newline at end of file"]}]`,
		},
		"escapes.go": {
			"\t\"a\\n\\\\\"\n\tb\\\n\tc\n", "\t\"a\\n\\\\\"\n\tb\\\n\td\n",
			`[{"oldStart":2,"oldLines":2,"newStart":2,"newLines":2,"lines":["   b\\","-  c","+  d"]}]`,
		},
		"crlf and escapes.txt": {"a\\r\r\nb\r\n", "a\\r\r\nB\r\n", `[{"oldStart":1,"oldLines":2,"newStart":1,"newLines":2,"lines":[" a\\r","-b","+B"]}]`},
		"was missing":          {"", "made\n", `[{"oldStart":1,"oldLines":0,"newStart":1,"newLines":1,"lines":["+made"]}]`},
		"was-empty":            {"", "made\n", `[{"oldStart":1,"oldLines":0,"newStart":1,"newLines":1,"lines":["+made"]}]`},
	} {
		project, mirror := t.TempDir(), t.TempDir()
		file := write(t, filepath.Join(project, "src", name), c.after)
		response := fmt.Sprintf(`{"originalFile":%s,"structuredPatch":%s}`, quote(strings.ReplaceAll(c.before, "\r", "")), c.hunks)
		p := testkit.Must(packetOf(project, toolEvent("Edit", `{"file_path":`+quote(file)+`}`, response)))
		copied := write(t, filepath.Join(mirror, "src", name), c.before)
		if name == "was missing" {
			testkit.NoError(t, os.Remove(copied))
		}
		git(t, mirror, string(p.Content), "apply")
		testkit.Equal(t, name, read(copied), c.after)
		if strings.Contains(string(p.Content), "package a") {
			t.Errorf("%s: the diff has more of the file than its hunk:\n%s", name, p.Content)
		}
	}
}

func TestGitAppliesTheDiffOfANewFile(t *testing.T) {
	project, mirror := t.TempDir(), t.TempDir()
	for name, content := range map[string]string{"a b/new\nline": "one\r\n\ttwo", "empty": "", "日本語.txt": "-- x\n\n"} {
		p := testkit.Must(packetOf(project, writeEvent(filepath.Join(project, name), content)))
		git(t, mirror, string(p.Content), "apply")
		testkit.Equal(t, name, read(filepath.Join(mirror, name)), content)
	}
}

func TestADiffHasNothingOfALaterChange(t *testing.T) {
	project := t.TempDir()
	file := write(t, filepath.Join(project, "f"), "formatted\n")
	response := `{"originalFile":"a\n","structuredPatch":[{"oldStart":1,"oldLines":1,"newStart":1,"newLines":1,"lines":["-a","+b"]}]}`
	p := testkit.Must(packetOf(project, toolEvent("Edit", `{"file_path":`+quote(file)+`}`, response)))
	testkit.Equal(t, "diff", string(p.Content), "diff --git a/f b/f\n--- a/f\n+++ b/f\n@@ -1,1 +1,1 @@\n-a\n+b\n")
}

func TestKindsAndMetadata(t *testing.T) {
	project := newRepository(t)
	worktree := filepath.Join(project, ".claude", "worktrees", "w")
	git(t, project, "", "worktree", "add", "-b", "fix/größe", worktree)
	const agent = "agent:claude-code "
	for event, want := range map[string]string{
		writeEvent(project+"/a/f", ""): "edit map[" + agent + "branch:main conversation:s1 path:a/f project:api tool:Write turn:p1] " +
			"diff --git a/a/f b/a/f\nnew file mode 100644\n",
		writeEvent(worktree+"/.env", "x"): "edit map[" + agent + "branch:fix/größe conversation:s1 omitted:private path:.env project:api tool:Write turn:p1] ",
		toolEvent("Write", `{"file_path":`+quote(project+"/f")+`,"content":"x"}`, `{"type":"update","structuredPatch":[]}`): "edit map[" + agent +
			"branch:main conversation:s1 omitted:unavailable path:f project:api tool:Write turn:p1] ",
		toolEvent("NotebookEdit", `{"notebook_path":`+quote(project+"/n.ipynb")+`,"cell_id":"c1","new_source":"print(2)"}`, `{"error":"","original_file":"all"}`): "cell-edit map[" +
			agent + "branch:main cell:c1 conversation:s1 mode:replace path:n.ipynb project:api tool:NotebookEdit turn:p1] print(2)",
		`{"hook_event_name":"Stop","transcript_path":"/t","cwd":` + quote(worktree) + `,"last_assistant_message":"Done.","new":[1]}`: "turn map[" + agent + "branch:fix/größe project:api] Done.",
		`{"hook_event_name":"SubagentStop","cwd":"/","agent_id":"a1","agent_type":"Plan"}`:                                           "subagent-turn map[" + agent + "branch:main project:api subagent:a1] ",
	} {
		p := testkit.Must(packetOf(project, event))
		testkit.Equal(t, event, fmt.Sprintf("%s %v %s", p.Kind, p.Metadata, p.Content), want)
		testkit.Equal(t, "the first copy of the hook wins", p.FirstWins, true)
	}
}

func TestOtherEventsAndFilesAreIgnored(t *testing.T) {
	project, other := t.TempDir(), t.TempDir()
	testkit.NoError(t, os.Symlink(other, filepath.Join(project, "link")))
	for _, event := range []string{
		"\ufeff" + `{"hook_event_name":"SessionStart"}`,
		`{"hook_event_name":"SubagentStop","agent_type":""}`,
		strings.Replace(writeEvent(project+"/f", "x"), "PostToolUse", "PreToolUse", 1),
		toolEvent("mcp__db__query", `{"content":7}`, `["rows"]`),
		toolEvent("Edit", `{"file_path":`+quote(project+"/f")+`}`, `{"staged":true}`),
		writeEvent(other+"/f", "x"), writeEvent(project+"/../f", "x"), writeEvent(project+"2/f", "x"), writeEvent(project+"/link/f", "x"),
	} {
		testkit.IsError(t, event, testkit.ErrorOf(packetOf(project, event)), agenthook.ErrIgnored)
	}
}

func TestSecretsStayOnTheMachine(t *testing.T) {
	project := t.TempDir()
	testkit.NoError(t, os.Symlink(write(t, filepath.Join(project, ".env"), ""), filepath.Join(project, "link")))
	write(t, filepath.Join(project, "envs", "live", "db.yaml"), "")
	testkit.NoError(t, os.Symlink("envs/live", filepath.Join(project, ".aws")))
	for name, private := range map[string]bool{
		".aws/db.yaml": true,
		"a/.ENV.local": true, "tls/server.key": true, ".git/config": true, "link": true, "a/b.secret": true, "config/prod/db.yaml": true,
		"environment.go": false, "config/dev/db.yaml": false,
	} {
		p := testkit.Must(packetOf(project, writeEvent(filepath.Join(project, name), "hunter2"), "*.secret", "./config/prod/"))
		if (p.Metadata["omitted"] == "private") != private || strings.Contains(string(p.Content), "hunter2") == private {
			t.Errorf("%s: %v %q", name, p.Metadata, p.Content)
		}
	}
	digits := strings.Repeat("0a", 24)
	if p := testkit.Must(packetOf(project, writeEvent(project+"/run.sh", apikey.Prefix+digits))); strings.Contains(string(p.Content), digits) {
		t.Errorf("the packet has a key: %s", p.Content)
	}
}

func TestPatternsThatWouldMatchNothingAreRefused(t *testing.T) {
	for _, pattern := range []string{"", ".", "[", "/home/ada/api/secrets", "~/api/secrets", "../secrets", "**/prod", "*.a,*.b", "*.{a,b}"} {
		if secretfilter.CheckPattern(pattern) == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

func TestInputLargerThanAPacketSaysSo(t *testing.T) {
	project := t.TempDir()
	head, tail, _ := strings.Cut(writeEvent(project+"/big", "CONTENT"), "CONTENT")
	for _, size := range []int64{8 << 20, 33 << 20} {
		end := strings.NewReader(tail)
		e := testkit.Must(agenthook.ReadClaudeCode(io.MultiReader(strings.NewReader(head), io.LimitReader(endless{}, size), end)))
		testkit.Equal(t, "unread bytes", end.Len(), 0)
		p := testkit.Must(e.Packet(agenthook.Options{Projects: []string{project}}))
		testkit.Prints(t, "packet", "edit big too-large 0", p.Kind, p.Metadata["path"], p.Metadata["omitted"], len(p.Content))
	}
}

func TestBadInputIsAnError(t *testing.T) {
	for event, want := range map[string]string{
		"": "is empty", "garbage": "not the JSON", `{"hook_event_name":"Stop"`: "not the JSON", "[]": "no hook_event_name", "{}": "no hook_event_name",
		toolEvent("Edit", "{}", "{}"): "names no file", writeEvent(strings.Repeat("/a", 3000), ""): "a path of more than",
	} {
		if _, err := packetOf(t.TempDir(), event); err == nil || errors.Is(err, agenthook.ErrIgnored) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: %v, want %s", event, err, want)
		}
	}
}

func FuzzEvent(f *testing.F) {
	f.Add(writeEvent("f", "a\nb"))
	f.Add(toolEvent("MultiEdit", `{"file_path":"f"}`, `{"structuredPatch":[{"oldStart":-9,"newStart":99,"lines":["","é","+","-"," "]}]}`))
	f.Add(`{"hook_event_name":"Stop","session_id":"` + strings.Repeat("é", 20000) + `"}`)
	f.Fuzz(func(t *testing.T, event string) {
		p, _ := packetOf(".", event)
		if size := len(fmt.Sprint(p.Metadata)); size > 16<<10 || strings.HasPrefix(p.Metadata["path"], "../") {
			t.Errorf("metadata of %d bytes: %.200v", size, p.Metadata)
		}
	})
}
