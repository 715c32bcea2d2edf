package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/deadfile"
)

// An export contains all fields of the dead letters. Importing it creates each packet once, however
// often it is imported.
func TestDeadFiles(t *testing.T) {
	e := startNode(t)
	c := dialed(t, e.Addresses.GRPC)
	for _, content := range []string{"exit 65", "good", "exit 65 again"} {
		if _, err := c.Publish(t.Context(), &client.Packet{
			RepoID: "acme/api", PacketID: content, Content: []byte(content), Priority: client.PriorityHigh, Kind: "diff",
			Metadata: map[string]string{"branch": "main"}, ContentEncoding: client.EncodingGzip,
		}); err != nil {
			t.Fatal(err)
		}
	}
	mustRun(t, "", "work", "--group", "ci", "--repos", "*", "--exit-when-empty", "--", testkit.Must(os.Executable()), childFlag, filepath.Join(t.TempDir(), "seen"))
	path := filepath.Join(t.TempDir(), "dead.jsonl")
	if r := cli(t, "", "dead", "export", "--group", "ci", path); r.code != 0 || !strings.Contains(r.err, "exported: 2") {
		t.Fatalf("export: %+v", r)
	}
	if r := cli(t, "", "dead", "export", "--group", "ci", path); r.code != 1 || !strings.Contains(r.err, "exists") {
		t.Errorf("over a file: %+v", r)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if r := cli(t, "", "dead", "export", "--group", "ci"); r.out != string(text) {
		t.Errorf("to standard output: %+v, want %s", r, text)
	}
	// Without a client no lookup is possible, so the packets must come from the list.
	listed := deadExporter{node: connectTo(t, e.Addresses.GRPC), req: &waystationv1.ListDeadLettersRequest{Group: "ci", Packets: true}}
	if err := listed.write(t.Context(), io.Discard); err != nil || listed.written != 2 {
		t.Errorf("%d dead letters from the list alone, %v", listed.written, err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	var line deadfile.Line
	if err := json.Unmarshal([]byte(first), &line); err != nil {
		t.Fatal(err)
	}
	if string(line.Content) != "exit 65" || line.PacketID != "exit 65" || line.Priority != "high" || line.Kind != "diff" || line.Metadata["branch"] != "main" ||
		line.ContentEncoding != "gzip" || line.Reason != "rejected" || line.Attempts != 1 || len(line.Failures) != 1 || !strings.Contains(line.Failures[0].Error, "because it says so") {
		t.Errorf("line: %s", first)
	}
	mustRun(t, "", "dead", "discard", "--group", "ci", "--all", "--yes")
	if r := cli(t, "", "dead", "import", path); r.code != 0 || len(r.lines()) != 2 || strings.Contains(r.out, "duplicate") {
		t.Errorf("import: %+v", r)
	}
	if r := cli(t, string(text), "dead", "import", "-"); r.code != 0 || strings.Count(r.out, " duplicate") != 2 {
		t.Errorf("import once more: %+v", r)
	}
	if r := cli(t, string(text), "dead", "import", "--same-ids", "-"); r.code != 0 || strings.Count(r.out, "acme/api 1 exit 65 duplicate") != 1 {
		t.Errorf("under the same ids: %+v", r)
	}
	if r := cli(t, "", "tail", "acme/api"); !strings.Contains(r.out, "HIGH") || !strings.Contains(r.out, "dead/") {
		t.Errorf("what came back: %+v", r)
	}
	for name, x := range map[string]struct{ text, want string }{
		"no JSON":       {"x", "line 1"},
		"from where":    {`{"repo_id":"r","content":""}`, "--same-ids"},
		"a priority":    {`{"repo_id":"r","content":"","cluster_id":"c","group":"g","sequence":"3","priority":"urgent"}`, "priority"},
		"no content":    {`{"repo_id":"r","content":7}`, "line 1"},
		"text":          {`{"repo_id":"r","content":"not base64"}`, "field text"},
		"both":          {`{"repo_id":"r","content":"aGk=","text":"hi"}`, "text"},
		"two in a line": {`{"repo_id":"r","text":"a"} {"repo_id":"r","text":"b"}`, "same line"},
		"a slip":        {`{"repo_id":"r","contnet":"aGk="}`, "contnet"},
		"no repository": {`{"content":"","cluster_id":"c","group":"g","sequence":"3"}`, "repo_id"},
	} {
		if r := cli(t, x.text, "dead", "import", "-"); r.code != 1 || !strings.Contains(r.err, x.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
	if r := cli(t, "\ufeff{\"repo_id\":\"edited\",\"text\":\"grüße\"}\r\n\r\n", "dead", "import", "--same-ids", "-"); r.code != 0 || r.out != "edited 1\n" {
		t.Errorf("a file that an editor wrote: %+v", r)
	}
	if r := cli(t, "", "tail", "edited"); !strings.Contains(r.out, "grüße") {
		t.Errorf("its text: %+v", r)
	}
	if r := cli(t, "", "dead", "import"); r.code != 2 {
		t.Errorf("no file: %+v", r)
	}
	if r := cli(t, "", "dead", "export"); r.code != 2 || !strings.Contains(r.err, "--group") {
		t.Errorf("no group: %+v", r)
	}
}

func TestExportContinuesAfterADeadLetterWithoutContent(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, `ListDeadLetters dead{repo_id:"r" sequence:1 packet{content:"packet 1"}} dead{repo_id:"r" sequence:2} cursor:"next"`,
		`ListDeadLetters dead{repo_id:"r" sequence:3 packet{content:"packet 3"}} dead{repo_id:"r" sequence:4}`)
	r := cli(t, "", "dead", "export", "--group", "g", "--addr", n.Addr)
	var contents []string
	for _, text := range r.lines() {
		var line deadfile.Line
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatalf("%v: %+v", err, r)
		}
		contents = append(contents, string(line.Content))
	}
	if !slices.Equal(contents, []string{"packet 1", "packet 3"}) {
		t.Errorf("exported %q", contents)
	}
	if r.code != 1 || !strings.Contains(r.err, "exported: 2") || !strings.Contains(r.err, "2 dead letters") {
		t.Errorf("about those that are gone: %+v", r)
	}
}

// An exported line that an editor or a script has damaged is refused instead of being sent as a
// different packet.
func TestEditedDeadLetters(t *testing.T) {
	const where = `,"cluster_id":"c","group":"g","sequence":"1"}`
	for line, want := range map[string]string{
		`{"repo_id":"r","content":"eA=="` + where:                         "",
		`{"repo_id":"r","content":null` + where:                           "",
		`{"repo_id":"r","text":"x","content_encoding":"identity"` + where: "",
		`{"repo_id":"r","kind":"text","text":"r"` + where:                 "",
		`{"repo_id":"r","contnet":"x"` + where + "{}":                     "contnet",
		`[]`:                   "is a JSON array: write each",
		`{"repo_id":1}`:        "repo_id: has a JSON number: want text in double quotes",
		`{"cost":-1}`:          "cost: has a JSON number -1: want a whole number",
		`{"metadata":{"n":1}}`: "want text in double quotes",
		`{"sequence":"x"}`:     `sequence: "x": want a whole number`,
		`{`:                    "ends in the middle",
		`{"repo_id":"r","text":"x"` + where + "}":                                  "same line",
		`{"repo_id":"r","text":"x","created_at":"1/2/2026"` + where:                "created_at: \"1/2/2026\": want a time",
		`{"repo_id":"r","text":"x","at":"1/2/2026","failures":[{"at":""}]` + where: "",
		`{"repo_id":"r","text":"x","cluster_id":"c","group":"g","sequence":1}`:     "",
		`{"repo_id":"r","text":null` + where:                                       "neither content nor text",
		`{"repo_id":"r","content":null,"text":null` + where:                        "neither content nor text",
		`{"repo_id":"r","content":"eA==","text":null` + where:                      "",
		`{"repo_id":"r","text":""` + where:                                         "",
		`{"repo_id":"r"` + where:                                                   "neither content nor text",
		`{"repo_id":"r","text":"x","content_encoding":"gzip"` + where:              "remove content_encoding",
		`{"repo_id":"r","text":"x","repo_id":"s"` + where:                          "field repo_id twice",
		`{"repo_id":"r","text":"x","Text":"y"` + where:                             "field text twice",
		`{"repo_id":"r","text":"gr` + "\xf6\xdf" + `e"` + where:                    "not UTF-8",
		`{"repo_id":"r","text":"x","metadata":{"a":"1","content":"2"}` + where:     "",
	} {
		p, err := parseDeadLetter([]byte(line), false)
		switch {
		case want == "" && (err != nil || p.RepoID != "r"):
			t.Errorf("%s: %+v, %v", line, p, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

// Scripts write null for a value that they lack, and databases for a column that only other lines have.
func TestImportReadsNullAsAMissingField(t *testing.T) {
	parse := func(line map[string]any, sameID bool) string {
		p, err := parseDeadLetter(testkit.Must(json.Marshal(line)), sameID)
		return fmt.Sprintf("%+v %v", p, err)
	}
	for field := range reflect.TypeFor[deadfile.Line]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		for _, sameID := range []bool{false, true} {
			line := map[string]any{"repo_id": "r", "text": "x", "cluster_id": "c", "group": "g", "sequence": "1"}
			line[name] = nil
			got := parse(line, sameID)
			delete(line, name)
			testkit.Equal(t, name, got, parse(line, sameID))
		}
	}
	testkit.Equal(t, "in the metadata",
		parse(map[string]any{"text": "x", "metadata": map[string]any{"a": nil, "b": ""}}, true),
		parse(map[string]any{"text": "x", "metadata": map[string]any{"b": ""}}, true))
}

func TestImportReadsTimesAsPeopleWriteThem(t *testing.T) {
	for _, text := range []string{
		"2026-12-01T08:00:00.5Z", "2026-12-01 08:00:00.5Z", "2026-12-01 08:00:00.500", "2026-12-01t08:00:00.5z", "2026-12-01 09:00:00.5+01:00",
	} {
		p, err := parseDeadLetter(fmt.Appendf(nil, `{"repo_id":"r","text":"x","created_at":%q}`, text), true)
		testkit.Prints(t, text, "2026-12-01 08:00:00.5 +0000 UTC <nil>", p.CreatedAt.UTC(), err)
	}
}

// threeLetters returns an exported file. The argument has the fields of the second line's packet.
func threeLetters(second string) (text string) {
	for i, fields := range []string{`"repo_id":"r","text":"1"`, second, `"repo_id":"r","text":"3"`} {
		text += fmt.Sprintf(`{%s,"packet_id":"id%d","cluster_id":"c","group":"g","sequence":"%[2]d"}`+"\n", fields, i+1)
	}
	return text
}

func TestImportSendsNothingOfAFileWithAMistake(t *testing.T) {
	startNode(t)
	mustRun(t, "", "namespace", "set", "--max-packet-bytes", "1KiB")
	for second, want := range map[string]string{
		`"repo_id":"r","txet":"2"`:                                          "txet",
		`"repo_id":"r ","text":"2"`:                                         "repo_id",
		`"repo_id":"r","text":"2","namespace":"shpo"`:                       "shpo",
		`"repo_id":"r","text":"2","kind":"` + strings.Repeat("k", 65) + `"`: "kind",
		`"repo_id":"r","text":"` + strings.Repeat("x", 1025) + `"`:          "1024",
	} {
		cli(t, threeLetters(second), "dead", "import", "-").says(t, exitFailure, "line 2", want, "nothing was imported")
	}
	r := cli(t, "", "dead", "import", "--same-ids", file(t, "mended", threeLetters(`"repo_id":"r","text":"2"`)))
	testkit.Equal(t, "the corrected file", r, commandResult{out: "r 1 id1\nr 2 id2\nr 3 id3\n"})
}

func TestImportSendsEachCorrectionOnce(t *testing.T) {
	startNode(t)
	for _, x := range []struct {
		second     string
		duplicates int
	}{
		{`"text":"a"`, 0},
		{`"content":"YQ==","priority":"normal","metadata":{}`, 3},
		{`"text":"b"`, 2},
		{`"text":"b"`, 3},
		{`"text":"b","metadata":{"branch":"main"}`, 2},
		{`"text":"b","kind":"diff"`, 2},
	} {
		r := cli(t, threeLetters(`"repo_id":"r",`+x.second), "dead", "import", "-")
		testkit.Equal(t, x.second+": exit code, duplicates", []int{r.code, strings.Count(r.out, " duplicate")}, []int{exitOK, x.duplicates})
	}
	mustRun(t, threeLetters(`"repo_id":"r","text":"a"`), "dead", "import", "--same-ids", "-")
	cli(t, threeLetters(`"repo_id":"r","text":"b"`), "dead", "import", "--same-ids", "-").says(t, exitFailure, "line 2 was not stored", "change its packet_id")
}

func TestImportWarnsOfUnconfirmedPackets(t *testing.T) {
	n := fakenode.Start(t)
	n.AnswerPackets(nil)
	const line = `{"repo_id":"r","text":"x","reason":%q}` + "\n"
	for unconfirmed := range 3 {
		text := fmt.Sprintf(line, "attempts") + strings.Repeat(fmt.Sprintf(line, deadfile.ReasonUnconfirmed), unconfirmed)
		r := cli(t, text, "dead", "import", "--same-ids", "-", "--addr", n.Addr, "--output", "json")
		warned := strings.HasPrefix(r.err, fmt.Sprintf("waystation: %d of these packets were accepted just before the node ended", unconfirmed))
		if r.code != exitOK || strings.Count(r.out, `{"repo_id":"r"`) != 1+unconfirmed || warned != (unconfirmed > 0) || !warned && r.err != "" {
			t.Errorf("%d unconfirmed: %+v", unconfirmed, r)
		}
	}
}

// A line may hold the largest packet in base64, but not grow without a limit.
func TestImportLimitsItsLines(t *testing.T) {
	for size, good := range map[int]bool{12 << 20: true, 16<<20 + 1: false} {
		line := append(bytes.Repeat([]byte(" "), size), `{"text":"x"}`...)
		var errs []error
		for it := range deadLetterInputs(bytes.NewReader(line), true, new(importNotes)) {
			_, err := it.load()
			errs = append(errs, err)
		}
		if len(errs) != 1 || (errs[0] == nil) != good {
			t.Errorf("%d bytes: %v", size, errs)
		}
	}
}
