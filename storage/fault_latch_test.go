package storage

import (
	"errors"
	"fmt"
	"io"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

func TestOnlyTheFirstFaultOfAnOpenStoreIsFatal(t *testing.T) {
	var told []error
	fatal := func(err error) { told = append(told, err) }
	f := &faultLatch{log: disktest.Quiet, fatal: fatal}
	f.Fatalf("while opening")
	testkit.IsError(t, "arm", f.Arm(), ErrSync)
	f = &faultLatch{log: disktest.Quiet, fatal: fatal}
	f.onBackgroundError(pebble.ErrCancelledCompaction)
	testkit.NoError(t, f.Arm())
	f.onBackgroundError(syscall.EIO)
	testkit.IsError(t, "a second fault", f.Set(io.EOF), syscall.EIO)
	testkit.IsError(t, "a later error", f.FaultOr(io.EOF), syscall.EIO)
	testkit.Equal(t, "fatal errors", told, []error{f.Get()})
	f = &faultLatch{log: disktest.Quiet}
	f.onBackgroundError(pebble.ErrCorruption)
	testkit.IsError(t, "damage without a watcher", f.Get(), ErrCorrupt)
}

func TestDiskIsDeadAfterAFailure(t *testing.T) {
	use := func(fs FS) {
		f, err := fs.Create("d/MANIFEST-1", vfs.WriteCategoryUnspecified)
		testkit.NoError(t, err)
		_, first := f.Write([]byte("x"))
		_, second := f.WriteAt([]byte("y"), 0)
		testkit.NoError(t, errors.Join(first, second, f.Close(), fs.Rename("d/MANIFEST-1", "d/b"), SyncDirOn(fs, "d"), fs.Remove("d/b")))
	}
	for _, op := range []string{"create", "write", "close", "rename", "sync"} {
		disk := disktest.NewSpyFS(t)
		testkit.NoError(t, disk.MkdirAll("d", 0o755))
		fs := &failStopFS{FS: disk, faults: &faultLatch{log: disktest.Quiet}}
		f, err := fs.Create("d/MANIFEST-0", vfs.WriteCategoryUnspecified)
		testkit.NoError(t, err)
		testkit.Equal(t, "two syncs of a manifest", disk.Changes(func() { testkit.NoError(t, errors.Join(f.Sync(), f.Sync(), f.Close())) }),
			"sync d/MANIFEST-0, sync d, sync d/MANIFEST-0")
		disk.Fail(op, syscall.EIO)
		use(fs)
		testkit.IsError(t, op, fs.faults.Get(), syscall.EIO)
		testkit.Equal(t, "changes after a failed "+op, disk.Changes(func() { use(fs) }), "")
	}
}

func TestStateRefusesCallsAfterAFault(t *testing.T) {
	s, kv := openSpiedState(t, disktest.NewSpyFS(t))
	testkit.NoError(t, errors.Join(setKey(s, "aaa", 1), s.Flush(), fill(t, s, 1, 1).Seal()))
	st, near, snap, part := fill(t, s, 2, 1), s.NewSeekReader(), s.Snapshot(), s.SnapshotRange([]byte("a"), []byte("b"))
	durable, done := s.Durable()
	_ = kv.faults.Set(syscall.EIO)
	for _, r := range []Reader{s, near, snap, part, durable} {
		_, err := r.Get([]byte("aaa"))
		testkit.IsError(t, fmt.Sprintf("%T.Get", r), err, ErrSync)
		testkit.IsError(t, fmt.Sprintf("%T.Scan", r), r.Scan([]byte("aaa"), []byte("aab"), func(_, _ []byte) bool { return true }), ErrSync)
	}
	_, err := durable.Get([]byte("absent"))
	done()
	testkit.NoError(t, errors.Join(near.Close(), snap.Close(), part.Close()))
	for i, err := range []error{
		err, setKey(s, "aab", 1), s.Flush(), st.Add([]byte("z"), nil), st.Seal(), s.Install(1, []byte("g"), []byte("h")), s.DropStage(9), s.Close(),
	} {
		testkit.IsError(t, fmt.Sprint("call ", i), err, ErrSync)
	}
}

func TestFailedFlushIsAFaultAndNoDamage(t *testing.T) {
	for _, watcher := range []*damageWatcher{nil, {}} {
		f := &faultLatch{log: disktest.Quiet, watcher: watcher}
		f.onBackgroundError(syscall.EIO)
		testkit.Equal(t, "fault, damage", []bool{errors.Is(f.Get(), ErrSync), errors.Is(f.Get(), ErrCorrupt)}, []bool{true, false})
	}
}

func TestFaultOfTheStateReachesItsOwner(t *testing.T) {
	var told []error
	c := (&damageCollector{}).config(vfs.NewMem())
	c.Fatal = func(err error) { told = append(told, err) }
	s, err := OpenState(c)
	testkit.NoError(t, err)
	_ = s.kv.(*pebbleKV).faults.Set(io.EOF)
	_ = s.Close() // Close returns the fault that the test has caused
	testkit.Equal(t, "fatal errors", fmt.Sprint(told), "[write not durable: state: EOF]")
}
