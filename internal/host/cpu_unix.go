//go:build unix

package host

import (
	"syscall"
	"time"
)

// CPUTime returns this process's user plus system time over all cores, or 0 if unknown.
func CPUTime() time.Duration {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		return 0
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}
