package alarm

import (
	"cmp"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Alarm is a precise one-shot timer. It is safe for concurrent use, but only one goroutine at a
// time may call Wait.
type Alarm struct {
	file *os.File
	raw  syscall.RawConn
}

// New returns an Alarm that is not set. It uses a file descriptor until it is closed.
func New() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make an alarm: %w", err)
	}
	a := &Alarm{file: os.NewFile(uintptr(fd), "alarm")}
	if a.raw, err = a.file.SyscallConn(); err != nil {
		_ = a.file.Close()
		return nil, fmt.Errorf("make an alarm: %w", err)
	}
	return a, nil
}

// Set makes the alarm fire once after d, or at once if d is not positive. It replaces the previous
// setting. It returns an error if the alarm is closed.
func (a *Alarm) Set(d time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // 0 would disarm the timer
	var set error
	err := a.raw.Control(func(fd uintptr) { set = unix.TimerfdSettime(int(fd), 0, &spec, nil) })
	if err = cmp.Or(err, set); err != nil {
		return fmt.Errorf("set an alarm: %w", err)
	}
	return nil
}

// Wait blocks until the alarm fires. It returns at once if the alarm has fired since the last Set
// or Wait. It returns an error if the alarm is closed.
func (a *Alarm) Wait() error {
	var rings [8]byte
	if _, err := a.file.Read(rings[:]); err != nil {
		return fmt.Errorf("wait for an alarm: %w", err)
	}
	return nil
}

// Close releases the alarm and unblocks Wait.
func (a *Alarm) Close() error { return a.file.Close() } //nolint:wrapcheck // a file's error names it
