package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestShortSpellingsOfJSONOutput(t *testing.T) {
	want := line(t, "", "version --output json")
	for _, guess := range []string{"version --json", "version -o json", "version -ojson", "--json version", "-o json version"} {
		testkit.Equal(t, guess, line(t, "", guess), want)
	}
	line(t, "", "key --json generate").says(t, exitOK, `{"`)
	testkit.Equal(t, "turned off", line(t, "", "version --json=false"), line(t, "", "version"))
	line(t, "", "version --json=id").says(t, exitUsage, `--json "id": want true or false`)
	line(t, "", "work --group g --json -- true").says(t, exitUsage, "--output json")
	everyCommand(func(words ...string) {
		cli(t, "", append(words, "--json", "-o", "json", "--help")...).says(t, exitOK)
	})
}

func TestDelayWorksOrNamesTheRightFlag(t *testing.T) {
	startNode(t)
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "send --repo r --delay 1h").says(t, exitOK)
	line(t, "", "retry r --group g").says(t, exitOK, "1 delay")
	line(t, "x", "call --repo r --group g --delay 1h").says(t, exitUsage, "1h0m0s is not shorter than --wait")
	everyCommand(func(words ...string) {
		r := cli(t, "", append(words, "--delay", "1h", "--help")...)
		if !strings.Contains(r.out+r.err, "--deliver-after") {
			t.Errorf("%v: %+v", words, r)
		}
	})
}

func TestTextIsTheContent(t *testing.T) {
	c, dir := dialed(t, startNode(t).Addresses.GRPC), t.TempDir()
	line(t, "unread", "send --repo r --text hello").says(t, exitOK, "r 1")
	mustRun(t, "unread", "send", "--repo", "r", "--text", "two words", "--outbox", dir)
	mustRun(t, "", "outbox", "flush", dir)
	testkit.Equal(t, "contents", outboxContents(t, c, "r"), []string{"hello", "two words"})

	line(t, "", "group create g --start latest").says(t, exitOK)
	startCommand(t, "work", "--group", "g", "--keep-output", "--", "cat")
	testkit.Equal(t, "result", line(t, "unread", "call --repo r --group g --text echo").out, "echo")

	line(t, "unread", "schedule create s --cron @yearly --repo r --text first").says(t, exitOK)
	line(t, "unread", "schedule set s --kind k --json").says(t, exitOK, `"Zmlyc3Q="`)
	line(t, "unread", "schedule set s --text second --json").says(t, exitOK, `"c2Vjb25k"`)

	for _, sender := range []string{"send --repo a", "call --repo a --group g", "schedule set s"} {
		line(t, "", sender+" --text two words").says(t, exitUsage, `both --text and "words"`, "in quotes")
		line(t, "", sender+" --text=").says(t, exitUsage, "--text has no value")
		if r := line(t, "", sender+" hello"); r.code == exitOK || !strings.Contains(r.err, "with --text or on standard input") {
			t.Errorf("%s hello: %+v", sender, r)
		}
	}
}

func TestADelayBeyondTheRetentionNamesTheRemedy(t *testing.T) {
	const remedy, send = "`namespace set --retention`", "send --repo r --deliver-after 14d"
	node, dir := startNode(t), t.TempDir()
	line(t, "x", send).says(t, exitFailure, remedy)
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "call --repo r --group g --follow --deliver-after 14d").says(t, exitFailure, remedy)
	mustRun(t, "x", append(strings.Fields(send), "--outbox", dir)...)
	cli(t, "", "outbox", "flush", dir).says(t, exitFailure)
	cli(t, "", "outbox", dir).says(t, exitFailure, remedy)

	body := `{"packets": [{"repo_id": "r", "deliver_after": "336h"}]}`
	req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+node.Addresses.HTTP+"/v1/packets", strings.NewReader(body)))
	req.Close, req.Header = true, http.Header{"Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	testkit.NoError(t, err)
	defer resp.Body.Close()
	if answer := string(testkit.Must(io.ReadAll(resp.Body))); !strings.Contains(answer, remedy) {
		t.Errorf("HTTP: %s", answer)
	}

	line(t, "", "namespace set --retention 15d").says(t, exitOK)
	awaitOut(t, func(string) bool { return true }, strings.Fields(send)...)
}
