package faultfs

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SlowFS delays each sync of a file or folder. It is safe for concurrent use.
type SlowFS struct {
	vfs.FS // the underlying file system
	delay  atomic.Int64
}

// NewSlowFS wraps fs; nil means the real disk. There is no delay until SetSyncDelay is called.
func NewSlowFS(fs vfs.FS) *SlowFS {
	if fs == nil {
		fs = vfs.Default
	}
	return &SlowFS{FS: fs}
}

// SetSyncDelay sets the delay of all syncs that start from now on.
func (s *SlowFS) SetSyncDelay(delay time.Duration) { s.delay.Store(int64(delay)) }

// DelaySync sleeps for the current delay. The log calls it before a synced direct write, which
// bypasses the vfs.File and so would not be delayed otherwise.
func (s *SlowFS) DelaySync() {
	if d := s.delay.Load(); d > 0 {
		time.Sleep(time.Duration(d))
	}
}

func (s *SlowFS) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &slowFile{f, s}, nil
}

// Create implements vfs.FS.
func (s *SlowFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return s.file(s.FS.Create(name, c))
}

// OpenReadWrite implements vfs.FS.
func (s *SlowFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return s.file(s.FS.OpenReadWrite(name, c, o...))
}

// ReuseForWrite implements vfs.FS.
func (s *SlowFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return s.file(s.FS.ReuseForWrite(from, to, c))
}

// OpenDir implements vfs.FS.
func (s *SlowFS) OpenDir(name string) (vfs.File, error) { return s.file(s.FS.OpenDir(name)) }

// Unwrap implements vfs.FS.
func (s *SlowFS) Unwrap() vfs.FS { return s.FS }

type slowFile struct {
	vfs.File
	fs *SlowFS
}

func (f *slowFile) Sync() error {
	f.fs.DelaySync()
	return f.File.Sync()
}

func (f *slowFile) SyncData() error {
	f.fs.DelaySync()
	return f.File.SyncData()
}
