package storage

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// failingKind returns a disk on which all operations of one kind fail with EIO.
func failingKind(fs FS, kind errorfs.OpKind) FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == kind {
			return syscall.EIO
		}
		return nil
	}))
}

func TestFailedChangeIsAFaultThatPebbleDoesNotSee(t *testing.T) {
	for kind, change := range map[errorfs.OpKind]func(FS, vfs.File) error{
		errorfs.OpFileWriteAt:  func(_ FS, f vfs.File) error { _, err := f.WriteAt([]byte("x"), 0); return err },
		errorfs.OpFileSyncData: func(_ FS, f vfs.File) error { return f.SyncData() },
		errorfs.OpFileSyncTo:   func(_ FS, f vfs.File) error { _, err := f.SyncTo(1); return err },
		errorfs.OpReuseForWrite: func(fs FS, _ vfs.File) error {
			f, err := fs.ReuseForWrite("f", "g", vfs.WriteCategoryUnspecified)
			return errors.Join(err, f.Close())
		},
	} {
		fs := &failStopFS{FS: failingKind(vfs.NewMem(), kind), faults: &faultLatch{log: quiet}}
		f, err := fs.OpenReadWrite("f", vfs.WriteCategoryUnspecified)
		noError(t, err)
		noError(t, errors.Join(change(fs, f), f.Close()))
		isError(t, "fault", fs.faults.get(), syscall.EIO)
	}
}

func TestFailedOpenOrRemovalIsReturnedAndIsNoFault(t *testing.T) {
	fs := &failStopFS{FS: vfs.NewMem(), faults: &faultLatch{log: quiet}}
	_, dir := fs.OpenDir("absent")
	_, file := fs.OpenReadWrite("absent/f", vfs.WriteCategoryUnspecified)
	for _, err := range []error{dir, file, fs.Remove("absent")} {
		isError(t, "call", err, os.ErrNotExist)
	}
	noError(t, fs.faults.get())
}

func TestFileCreatedAfterAFaultTakesWritesAndServesNoReads(t *testing.T) {
	disk := vfs.NewMem()
	fs := &failStopFS{FS: disk, faults: &faultLatch{log: quiet}}
	write(t, fs, "old", []byte("x"))
	f, err := fs.ReuseForWrite("old", "reused", vfs.WriteCategoryUnspecified)
	noError(t, errors.Join(err, f.Close()))
	_ = fs.faults.set(syscall.EIO)
	f, err = fs.Create("new", vfs.WriteCategoryUnspecified)
	noError(t, err)
	written, first := f.Write([]byte("abc"))
	writtenAt, second := f.WriteAt([]byte("ab"), 1)
	info, err := f.Stat()
	noError(t, errors.Join(first, second, err, f.Preallocate(0, 1), f.Prefetch(0, 1)))
	equal(t, "written, size, descriptor", []any{written, writtenAt, info.Size(), f.Fd()}, []any{3, 2, int64(0), vfs.InvalidFd})
	_, err = f.Read(make([]byte, 1))
	isError(t, "Read", err, errAfterFault)
	_, err = f.ReadAt(make([]byte, 1), 0)
	isError(t, "ReadAt", err, errAfterFault)
	noError(t, f.Close())
	names, err := disk.List("")
	noError(t, err)
	equal(t, "files", names, []string{"reused"})
}

type knownUsageFS struct{ vfs.FS }

func (knownUsageFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 7}, nil
}

func TestPebbleLearnsTheFreeSpace(t *testing.T) {
	u, err := (&failStopFS{FS: knownUsageFS{}}).GetDiskUsage("")
	noError(t, err)
	equal(t, "free bytes", u.AvailBytes, 7)
}
