//go:build unix

package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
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
	for _, x := range []struct{ packets, states, says string }{{"2", "[][a]", ""}, {"3", "[a][ac][ac]", "the state is too large"}, {"3", "[ac][d][]", ""}} {
		r := cli(t, "", workScript("--group g --max "+x.packets, `F=$WAYSTATION_STATE_FILE; printf '[%s]' "$(cat "$F")"; eval "$(cat)"`)...)
		r.says(t, exitOK, x.says)
		testkit.Equal(t, "states", r.out, x.states)
		line(t, "", "dead discard --group g --repo r --yes")
	}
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
	for _, x := range [][2]string{{"3", "not one value in base64"}, {"1", "--max-headers"}, {"2", ""}} {
		line(t, "", "work --group g --max "+x[0]+" --forward "+url).says(t, exitOK, x[1])
		line(t, "", "dead discard --group g --repo r --yes")
	}
	for _, want := range []string{"", "a", "a", "a", "a", ""} {
		testkit.Equal(t, "state", <-seen, want)
	}
	line(t, "", "group create plain --max-attempts 1 --repos p").says(t, exitOK)
	line(t, "YQ==", "send --repo p").says(t, exitOK)
	line(t, "", "work --group plain --max 1 --forward "+url).says(t, exitOK, "group create --stateful")
}

func TestServiceChangesALargeStateInTheBody(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --stateful").says(t, exitOK)
	url := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Content, State []byte }
		testkit.NoError(t, json.NewDecoder(r.Body).Decode(&in))
		testkit.Equal(t, "headers", []string{r.Header.Get("Packet-State"), r.Header.Get("Content-Type")}, []string{"", "application/json"})
		out := map[string][]byte{"result": fmt.Append(nil, "had ", len(in.State))}
		if string(in.Content) != "keep" {
			out["state"] = bytes.Repeat(in.Content, 256<<10)
		}
		testkit.NoError(t, json.NewEncoder(w).Encode(out))
	})
	defer startCommand(t, strings.Fields("work --group g --state-in-body --max-result 20 --forward "+url)...).stop()
	for _, x := range [][2]string{{"x", "had 0"}, {"keep", "had 262144"}, {"keep", "had 262144"}} {
		line(t, x[0], "call --repo r --group g").says(t, exitOK, x[1])
	}
}

func TestOnlyAnExactEnvelopeIsASuccess(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --stateful --max-attempts 1").says(t, exitOK)
	answers := []string{`{"new_state":"eA=="}`, ``, `null`, `{}{}`, `{}`}
	url := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Content []byte }
		testkit.NoError(t, json.NewDecoder(r.Body).Decode(&in))
		fmt.Fprint(w, answers[in.Content[0]-'0'])
	})
	defer startCommand(t, strings.Fields("work --group g --state-in-body --breaker 0 --forward "+url)...).stop()
	for i, answer := range answers {
		got := line(t, fmt.Sprint(i), fmt.Sprint("call --group g --repo r", i))
		if answer == `{}` {
			got.says(t, exitOK)
		} else {
			got.says(t, exitFailure, "--state-in-body wants")
		}
	}
}
