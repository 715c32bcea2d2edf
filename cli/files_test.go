package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/node/backup/deadfile"
)

func TestImportKeepsEveryField(t *testing.T) {
	const line = `{"repo_id":"r","packet_id":"i","content":"eA==","content_encoding":"zstd","metadata":{"a":"b"},"priority":"low","kind":"k",` +
		`"created_at":"1970-01-01T00:00:02Z","traceparent":"t","cluster_id":"c","group":"g","sequence":"3"}`
	for same, id := range map[bool]string{true: "i", false: "dead/c/g/3/67faa1e1"} {
		want := client.Packet{
			RepoID: "r", PacketID: id, Content: []byte("x"), ContentEncoding: client.EncodingZstd, Metadata: map[string]string{"a": "b"},
			Priority: client.PriorityLow, Kind: "k", CreatedAt: time.Unix(2, 0).UTC(), Traceparent: "t", Root: "unknown/0", FirstWins: same,
		}
		if got, err := parseDeadLetter([]byte(line), same); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v", got, err)
		}
		for _, field := range []string{`,"cluster_id":"c"`, `,"group":"g"`, `,"sequence":"3"`} {
			if _, err := parseDeadLetter([]byte(strings.Replace(line, field, "", 1)), same); (err == nil) != same {
				t.Errorf("without %s: %v", field, err)
			}
		}
	}
}

func TestImportNamesLinesAndReadErrors(t *testing.T) {
	text := fmt.Sprintf("\ufeff{\"text\":%q}\n\n{\"text\":\"x\",\"reason\":%[2]q}\n{\"reason\":%[2]q}\n", strings.Repeat("x", 70_000), deadfile.ReasonUnconfirmed)
	notes, got := importNotes{}, ""
	for it := range deadLetterInputs(io.MultiReader(strings.NewReader(text), iotest.ErrReader(io.ErrClosedPipe)), true, &notes) {
		_, err := it.load()
		got += fmt.Sprintf("%s %v;", it.name, err == nil)
	}
	if got != "line 1 true;line 3 true;line 4 false;line 5 false;" || notes.unconfirmed != 1 {
		t.Errorf("%s %d doubtful", got, notes.unconfirmed)
	}
}

func TestExportedFileIsWholeOrAbsent(t *testing.T) {
	name := filepath.Join(t.TempDir(), "dead")
	for i, x := range []struct {
		fault, err error
		want       string
	}{{io.ErrClosedPipe, io.ErrClosedPipe, ""}, {nil, nil, "1"}, {nil, os.ErrExist, "1"}} {
		err := writeNewFile(name, func(w io.Writer) error {
			fmt.Fprint(w, i)
			return x.fault
		})
		if got, _ := os.ReadFile(name); !errors.Is(err, x.err) || string(got) != x.want {
			t.Errorf("write %d: %q, %v", i, got, err)
		}
	}
}

// Content above the limit must be refused, never cut to fit.
func TestContentAtItsLimit(t *testing.T) {
	name := file(t, "large", "")
	for size, good := range map[int]bool{8 << 20: true, 8<<20 + 1: false} {
		if err := os.Truncate(name, int64(size)); err != nil {
			t.Fatal(err)
		}
		if content, err := readContent(nil, name); err != nil || len(content) != size || (checkFile(name, 0) == nil) != good {
			t.Errorf("%d bytes: %d read, %v, %v", size, len(content), err, checkFile(name, 0))
		}
	}
	if _, err := readContent(iotest.ErrReader(io.ErrClosedPipe), "-"); err == nil {
		t.Error("a failed read is sent")
	}
	if checkFile(os.DevNull, 1) != nil || checkFile(t.TempDir(), 0) == nil || checkFile(file(t, "z", "\x28\xb5\x2f\xfd"), 2) != nil {
		t.Error("want a device left unread, a folder refused and zstd recognized")
	}
}
