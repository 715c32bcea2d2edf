package storage_test

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

func writeFile(t *testing.T, fs storage.FS, path, text string) {
	t.Helper()
	testkit.NoError(t, fs.MkdirAll(fs.PathDir(path), 0o755))
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	testkit.NoError(t, err)
	testkit.NoError(t, testkit.ErrorOf(io.WriteString(f, text)))
	testkit.NoError(t, f.Close())
}

func TestFormatRefused(t *testing.T) {
	for name, c := range map[string]struct {
		file, text string
		want       []string
	}{
		"newer":   {"FORMAT", "waystation log 4\n", []string{"data/log", "log format 4", "up to 3", "run the version"}},
		"older":   {"FORMAT", "waystation log 1\n", []string{"log format 1", "needs 2", "run the version"}},
		"state":   {"FORMAT", "waystation state 6\n", []string{"data/log/FORMAT", "not a folder"}},
		"damaged": {"FORMAT", "waystation log 2", []string{"damaged"}},
		"padded":  {"FORMAT", "waystation log 02\n", []string{"damaged"}},
		"empty":   {"FORMAT", "", []string{"damaged"}},
		"garbage": {"FORMAT", strings.Repeat("x", 4000), []string{`"` + strings.Repeat("x", 40) + `"`, storage.ErrCorrupt.Error()}},
		"foreign": {"notes.txt", "hello", []string{"notes.txt", "empty folder"}},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			writeFile(t, fs, "data/log/"+c.file, c.text)
			_, err := raftlog.OpenLog(smallLog(fs))
			if !errors.Is(err, storage.ErrFormat) {
				t.Fatalf("open: %v, want ErrFormat", err)
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error %q does not say %q", err, want)
				}
			}
			if files, err := fs.List("data/log"); err != nil || len(files) != 1 {
				t.Errorf("a refused folder was written to: %v, %v", files, err)
			}
		})
	}
}

// TestStateRaised: this build opens a state with the newest format, and builds that know only older
// formats refuse it. This build also opens a state that the previous build raised.
func TestStateRaised(t *testing.T) {
	fs := vfs.NewMem()
	cfg := smallState(fs)
	for _, version := range []string{"6", "11", "7", "8", "9", "10", "11", "18", "19", "20", "21", "22"} {
		earlier := version != "6" && version != "11"
		want := "waystation state " + version + "\n"
		if earlier {
			writeFile(t, fs, cfg.Dir+"/FORMAT", want)
		}
		s, err := storage.OpenState(cfg)
		testkit.NoError(t, err)
		testkit.NoError(t, s.Close())
		if got := readFile(t, fs, cfg.Dir+"/FORMAT"); got != want {
			t.Errorf("the folder is marked %q, want %q", got, want)
		}
		testkit.NoError(t, storage.RaiseStateFormat(fs, cfg.Dir, 11))
	}
}

func TestStateFormatRisesOnlyAsFarAsAskedAndNeverFalls(t *testing.T) {
	fs := vfs.NewMem()
	testkit.NoError(t, fs.MkdirAll("d", 0o700))
	writeFile(t, fs, "d/FORMAT", "waystation state 6\n")
	for _, version := range []int{8, 7} {
		testkit.NoError(t, storage.RaiseStateFormat(fs, "d", version))
		if got := readFile(t, fs, "d/FORMAT"); got != "waystation state 8\n" {
			t.Errorf("raised to %d, the folder is marked %q", version, got)
		}
	}
}

// TestStateRaisedThoughASyncFailed: FORMAT was replaced, but the folder was not synced. The next
// RaiseStateFormat must sync it, so that older builds refuse the folder even after a power loss.
func TestStateRaisedThoughASyncFailed(t *testing.T) {
	disk := vfs.NewCrashableMem()
	cfg := smallState(disk)
	s, err := storage.OpenState(cfg)
	testkit.NoError(t, err)
	testkit.NoError(t, s.Close())
	broken := errors.New("no sync")
	failing := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync && op.Path == cfg.Dir {
			return broken
		}
		return nil
	}))
	for range 2 {
		if err := storage.RaiseStateFormat(failing, cfg.Dir, 10); !errors.Is(err, broken) {
			t.Errorf("the folder is not synced, and the call says %v", err)
		}
	}
	testkit.NoError(t, storage.RaiseStateFormat(disk, cfg.Dir, 10))
	if got := readFile(t, disk.CrashClone(vfs.CrashCloneCfg{}), cfg.Dir+"/FORMAT"); got != "waystation state 10\n" {
		t.Errorf("after a loss of power the folder is marked %q", got)
	}
}

// TestFormatIsDurableFirst: the first start ended before it synced the folder with FORMAT. The next
// start must sync it before writing other files, because a folder with files and no FORMAT is
// refused.
func TestFormatIsDurableFirst(t *testing.T) {
	disk := vfs.NewCrashableMem()
	cfg := smallLog(disk)
	testkit.NoError(t, disk.MkdirAll(cfg.Dir, 0o755))
	for _, dir := range []string{"", "data"} {
		d, err := disk.OpenDir(dir)
		testkit.NoError(t, err)
		testkit.NoError(t, errors.Join(d.Sync(), d.Close()))
	}
	mark, err := disk.Create(cfg.Dir+"/FORMAT", vfs.WriteCategoryUnspecified)
	testkit.NoError(t, err)
	_, err = io.WriteString(mark, "waystation log 2\n")
	testkit.NoError(t, errors.Join(err, mark.Sync(), mark.Close()))
	seen := 0
	cfg.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && seen == 0 {
			seen++
			if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat("data/log/FORMAT"); err != nil {
				t.Errorf("%s is written, and the mark is not durable: %v", op.Path, err)
			}
		}
		return nil
	}))
	l, err := raftlog.OpenLog(cfg)
	testkit.NoError(t, err)
	if err := l.Close(); err != nil || seen == 0 {
		t.Errorf("close: %v; files were written: %d", err, seen)
	}
}

