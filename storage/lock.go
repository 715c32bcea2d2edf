package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	lockFile  = "LOCK"
	ownerFile = "OWNER"
)

// DirLock is the ownership of a data folder. It ends with Close, or with the process.
type DirLock struct {
	lock      io.Closer
	fs        FS
	ownerPath string
}

// LockDir creates the data folder if it is absent and takes it for this process. If another
// process owns it the error is ErrLocked, and names the folder and that process; a lock that fails for
// another reason is not ErrLocked. It does not wait. A nil fs is the disk.
func LockDir(fs FS, dir string) (*DirLock, error) {
	if fs == nil {
		fs = vfs.Default
	}
	if err := mkdirDurable(fs, dir); err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, explainLockError(fs, dir, err))
	}
	l := &DirLock{lock: lock, fs: fs, ownerPath: fs.PathJoin(dir, ownerFile)}
	// The lock file itself is opened by nobody else: on Unix, closing any descriptor of it
	// would drop the lock, and on Windows it cannot be read. So the PID has a file of its own.
	// A full disk does without: who has the lock can make room.
	if err := writeAtomic(fs, dir, ownerFile, strconv.Itoa(os.Getpid())+"\n"); err != nil && !NoSpace(err) {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), lock.Close())
	}
	return l, nil
}

// explainLockError names the owner of a folder whose lock is taken. Any other failure to lock is returned as it is,
// with what to do about it: nobody owns the folder then, and to wait for its owner would be to wait for ever.
func explainLockError(fs FS, dir string, cause error) error {
	if !isLockHeld(cause) && !strings.Contains(cause.Error(), lockHeldByThisProcess) {
		return addLockRemedy(cause)
	}
	owner := "another process"
	if text, err := readSmallFile(fs, fs.PathJoin(dir, ownerFile)); err == nil {
		if pid, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
			owner = fmt.Sprintf("process %d", pid)
		}
	}
	return fmt.Errorf("%w by %s; stop it, or give this node a data folder of its own (%w)", ErrLocked, owner, cause)
}

// lockHeldByThisProcess is what Pebble (2.1.7) says of a file that this process has locked already.
const lockHeldByThisProcess = "held by current process"

func addLockRemedy(cause error) error {
	switch {
	case errors.Is(cause, syscall.ENOLCK), errors.Is(cause, syscall.ENOSYS), errors.Is(cause, errors.ErrUnsupported):
		return fmt.Errorf("the file system has no file locks (on NFS, lockd must run); choose a local disk: %w", cause)
	case errors.Is(cause, syscall.EROFS):
		return fmt.Errorf("the file system is read-only, as after errors of its disk: see the kernel's log, and mount it writable: %w", cause)
	case NoSpace(cause):
		return fmt.Errorf("there is no room for the lock file; make room, or raise the quota: %w", cause)
	}
	return cause
}

// Close gives the folder back. A second call does nothing.
func (l *DirLock) Close() error {
	if l.lock == nil {
		return nil
	}
	lock := l.lock
	l.lock = nil
	// The owner goes first: once the lock is free, the file may be the next owner's.
	err := l.fs.Remove(l.ownerPath)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, lock.Close())
}
