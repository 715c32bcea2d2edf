//go:build unix

package host

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Detach runs cmd in its own session, which the signals of this process's terminal do not reach.
func Detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// InheritedFiles returns the descriptors above standard error that this process's children would inherit.
func InheritedFiles() (list []int) {
	open, _ := os.ReadDir("/dev/fd")
	for _, e := range open {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > syscall.Stderr {
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				list = append(list, fd)
			}
		}
	}
	return list
}

// CloseInheritedFiles is for a process that outlives its parent. It would otherwise keep the parent's locks, and block the readers of its pipes.
func CloseInheritedFiles() {
	for _, fd := range InheritedFiles() {
		_ = syscall.Close(fd) // nothing was written to it
	}
}
