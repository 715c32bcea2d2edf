package cluster_test

import (
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// crashableFS is a disk in memory of which a copy may be taken at any moment, as a loss of
// power leaves it. vfs.MemFS alone would block for ever where that moment lies within Link,
// which installs call: it takes a lock there twice for reading.
type crashableFS struct {
	*vfs.MemFS
	mu sync.Mutex
}

func newDisk() *crashableFS { return &crashableFS{MemFS: vfs.NewCrashableMem()} }

// Link implements vfs.FS.
func (d *crashableFS) Link(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.MemFS.Link(from, to)
}

// CrashClone is the copy; the disk itself goes on.
func (d *crashableFS) CrashClone(c vfs.CrashCloneCfg) *crashableFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &crashableFS{MemFS: d.MemFS.CrashClone(c)}
}

func TestDiskIsCopiedWhileFilesAreLinked(t *testing.T) {
	d := newDisk()
	f, err := d.Create("file", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close() // cannot fail
	done := make(chan error, 1)
	go func() {
		for range 10_000 {
			if err := d.Link("file", "link"); err != nil {
				done <- err
				return
			}
			if err := d.Remove("link"); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	for {
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			return
		default:
			d.CrashClone(vfs.CrashCloneCfg{})
		}
	}
}
