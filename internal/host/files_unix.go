//go:build unix

package host

import (
	"math"
	"syscall"
)

// OpenFileLimit returns the limit on open files, connections included. The Go runtime has already
// raised it as far as possible.
func OpenFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || uint64(limit.Cur) > math.MaxInt32 { //nolint:unconvert // another type on FreeBSD
		return math.MaxInt32
	}
	return int(limit.Cur)
}
