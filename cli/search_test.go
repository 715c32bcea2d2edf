package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// wantOutput runs a command. It checks the exit code, and checks that the output matches a regular expression.
func wantOutput(t *testing.T, command string, code int, pattern string) []string {
	t.Helper()
	r := cli(t, "", strings.Fields(command)...)
	match := regexp.MustCompile(pattern).FindStringSubmatch(r.out + r.err)
	if r.code != code || match == nil {
		t.Fatalf("%s: %+v, want the code %d and %s", command, r, code, pattern)
	}
	return match
}

func TestSearch(t *testing.T) {
	startNode(t)
	mustRun(t, "a\x1b[2J\nTimeout here", "send", "--repo", "acme/api", "--id", "order-7")
	mustRun(t, "timeout", "send", "--repo", "acme/api")
	mustRun(t, "x", "send", "--repo", "acme/web")
	wantOutput(t, "search API", exitOK, `SEQUENCE\nacme/api +2 +2 +-\n$`)
	wantOutput(t, "search --id order-7", exitOK, `SEQUENCE\nacme/api +2 +2 +1\n$`)
	cursor := wantOutput(t, "search --prefix acme/ --limit 1", exitOK, `acme/api.*\n\nmore with --cursor (\S+)`)[1]
	wantOutput(t, "search --prefix acme/ --cursor "+cursor, exitOK, `SEQUENCE\nacme/web.*\n$`)
	wantOutput(t, "search --repo acme/api timeout --limit 1", exitOK, `\n1 +order-7 +content +a\x{FFFD}\[2J Timeout here\n\nmore with --cursor 2\n`)
	wantOutput(t, "search --repo acme/api nothing", exitOK, `found no match in 2 stored packets`)
	for _, command := range []string{"search", "search a b", "search --repo acme/api", "search --repo acme/api --id x y", "search a --limit 1001"} {
		wantOutput(t, command, exitUsage, `search|limit`)
	}
}

func TestDeadCommandsShareTheirFilter(t *testing.T) {
	e := startNode(t)
	node := connectTo(t, e.Addresses.GRPC)
	mustRun(t, "", "group", "create", "ci")
	for i, text := range []string{"timeout after 1 s", "timeout after 20 s", "no such user", "disk <full>"} {
		mustRun(t, "x", "send", "--repo", fmt.Sprint("r:", i))
		d := testkit.Must(node.Pull(t.Context(), &waystationv1.PullRequest{Group: "ci", WaitMs: 30_000})).GetDeliveries()[0]
		testkit.Must(node.Settle(t.Context(), &waystationv1.SettleRequest{Group: "ci", Settlements: []*waystationv1.Settlement{
			{RepoId: d.GetPacket().GetRepoId(), Sequence: 1, LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DEAD, Error: text},
		}}))
	}
	counted := wantOutput(t, "dead count --group ci", exitOK, `(?s)ERROR\n2 +rejected +(\S+) [^\n]*timeout after # s\n.*dead letters: 4. With --until (\S+),`)
	wantOutput(t, "dead list --group ci --error-text USER", exitOK, `ERROR\nr:2 .*\n$`)
	wantOutput(t, "dead list --group ci --since 2100-01-01T00:00:00Z", exitOK, `found no dead letters`)
	wantOutput(t, "dead export --group ci --error-group "+counted[1], exitOK, `exported: 2`)

	resp, err := http.Get("http://" + e.Addresses.HTTP + "/v1/groups/ci/dead?export=true&error_text=disk")
	testkit.NoError(t, err)
	defer resp.Body.Close()
	var page struct{ Lines string }
	testkit.NoError(t, json.Unmarshal(testkit.Must(io.ReadAll(resp.Body)), &page))
	wantOutput(t, "dead export --group ci --letter r:3:1 --letter r:2:9", exitOK, "^"+regexp.QuoteMeta(page.Lines)+`exported: 1`)

	for flags, want := range map[string]string{
		"--error-text= --all": "is empty", "--letter r": "acme/api:17", "--letter r:0:1 --repo r": "leave those out", "--until yesterday": "--older-than takes an age",
		"--until 1970-01-01T00:00:00Z": "want a time", "--until 2026-01-01T00:00:00Z --older-than 1h": "same bound", "--error-group timeout": "dead count",
	} {
		wantOutput(t, "dead discard --group ci "+flags, exitUsage, want)
	}
	wantOutput(t, "dead discard --group ci --until 2001-01-01T00:00:00Z", exitOK, `^discarded: 0`)
	wantOutput(t, "dead redrive --group ci --error-group "+counted[1]+" --until "+counted[2], exitOK, `^redriven: 2`)
	wantOutput(t, "dead discard --group ci --letter r:2:1", exitOK, `^discarded: 1`)
	wantOutput(t, "dead list --group ci", exitOK, `ERROR\nr:3 .*\n$`)
}
