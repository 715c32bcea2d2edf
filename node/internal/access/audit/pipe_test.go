//go:build unix

package audit

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func newPipe(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "audit")
	testkit.NoError(t, syscall.Mkfifo(path, 0o600))
	return path
}

func openPipe(t *testing.T, path string) *os.File {
	reader, err := os.OpenFile(path, os.O_RDWR, 0)
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = reader.Close() })
	return reader
}

func TestPipeMayGetItsReaderLater(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		path := newPipe(t)
		f := start(t, &fakeStore{}, path)
		f.change(1, "ci", "early")
		testkit.Prints(t, "stored, dropped", "1 1", len(f.stored()), f.droppedTo("file"))
		reader := openPipe(t, path)
		f.change(1, "ci", "late")
		line, err := bufio.NewReader(reader).ReadString('\n')
		testkit.Prints(t, "read", "true <nil>", strings.Contains(line, "late"), err)
	})
}

// A pipe's deadline needs the real clock. If a caller or the stop waited for each line, the test would take
// more than an hour.
func TestPipeThatIsNotReadBlocksNobody(t *testing.T) {
	path := newPipe(t)
	openPipe(t, path)
	f := start(t, &fakeStore{}, path)
	const changes = 2 * maxFileQueue
	for i := range changes {
		f.change(1, "ci", fmt.Sprint(i))
	}
	f.stop()
	<-f.file.closed
	testkit.Prints(t, "stored, dropped", fmt.Sprint(changes, " true"), len(f.store.records), f.droppedTo("file") > 0)
}
