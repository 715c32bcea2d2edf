package host

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// timerSlack is how much later than asked for the kernel may wake a thread. Go's
	// scheduler has a thread of its own that looks after the others each 20 µs as
	// long as anything runs: in a node with some thousand packets a second every
	// second change between threads was for it. Go's timers are exact to a
	// millisecond at best.
	timerSlack = time.Millisecond
	// defaultTimerSlack is what a process has that nobody gave another one.
	defaultTimerSlack = 50 * time.Microsecond
	// reexecVariable marks a process that was begun reexecVariable.
	reexecVariable = "WAYSTATION_BEGUN_AGAIN"
)

// Patient has all threads of this process, and of those that it starts, woken up to
// a millisecond late, unless somebody chose something else for it (systemd's
// TimerSlackNSec=). A thread inherits that from the one that starts it, and Go has
// started some before the program begins: so the program is begun again, once, in
// the same process. Call it first of all, before anything is open.
func Patient() {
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
	// It returns only if it failed: then it is this thread alone that is patient.
	_ = syscall.Exec(program, os.Args, append(os.Environ(), reexecVariable+"=1"))
}
