//go:build !linux

package alarm

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// Alarm is a one-shot timer. It is safe for concurrent use, but only one goroutine at a time may
// call Wait.
type Alarm struct {
	timer  *time.Timer
	closed chan struct{}
	once   sync.Once
}

// New returns an Alarm that is not set.
func New() (*Alarm, error) {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return &Alarm{timer: t, closed: make(chan struct{})}, nil
}

// Set makes the alarm fire once after d, or at once if d is not positive. It replaces the previous
// setting. It returns an error if the alarm is closed.
func (a *Alarm) Set(d time.Duration) error {
	select {
	case <-a.closed:
		return fmt.Errorf("set an alarm: %w", os.ErrClosed)
	default:
		a.timer.Reset(d)
		return nil
	}
}

// Wait blocks until the alarm fires. It returns at once if the alarm has fired since the last Set
// or Wait. It returns an error if the alarm is closed.
func (a *Alarm) Wait() error {
	select {
	case <-a.timer.C:
		return nil
	case <-a.closed:
		return fmt.Errorf("wait for an alarm: %w", os.ErrClosed)
	}
}

// Close releases the alarm and unblocks Wait.
func (a *Alarm) Close() error {
	err := os.ErrClosed
	a.once.Do(func() {
		a.timer.Stop()
		close(a.closed)
		err = nil
	})
	return err
}