// TestFormatTorn: the first start lost power before FORMAT existed.
func TestFormatTorn(t *testing.T) {
	fs := vfs.NewMem()
	writeFile(t, fs, "data/log/FORMAT.tmp", "waystat")
	l, err := raftlog.OpenLog(smallLog(fs))
	testkit.NoError(t, err)
	testkit.NoError(t, l.Close())
}

func TestConfigValidate(t *testing.T) {
	err := raftlog.LogConfig{}.Validate()
	for _, want := range []string{"dir", "logger", "segment bytes"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("an empty configuration: %v, does not name %s", err, want)
		}
	}
	err = storage.StateConfig{}.Validate()
	for _, want := range []string{"dir", "logger", "cache", "memtable bytes", "memtables"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("an empty configuration: %v, does not name %s", err, want)
		}
	}
	if err := storage.DefaultStateConfig("x").Validate(); err != nil {
		t.Error(err)
	}
}

const lockChild = "WAYSTATION_TEST_LOCK_DIR"

// TestLockDir locks a folder in this process, and tries to lock it from another one.
func TestLockDir(t *testing.T) {
	if dir := os.Getenv(lockChild); dir != "" {
		_, err := storage.LockDir(nil, dir)
		if !errors.Is(err, storage.ErrLocked) {
			t.Fatalf("lock: %v, want ErrLocked", err)
		}
		_, _ = os.Stdout.WriteString(err.Error() + "\n")
		return
	}
	dir := filepath.Join(t.TempDir(), "a", "data")
	lock, err := storage.LockDir(nil, dir)
	testkit.NoError(t, err)
	child := exec.Command(os.Args[0], "-test.run=^TestLockDir$")
	child.Env = append(os.Environ(), lockChild+"="+dir)
	out, err := child.CombinedOutput()
	if err != nil {
		t.Fatalf("the other process: %v\n%s", err, out)
	}
	for _, want := range []string{dir, "process " + strconv.Itoa(os.Getpid()), "data folder of its own"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("error %q does not say %q", out, want)
		}
	}
	if _, err := storage.LockDir(nil, dir); !errors.Is(err, storage.ErrLocked) {
		t.Errorf("second lock in one process: %v, want ErrLocked", err)
	}
	for range 2 {
		testkit.NoError(t, lock.Close())
	}
	if lock, err = storage.LockDir(nil, dir); err != nil {
		t.Fatal(err)
	}
	testkit.NoError(t, lock.Close())
}

// A full disk or quota must not prevent the lock, because the lock's holder can free space.
func TestLockDirOnAFullDisk(t *testing.T) {
	for _, refusal := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		full := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite {
				return refusal
			}
			return nil
		})
		lock, err := storage.LockDir(errorfs.Wrap(vfs.NewMem(), full), "data")
		testkit.NoError(t, err)
		if err := lock.Close(); err != nil {
			t.Error(err)
		}
	}
}

// refusingLock is a file system on which locks fail.
type refusingLock struct {
	vfs.FS
	err error
}

func (f refusingLock) Lock(string) (io.Closer, error) { return nil, f.err }

// TestLockErrors: only a held lock is reported as "in use". Other failures give their cause.
func TestLockErrors(t *testing.T) {
	opening := func(err error) error { return &os.PathError{Op: "open", Path: "data/LOCK", Err: err} }
	for _, c := range []struct {
		err  error
		used bool
		says string
	}{
		{syscall.EAGAIN, true, "another process"},
		{syscall.EACCES, true, "another process"},
		{errors.New("lock held by current process"), true, "another process"},
		{opening(syscall.EACCES), false, "permission denied"},
		{syscall.ENOLCK, false, "no file locks"},
		{syscall.ENOSYS, false, "no file locks"},
		{syscall.EOPNOTSUPP, false, "no file locks"},
		{opening(syscall.EROFS), false, "read-only"},
		{opening(syscall.EROFS), false, "mount it writable"},
		{opening(syscall.ENOSPC), false, "make room"},
		{opening(syscall.EDQUOT), false, "quota"},
		{opening(syscall.EMFILE), false, "too many open files"},
		{syscall.EIO, false, "input/output error"},
	} {
		_, err := storage.LockDir(refusingLock{vfs.NewMem(), c.err}, "data")
		if !errors.Is(err, c.err) || errors.Is(err, storage.ErrLocked) != c.used || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%v: %v; in use: %v, and it should say %q", c.err, err, c.used, c.says)
		}
	}
}

func readFile(t *testing.T, fs storage.FS, name string) string {
	t.Helper()
	f, err := fs.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return "-"
	}
	testkit.NoError(t, err)
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return string(b)
}
