package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// A user who resends a packet that is a dead letter expects it to run again. It does not, so every
// way of sending says so.
func TestSendAgainWhatIsDead(t *testing.T) {
	e := startNode(t)
	send := func(output string) commandResult {
		return cli(t, "x", "send", "--repo", "a b", "--id", "build-7", "--output", output)
	}
	fail := func() {
		cli(t, "", "work", "--group", "ci", "--repos", "*", "--max", "1", "--", "sh", "-c", "exit 65").says(t, 0)
	}
	if r := send("text"); r.code != 0 || strings.Contains(r.err, "dead letter") {
		t.Fatalf("%+v", r)
	}
	if r := send("json"); r.code != 0 || strings.Contains(r.out+r.err, "dead") || !strings.Contains(r.out, `"duplicate":true`) {
		t.Errorf("a duplicate that waits: %+v", r)
	}
	fail()
	r := send("text")
	r.says(t, 0, "dead letter of group ci", "`dead redrive --group ci --repo 'a b' --sequence 1`")
	if r.out != "a b 1 build-7 duplicate\n" {
		t.Errorf("scripts read %q", r.out)
	}
	send("json").says(t, 0, `"dead_group":"ci"`, `"dead_sequence":"1"`)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+e.Addresses.HTTP+"/v1/repos/a%20b/packets", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Waystation-Packet-Id", "build-7")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), `"dead_group":"ci"`) {
		t.Errorf("over HTTP: %s, %v", body, err)
	}
	// After a redrive the packet has a new sequence, and fails again.
	cli(t, "", "dead", "redrive", "--group", "ci", "--repo", "a b", "--sequence", "1").says(t, 0, "redriven: 1")
	if r := send("text"); strings.Contains(r.err, "dead letter") {
		t.Errorf("while it waits again: %+v", r)
	}
	fail()
	send("text").says(t, 0, "--sequence 2`")
}
