//go:build unix

package storage

import (
	"errors"
	"os"
	"syscall"
)

// isLockHeld tells whether taking a lock failed because another process has it. fcntl(2) allows two
// answers for that; EACCES as an os.PathError is about opening the file, which nobody needs to hold.
func isLockHeld(err error) bool {
	var opening *os.PathError
	return errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) && !errors.As(err, &opening)
}
