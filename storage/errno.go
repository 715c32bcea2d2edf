package storage

import (
	"errors"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// NoSpace tells whether the operating system refused to store something for lack of room: of free blocks or
// inodes, or of the user's quota.
func NoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || err != nil && vfs.IsNoSpaceError(err)
}

// isSectorError tells whether a read failed for what the disk holds there, and not for what the process or the
// machine lacks.
func isSectorError(err error) bool {
	return slices.ContainsFunc(sectorErrors, func(e error) bool { return errors.Is(err, e) })
}
