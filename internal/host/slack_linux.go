package host

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// timerSlack is how late the kernel may wake a thread. Go's sysmon thread wakes every 20 µs
	// while any goroutine runs, which causes half of all context switches in a node with a few
	// thousand packets per second. Go's timers are only accurate to a millisecond anyway.
	timerSlack = time.Millisecond
	// defaultTimerSlack is Linux's default.
	defaultTimerSlack = 50 * time.Microsecond
	// reexecVariable is set in the re-executed process.
	reexecVariable = "WAYSTATION_BEGUN_AGAIN"
)

// RaiseTimerSlack raises the timer slack of all threads of this process and its children to a millisecond,
// unless another value was configured (systemd's TimerSlackNSec=). A thread inherits the slack from
// its creator, and Go starts threads before main runs, so RaiseTimerSlack re-executes the program once in
// the same process. Call it first, before any file is opened.
func RaiseTimerSlack() {
	if _, ok := os.LookupEnv(reexecVariable); ok {
		_ = os.Unsetenv(reexecVariable)
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if current, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || time.Duration(current) != defaultTimerSlack {
		return
	}
	if unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0) != nil {
		return
	}
	program, err := os.Executable()
	if err != nil {
		return
	}
	// Exec returns only on failure. Then only this thread has the new slack.
	_ = syscall.Exec(program, os.Args, append(os.Environ(), reexecVariable+"=1"))
}
