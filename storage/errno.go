package storage

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// IsNoSpace reports whether err means that the disk is full: no free blocks, no free inodes, or the
// user's quota is used up.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || err != nil && vfs.IsNoSpaceError(err)
}

// IsDiskFailure reports whether err means that the disk did not answer a read or write, without a sign that data is damaged.
func IsDiskFailure(err error) bool { return isSectorError(err) && !errors.Is(err, ErrCorrupt) }

// isSectorError reports whether a read failed because the data on disk is unreadable, and not
// because a resource ran out.
func isSectorError(err error) bool {
	return slices.ContainsFunc(sectorErrors, func(e error) bool { return errors.Is(err, e) })
}

// isPassingError reports whether err is a transient system error that does not indicate damaged data, such as a
// lack of memory or of file descriptors.
func isPassingError(err error) bool {
	_, fromSystem := errors.AsType[syscall.Errno](err)
	return fromSystem && !isSectorError(err) && !errors.Is(err, fs.ErrNotExist)
}
