package storage

import (
	"errors"
	"syscall"

	"golang.org/x/sys/windows"
)

// isLockHeld reports whether locking failed because another process holds the lock.
func isLockHeld(err error) bool {
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_LOCK_VIOLATION) ||
		errors.Is(err, syscall.EAGAIN) // returned by vfs.MemFS
}

// sectorErrors are the errors of a read of unreadable data.
var sectorErrors = []error{
	windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE, syscall.EIO,
}
