package audit

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/testkit"
)

// linesOf returns a file's lines once the bubble is idle.
func linesOf(t *testing.T, path string) []string {
	t.Helper()
	synctest.Wait()
	text, err := os.ReadFile(path)
	testkit.NoError(t, err)
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

func TestFileGetsEachRecordAtOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		f := start(t, &fakeStore{disabled: true}, path)
		f.change(1, "ci", "two\nlines")
		testkit.Prints(t, "change", `[{"at":"2000-01-01T00:00:00.000Z","kind":"change","namespace":"","key":"ci","address":"10.0.0.1","node":"n1",`+
			`"action":"group create","detail":"two\nlines","outcome":"ok","count":"1"}]`, linesOf(t, path))
		for range 3 {
			f.Count(refusal("a"))
			pass(time.Second)
		}
		testkit.Prints(t, "with the first refusal", "2", len(linesOf(t, path)))
		f.stop()
		testkit.Prints(t, "the count at the stop", `{"at":"2000-01-01T00:00:02.000Z","first_at":"2000-01-01T00:00:01.000Z","kind":"refused","namespace":"acme",`+
			`"key":"ci","address":"a","node":"n1","action":"send","detail":"permission","count":"2"}`, linesOf(t, path)[2])

		start(t, &fakeStore{}, path).change(1, "ci", "")
		info, err := os.Stat(path)
		testkit.NoError(t, err)
		testkit.Prints(t, "after a restart", "4 -rw-------", len(linesOf(t, path)), info.Mode())
	})
}

func TestFileFollowsALogRotation(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		f := start(t, &fakeStore{}, path)
		for name, rotate := range map[string]func() error{
			"renamed":   func() error { return os.Rename(path, path+".1") },
			"removed":   func() error { return os.Remove(path) },
			"truncated": func() error { return os.Truncate(path, 0) },
		} {
			f.change(1, "ci", "before")
			synctest.Wait()
			testkit.NoError(t, rotate())
			f.change(1, "ci", name)
			lines := linesOf(t, path)
			testkit.Prints(t, name, "1 true true", len(lines), strings.HasPrefix(lines[0], "{"), strings.Contains(lines[0], name))
		}
	})
}

func TestFileThatCannotBeCreatedIsRefusedAtTheStart(t *testing.T) {
	_, err := New(Config{File: filepath.Join(t.TempDir(), "missing", "audit"), Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
	testkit.Prints(t, "error", "cannot be written: no such file or directory: name a file in a folder that this user may write to", err)
}

func TestFullDiskLosesOnlyTheFilesRecords(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	testkit.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		testkit.NoError(t, os.Symlink("/dev/full", path))
		f, begin := start(t, &fakeStore{}, path), time.Now()
		for range 3 {
			f.change(1, "ci", "")
		}
		testkit.Prints(t, "stored, dropped, errors logged", "3 3 1", len(f.stored()), f.droppedTo("file"), strings.Count(f.log.String(), "no space left"))
		testkit.NoError(t, os.Remove(path))
		f.change(1, "ci", "")
		f.stop()
		testkit.Prints(t, "lines once there is room, delay", "1 0s", len(linesOf(t, path)), time.Since(begin))
	})
}

// The file has no goroutine here, like one whose write hangs on a network disk.
func TestHangingFileDelaysTheStopForTwoSeconds(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := &auditFile{logger: slog.New(slog.DiscardHandler), closing: make(chan struct{})}, time.Now()
		f.close()
		testkit.Prints(t, "delay", "2s", time.Since(begin))
	})
}
