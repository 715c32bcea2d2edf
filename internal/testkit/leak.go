package testkit

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// exitTimeout is how long goroutines may take to exit. Memberlist's goroutines exit within one probe interval
// after shutdown, and that interval grows up to eightfold on a busy machine.
const exitTimeout = 30 * time.Second

// Main runs the tests, fails if they leak goroutines, and exits. A TestMain needs nothing else.
func Main(m *testing.M) { os.Exit(RunTests(m)) }

// RunTests runs the tests, then the cleanup functions, and then checks for leaked goroutines. It returns the exit code.
func RunTests(m *testing.M, cleanups ...func()) int {
	code := m.Run()
	for _, cleanup := range cleanups {
		cleanup()
	}
	if code != 0 {
		return code
	}
	if err := waitForGoroutines(time.Now().Add(exitTimeout)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// waitForGoroutines polls until no goroutine is left or the deadline passes. Each poll takes about
// half a second.
func waitForGoroutines(until time.Time) error {
	for {
		err := goleak.Find()
		if err == nil || time.Now().After(until) {
			return err
		}
	}
}
