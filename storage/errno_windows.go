package storage

import (
	"errors"
	"syscall"

	"golang.org/x/sys/windows"
)

// isLockHeld tells whether taking a lock failed because another process has it.
func isLockHeld(err error) bool {
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_LOCK_VIOLATION) ||
		errors.Is(err, syscall.EAGAIN) // as Pebble's file system in memory answers
}

// sectorErrors are what a read fails with for what the disk holds there.
var sectorErrors = []error{
	windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE, syscall.EIO,
}
