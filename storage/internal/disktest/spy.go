package disktest

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
)

var Quiet = slog.New(slog.DiscardHandler)

// SpyFS is an in-memory disk that calls a hook for each operation. The hook can make the operation fail.
// The test fails if a file is still open when the test ends.
type SpyFS struct {
	*vfs.MemFS
	Hook      atomic.Pointer[func(op, name string) error]
	OpenFiles atomic.Int64
}

func NewSpyFS(t *testing.T) *SpyFS {
	s := &SpyFS{MemFS: vfs.NewCrashableMem()}
	t.Cleanup(func() {
		if n := s.OpenFiles.Load(); n != 0 && !t.Failed() {
			t.Errorf("%d files are still open", n)
		}
	})
	return s
}

func (s *SpyFS) On(hook func(op, name string) error) { s.Hook.Store(&hook) }

// Fail injects an error: from now on, all operations of the given kind return err.
func (s *SpyFS) Fail(kind string, err error) {
	s.On(func(op, _ string) error {
		if op == kind {
			return err
		}
		return nil
	})
}

// Changes calls the given function, and lists the operations that changed the disk. No other goroutine may use the disk meanwhile.
func (s *SpyFS) Changes(run func()) string {
	var list []string
	s.On(func(op, name string) error {
		if op != "open" && op != "read" && op != "close" {
			list = append(list, op+" "+name)
		}
		return nil
	})
	defer s.Hook.Store(nil)
	run()
	return strings.Join(list, ", ")
}

func (s *SpyFS) do(op, name string, run func() error) error {
	if hook := s.Hook.Load(); hook != nil {
		if err := (*hook)(op, name); err != nil {
			return err
		}
	}
	return run()
}

func (s *SpyFS) file(op, name string, open func() (vfs.File, error)) (vfs.File, error) {
	f := &spyFile{fs: s, name: name}
	if err := s.do(op, name, func() (err error) { f.File, err = open(); return err }); err != nil {
		return nil, err
	}
	s.OpenFiles.Add(1)
	return f, nil
}

func (s *SpyFS) Unwrap() vfs.FS { return s.MemFS }

func (s *SpyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return s.file("create", name, func() (vfs.File, error) { return s.MemFS.Create(name, c) })
}

func (s *SpyFS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return s.file("open", name, func() (vfs.File, error) { return s.MemFS.Open(name) })
}

func (s *SpyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return s.file("open", name, func() (vfs.File, error) { return s.MemFS.OpenReadWrite(name, c) })
}

func (s *SpyFS) OpenDir(name string) (vfs.File, error) {
	return s.file("open", name, func() (vfs.File, error) { return s.MemFS.OpenDir(name) })
}

func (s *SpyFS) Rename(from, to string) error {
	return s.do("rename", from, func() error { return s.MemFS.Rename(from, to) })
}

func (s *SpyFS) Remove(name string) error {
	return s.do("remove", name, func() error { return s.MemFS.Remove(name) })
}

func (s *SpyFS) RemoveAll(name string) error {
	return s.do("remove", name, func() error { return s.MemFS.RemoveAll(name) })
}

type spyFile struct {
	vfs.File
	fs   *SpyFS
	name string
}

func (f *spyFile) Sync() error     { return f.fs.do("sync", f.name, f.File.Sync) }
func (f *spyFile) SyncData() error { return f.fs.do("sync", f.name, f.File.SyncData) }

func (f *spyFile) Write(p []byte) (n int, err error) {
	err = f.fs.do("write", f.name, func() error { n, err = f.File.Write(p); return err })
	return n, err
}

func (f *spyFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.fs.do("write", f.name, func() error { n, err = f.File.WriteAt(p, off); return err })
	return n, err
}

func (f *spyFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.fs.do("read", f.name, func() error { n, err = f.File.ReadAt(p, off); return err })
	return n, err
}

func (f *spyFile) Close() error {
	f.fs.OpenFiles.Add(-1)
	err := f.File.Close()
	return f.fs.do("close", f.name, func() error { return err })
}

func Write(t *testing.T, fs vfs.FS, name string, data []byte) {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err == nil {
		// With the race detector, Pebble's in-memory file overwrites the slice that it is given.
		_, err = f.Write(bytes.Clone(data))
	}
	dir := testkit.Must(fs.OpenDir(""))
	testkit.NoError(t, errors.Join(err, f.Sync(), f.Close(), dir.Sync(), dir.Close()))
}

// FailNth makes the n-th operation fail with ENOMEM, which does not count as damage. If the operation is a read, its retries fail
// too. At the failure, the returned string is set to the operation's name.
func (s *SpyFS) FailNth(n int) *string {
	failed, retries := new(string), 0
	s.On(func(op, name string) error {
		if retries > 0 {
			retries--
			return syscall.ENOMEM
		}
		if n--; n != 0 {
			return nil
		}
		if *failed = op + " " + name; op == "read" {
			retries = 3 // the number of times that RetryFS retries a read
		}
		return syscall.ENOMEM
	})
	return failed
}

// Reads calls the given function, and returns the number of disk reads during the call.
func (s *SpyFS) Reads(run func()) (n int) {
	s.On(func(op, _ string) error {
		if op == "read" {
			n++
		}
		return nil
	})
	defer s.Hook.Store(nil)
	run()
	return n
}
