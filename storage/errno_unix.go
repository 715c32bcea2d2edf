//go:build unix

package storage

import (
	"errors"
	"os"
	"syscall"
)

// isLockHeld reports whether locking failed because another process holds the lock. fcntl(2) may
// return EAGAIN or EACCES for that. EACCES in an os.PathError is different: the file could not be
// opened.
func isLockHeld(err error) bool {
	return errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) && !errors.As(err, new(*os.PathError))
}
