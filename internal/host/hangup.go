package host

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	terminalPollInterval = 250 * time.Millisecond
	// hangupWindow is the longest expected time between the closing of a terminal and the resulting SIGHUP. Either event may be noticed first.
	hangupWindow = 2 * time.Second
)

// Hangups distinguishes the two meanings of SIGHUP. If the terminal has closed, the signal is turned into a
// SIGTERM. A SIGHUP from any other sender, such as a renewal hook or logrotate, does not end the process.
type Hangups struct {
	// C receives a value after each SIGHUP. Further signals are dropped until that value has been read.
	C <-chan struct{}
	// Stop restores the signal's earlier handling. It may be called twice.
	Stop func()
}

// WatchHangups handles SIGHUP until Hangups.Stop is called.
func WatchHangups() Hangups {
	attached := !signal.Ignored(syscall.SIGHUP) && hasTerminal() // under nohup, closing the terminal must not stop the process
	signals, notify := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchHangups(ctx, signals, notify, attached) })
	return Hangups{notify, func() {
		signal.Stop(signals)
		cancel()
		watcher.Wait()
	}}
}

// watchHangups turns a SIGHUP into a SIGTERM if the terminal closed at about the same time. It polls to learn when the
// terminal closed, because a terminal can close without a signal, as after `disown`.
func watchHangups(ctx context.Context, signals <-chan os.Signal, notify chan<- struct{}, attached bool) {
	var signalledAt, closedAt time.Time
	for {
		var poll <-chan time.Time
		if attached {
			poll = time.After(terminalPollInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-poll:
		case <-signals:
			signalledAt = time.Now()
			cadence.Wake(notify)
		}
		if attached && !hasTerminal() {
			attached, closedAt = false, time.Now()
		}
		if !closedAt.IsZero() && closedAt.Sub(signalledAt).Abs() < hangupWindow {
			closedAt = time.Time{} // send only one SIGTERM, because a second would abort the graceful shutdown
			if self, err := os.FindProcess(os.Getpid()); err == nil {
				_ = self.Signal(syscall.SIGTERM)
			}
		}
	}
}

// hasTerminal reports whether the process has a controlling terminal.
func hasTerminal() bool {
	tty, err := os.OpenFile("/dev/tty", os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err == nil {
		_ = tty.Close()
	}
	return err == nil || errors.Is(err, syscall.EMFILE) // if the process has run out of file descriptors, assume that the terminal still exists
}
