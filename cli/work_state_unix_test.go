//go:build unix

package cli

import (
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestCommandChangesTheStateInItsFile(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --stateful --max-attempts 1").says(t, exitOK)
	for _, script := range []string{
		`printf a > "$F"`, `printf b >> "$F"; exit 1`, `printf c >> "$F"`, "true", `head -c 262145 /dev/zero > "$F"`,
		`printf d > "$F.new"; mv "$F.new" "$F"`, `rm "$F"`, "true",
	} {
		line(t, script, "send --repo r").says(t, exitOK)
	}
	r := cli(t, "", workScript("--group g --max 8", `F=$WAYSTATION_STATE_FILE; printf '[%s]' "$(cat "$F")"; eval "$(cat)"`)...)
	r.says(t, exitOK, "the state is too large")
	testkit.Equal(t, "states", r.out, "[][a][a][ac][ac][ac][d][]")
}

func TestServiceChangesTheStateInAHeader(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --stateful --max-attempts 1").says(t, exitOK)
	seen := make(chan string, 6)
	url := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		seen <- string(testkit.Must(base64.StdEncoding.DecodeString(r.Header.Get("Packet-State"))))
		if body := string(testkit.Must(io.ReadAll(r.Body))); body != "keep" {
			w.Header().Set("Packet-State", body)
		}
	})
	for _, answer := range []string{"YQ==", "keep", "not base64", strings.Repeat("YWFh", 3000), "", "keep"} {
		line(t, answer, "send --repo r").says(t, exitOK)
	}
	line(t, "", "work --group g --max 6 --forward "+url).says(t, exitOK, "not one value in base64", "--max-headers")
	for _, want := range []string{"", "a", "a", "a", "a", ""} {
		testkit.Equal(t, "state", <-seen, want)
	}
}
