//go:build unix

package host

import (
	"math"
	"os"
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

// OpenFileLimit returns the limit on open files, connections included. The Go runtime has already
// raised it as far as possible.
func OpenFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || uint64(limit.Cur) > math.MaxInt32 { //nolint:unconvert // another type on FreeBSD
		return math.MaxInt32
	}
	return int(limit.Cur)
}

// Reexec re-executes this program in the same process, with the same arguments and environment. Open
// files are closed and their locks released. It returns only on failure.
func Reexec() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}

// CreatePrivateFiles makes all files and folders that this process creates from now on private to its user.
func CreatePrivateFiles() { syscall.Umask(0o077) }
