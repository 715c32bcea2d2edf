package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/version"
)

func TestSend(t *testing.T) {
	startNode(t)
	a, b := file(t, "a", "first"), file(t, "b", "")
	r := cli(t, "", "send", "--repo", "acme/api", a, b, a)
	if r.code != 0 || !slices.Equal(r.lines(), []string{"acme/api 1", "acme/api 2", "acme/api 3"}) {
		t.Fatalf("files: %+v", r)
	}
	r = cli(t, "piped", "send", "--repo", "acme/api", "--id", "x", "--priority", "high", "--kind", "diff", "--meta", "branch=main", "--meta", "a=b=c")
	if r.code != 0 || r.out != "acme/api 4 x\n" {
		t.Errorf("standard input: %+v", r)
	}
	if r = cli(t, "piped", "send", "--repo", "acme/api", "--id", "x", "--kind", "diff", "-"); r.code != 0 || r.out != "acme/api 4 x duplicate\n" {
		t.Errorf("resend: %+v", r)
	}
	r = cli(t, "other", "send", "--repo", "acme/api", "--id", "x", "--first-wins", "--output", "json")
	var receipt map[string]any
	if err := json.Unmarshal([]byte(r.out), &receipt); err != nil || receipt["sequence"] != "4" || receipt["content_differs"] != true {
		t.Errorf("JSON: %+v", r)
	}
	r = cli(t, "", "tail", "acme/api", "--output", "json", "--from", "4")
	var packet struct {
		Content  []byte
		Priority string
		Kind     string
		Metadata map[string]string
	}
	if err := json.Unmarshal([]byte(r.out), &packet); err != nil || string(packet.Content) != "piped" || packet.Priority != "HIGH" ||
		packet.Kind != "diff" || packet.Metadata["branch"] != "main" || packet.Metadata["a"] != "b=c" {
		t.Errorf("what arrived: %+v %v", r, err)
	}
	for name, x := range map[string]struct {
		args []string
		code int
		want string
	}{
		"no repository":    {[]string{"send", a}, 2, "--repo"},
		"empty repository": {[]string{"send", "--repo", "", a}, 2, "--repo"},
		"one id for two":   {[]string{"send", "--repo", "r", "--id", "x", a, b}, 2, "--id"},
		"priority":         {[]string{"send", "--repo", "r", "--priority", "urgent", a}, 2, "--priority"},
		"metadata":         {[]string{"send", "--repo", "r", "--meta", "x", a}, 2, "--meta"},
		"output":           {[]string{"send", "--repo", "r", "--output", "xml", a}, 2, "--output"},
		"flag":             {[]string{"send", "--nope"}, 2, "--nope"},
		"no such file":     {[]string{"send", "--repo", "r", "/no/such/file"}, 2, "/no/such/file"},
		"too large":        {[]string{"send", "--repo", "r", file(t, "big", strings.Repeat("x", 8<<20+1))}, 2, "content"},
	} {
		if r := cli(t, "", x.args...); r.code != x.code || !strings.Contains(r.err, x.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
	// All files are checked before the first is sent.
	r = cli(t, "", "send", "--repo", "partly", a, "/no/such/file", b, "/nor/this")
	if r.code != 2 || r.out != "" || strings.Count(r.err, "\n") != 2 || !strings.Contains(r.err, "/nor/this") {
		t.Errorf("files that do not exist: %+v", r)
	}
	if r = cli(t, "", "repo", "partly"); r.code != 1 {
		t.Errorf("something was sent: %+v", r)
	}
}

func TestWork(t *testing.T) {
	startLocalNode(t)
	for _, content := range []string{"exit 65", "good", "exit 3"} {
		args := []string{"send", "--repo", "acme/" + strings.Fields(content)[0], "--id", content, "--meta", "branch=main", "--meta", "Path=evil", "--meta", "PATH=worse", "--meta", "a-b=c", "--meta", "ld preload=x"}
		mustRun(t, content, args...)
	}
	mustRun(t, "", "group", "create", "ci", "--max-attempts", "5", "--order-policy", "skip")
	out := filepath.Join(t.TempDir(), "seen")
	t.Setenv("WAYSTATION_META_STALE", "of a packet around us")
	if r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--exit-when-empty", "--concurrency", "2", "--", testkit.Must(os.Executable()), childFlag, out); r.code != 0 || !strings.Contains(r.err, "exit status") {
		t.Fatalf("%+v", r)
	}
	data, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	count := make(map[string]int)
	for _, line := range strings.Split(strings.TrimSpace(string(data)), "\n") {
		var s commandInput
		if err := json.Unmarshal([]byte(line), &s); err != nil {
			t.Fatal(err)
		}
		count[s.Content]++
		want := map[string]string{
			"WAYSTATION_REPO": "acme/" + strings.Fields(s.Content)[0], "WAYSTATION_PACKET_ID": s.Content, "WAYSTATION_GROUP": "ci",
			"WAYSTATION_ATTEMPT": fmt.Sprint(count[s.Content]), "WAYSTATION_META_BRANCH": "main", "WAYSTATION_META_PATH": "worse", "WAYSTATION_META_A_B": "c",
			"WAYSTATION_METADATA_JSON": `{"PATH":"worse","Path":"evil","a-b":"c","branch":"main","ld preload":"x"}`, "PATH": os.Getenv("PATH"),
		}
		for k, v := range want {
			if s.Env[k] != v {
				t.Errorf("%s: %s is %q, want %q", s.Content, k, s.Env[k], v)
			}
		}
		for k := range s.Env {
			if strings.HasPrefix(k, "WAYSTATION_META_") && want[k] == "" {
				t.Errorf("%s: %s is set", s.Content, k)
			}
		}
		if s.Env["WAYSTATION_LEASE_TOKEN"] == "" || s.Env["WAYSTATION_SEQUENCE"] == "" {
			t.Errorf("%s: %v", s.Content, s.Env)
		}
	}
	if count["good"] != 1 || count["exit 65"] != 1 || count["exit 3"] != 5 {
		t.Errorf("attempts: %v", count)
	}
	r := cli(t, "", "dead", "list", "--group", "ci", "--output", "json")
	var page struct {
		Dead []struct {
			PacketID  string `json:"packet_id"`
			Reason    string
			LastError string `json:"last_error"`
		}
	}
	if err := json.Unmarshal([]byte(r.out), &page); err != nil || len(page.Dead) != 2 {
		t.Fatalf("dead letters: %+v", r)
	}
	for _, d := range page.Dead {
		want := map[string]string{"exit 65": "rejected", "exit 3": "attempts"}[d.PacketID]
		if d.Reason != want || !strings.Contains(d.LastError, "because it says so") {
			t.Errorf("dead letter: %+v", d)
		}
	}
	if r := cli(t, "", "dead", "list", "--group", "ci"); r.code != 0 || len(r.lines()) != 3 {
		t.Errorf("dead letters: %+v", r)
	}
	if r := cli(t, "", "dead", "list", "--group", "ci", "--older-than", "1h"); r.code != 0 || len(r.lines()) != 1 {
		t.Errorf("dead letters of an hour ago: %+v", r)
	}
	if r := cli(t, "", "dead", "list", "--group", "ci", "--newer-than", "1h"); r.code != 0 || len(r.lines()) != 3 {
		t.Errorf("dead letters of the last hour: %+v", r)
	}
	if r := cli(t, "", "dead", "redrive", "--group", "ci", "--older-than", "1h"); r.code != 0 || r.out != "redriven: 0\n" {
		t.Errorf("redrive of an hour ago: %+v", r)
	}
	if r := cli(t, "", "dead", "redrive", "--group", "ci", "--reason", "attempts", "--rate", "100"); r.code != 0 || r.out != "redriven: 1\n" {
		t.Errorf("redrive: %+v", r)
	}
	if r := cli(t, "", "dead", "discard", "--group", "ci", "--all", "--yes", "--output", "json"); r.code != 0 || !strings.Contains(r.out, `"discarded":"1"`) {
		t.Errorf("discard: %+v", r)
	}
	if r := cli(t, "", "dead", "list", "--group", "ci"); r.code != 0 || len(r.lines()) != 1 {
		t.Errorf("dead letters that are left: %+v", r)
	}
}

func TestWorkEndsAfterMax(t *testing.T) {
	startNode(t)
	for range 3 {
		mustRun(t, "x", "send", "--repo", "acme/api")
	}
	out := filepath.Join(t.TempDir(), "seen")
	mustRun(t, "", "work", "--group", "ci", "--repos", "*", "--max", "2", "--", testkit.Must(os.Executable()), childFlag, out)
	data, err := os.ReadFile(out)
	if err != nil || strings.Count(string(data), "\n") != 2 {
		t.Errorf("%v %s", err, data)
	}
}

func TestLooking(t *testing.T) {
	e := startNode(t)
	for i := range 12 {
		mustRun(t, fmt.Sprintf("packet %d\n\x1b[31m", i), "send", "--repo", "acme/api")
	}
	r := cli(t, "", "status")
	if r.code != 0 || !strings.Contains(r.out, "waystation") || !strings.Contains(r.out, "2, 0 without a leader") || !strings.Contains(r.out, e.Addresses.GRPC) {
		t.Errorf("status: %+v", r)
	}
	r = cli(t, "", "status", "--output", "json")
	var cluster struct {
		Nodes []struct{ ID string }
	}
	if err := json.Unmarshal([]byte(r.out), &cluster); err != nil || cluster.Nodes[0].ID != e.NodeID {
		t.Errorf("status: %+v", r)
	}
	if r = cli(t, "", "repo", "acme/api"); r.code != 0 || !strings.Contains(r.out, "head        12") {
		t.Errorf("repo: %+v", r)
	}
	if r = cli(t, "", "repo", "acme/api", "--output", "json"); r.code != 0 || !strings.Contains(r.out, `"head":"12"`) {
		t.Errorf("repo: %+v", r)
	}
	if r = cli(t, "", "repo", "acme/none"); r.code != 1 || !strings.Contains(r.err, "repo_id") {
		t.Errorf("no such repo: %+v", r)
	}
	r = cli(t, "", "tail", "acme/api")
	if r.code != 0 || len(r.lines()) != 10 || !strings.HasPrefix(r.lines()[0], "3\t") || !strings.HasPrefix(r.lines()[9], "12\t") {
		t.Errorf("tail: %+v", r)
	}
	if strings.ContainsRune(r.out, 0x1b) {
		t.Error("a packet drives the terminal")
	}
	if r = cli(t, "", "tail", "-n", "2", "acme/api"); len(r.lines()) != 2 {
		t.Errorf("tail -n 2: %+v", r)
	}
	if r = cli(t, "", "tail", "acme/none"); r.code != 1 {
		t.Errorf("tail of nothing: %+v", r)
	}
	for _, addr := range []string{e.Addresses.GRPC, e.Addresses.HTTP, "http://" + e.Addresses.HTTP} {
		if r = cli(t, "", "repo", "acme/api", "--addr", addr); r.code != 0 {
			t.Errorf("--addr %s: %+v", addr, r)
		}
		if r = cliEnv(t, "", map[string]string{"WAYSTATION_ADDR": addr}, "repo", "acme/api"); r.code != 0 {
			t.Errorf("WAYSTATION_ADDR=%s: %+v", addr, r)
		}
	}
	if r = cli(t, "x", "send", "--repo", "other", "--addr", e.Addresses.HTTP); r.code != 0 {
		t.Errorf("send to the HTTP address: %+v", r)
	}
}

func TestUsageAndReach(t *testing.T) {
	isolate(t)
	t.Chdir(t.TempDir()) // no node nearby
	nobody := unusedAddr(t)
	for name, x := range map[string]struct {
		args []string
		code int
		want string // on standard error, or output when the code is 0
	}{
		"help":               {[]string{"help", "node"}, 0, "--data-dir"},
		"help command":       {[]string{"help", "commands"}, 0, "Commands (each has its own --help):"},
		"help of a command":  {[]string{"send", "--help"}, 0, "--repo"},
		"help of work":       {[]string{"work", "-h"}, 0, "-- CMD"},
		"help of dead":       {[]string{"dead", "--help"}, 0, "--group"},
		"version":            {[]string{"version"}, 0, version.String()},
		"version as a flag":  {[]string{"--version"}, 0, version.String()},
		"version as JSON":    {[]string{"version", "--output", "json"}, 0, `"version":"` + version.String()},
		"unknown command":    {[]string{"serv"}, 2, "serv"},
		"misspelt command":   {[]string{"statsu"}, 2, "did you mean status?"},
		"serve":              {[]string{"serve"}, 2, "give no subcommand"},
		"group what":         {[]string{"group"}, 2, "want one of"},
		"group else":         {[]string{"group", "x"}, 2, "unknown command"},
		"group set nothing":  {[]string{"group", "set"}, 2, "want one group"},
		"help of group":      {[]string{"group", "--help"}, 0, "group set GROUP"},
		"help of group set":  {[]string{"group", "set", "--help"}, 0, "--order-policy"},
		"redrive nothing":    {[]string{"dead", "redrive", "--group", "ci"}, 2, "--all"},
		"redrive one of all": {[]string{"dead", "redrive", "--group", "ci", "--sequence", "3"}, 2, "--repo"},
		"discard of nobody":  {[]string{"dead", "discard", "--all"}, 2, "--group"},
		"discard by age":     {[]string{"dead", "discard", "--group", "ci", "--newer-than", "1h", "--addr", nobody}, 3, nobody},
		"dead what":          {[]string{"dead"}, 2, "want one of"},
		"dead else":          {[]string{"dead", "x"}, 2, "unknown command"},
		"dead without group": {[]string{"dead", "list"}, 2, "--group"},
		"work without group": {[]string{"work", "--", "true"}, 2, "--group"},
		"work without CMD":   {[]string{"work", "--group", "g"}, 2, "want a command"},
		"work, no dashes":    {[]string{"work", "--group", "g", "x", "--", "true"}, 2, "before --"},
		"work, no such CMD":  {[]string{"work", "--group", "g", "--", "/no/such/command"}, 2, "/no/such/command"},
		"repo without one":   {[]string{"repo"}, 2, "one repository"},
		"tail without one":   {[]string{"tail"}, 2, "one repository"},
		"bad address":        {[]string{"status", "--addr", "nowhere"}, 2, "HOST:PORT"},
		"nobody there":       {[]string{"status", "--addr", nobody}, 3, nobody},
		"bad settings":       {[]string{"--partitions", "0", "--lease", "1ms"}, 2, "--lease"},
		"beyond loopback":    {[]string{"--listen", "0.0.0.0:0"}, 2, "--insecure"},
		"work as JSON":       {[]string{"work", "--group", "g", "--output", "json", "--", "true"}, 2, "--output json"},
		"number":             {[]string{"work", "--group", "g", "--concurrency", "x", "--", "true"}, 2, `--concurrency "x": want a whole number`},
		"flags before":       {[]string{"--output=json", "version"}, 0, `"version":"`},
		"address before":     {[]string{"--output", "json", "--addr", nobody, "status"}, 3, nobody},
		"before a family":    {[]string{"--addr", nobody, "group", "--output", "json", "list"}, 3, nobody},
		"before no command":  {[]string{"--addr", nobody}, 2, "needs a command"},
		"unknown flag":       {[]string{"--nope"}, 2, "--nope"},
	} {
		r := cli(t, "", x.args...)
		text := r.err
		if x.code == 0 {
			text = r.out
		}
		if r.code != x.code || !strings.Contains(text, x.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
