//go:build unix && !linux

package storage

import "syscall"

// sectorErrors are the errors of a read of unreadable data.
var sectorErrors = []error{syscall.EIO}
