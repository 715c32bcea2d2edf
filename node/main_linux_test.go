package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/waystation/waystation/internal/version"
)

// asProgram is the variable that makes the test binary run main.
const asProgram = "WAYSTATION_TEST_MAIN"

// defaultTimerSlack is the kernel's default, in nanoseconds. A node leaves any other value alone.
const defaultTimerSlack = 50_000

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		fmt.Println("started")
		main()
	}
	os.Exit(m.Run())
}

// A node executes itself again to raise its timer slack; a command does not. Both exit with the command line's code.
func TestOnlyANodeStartsTwice(t *testing.T) {
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack != defaultTimerSlack {
		t.Skipf("the timer slack is %d, %v", slack, err)
	}
	for _, x := range []struct {
		arg, says    string
		starts, code int
	}{{"version", "waystation " + version.String(), 1, 0}, {"--partitions=many", "want a whole number", 2, 2}} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], x.arg)
		cmd.Env = []string{asProgram + "=1"}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != x.code || strings.Count(string(out), "started\n") != x.starts || !strings.Contains(string(out), x.says) {
			t.Errorf("%s: %v: %s", x.arg, err, out)
		}
	}
}

// The flag library would print its own help to the process's standard error.
func TestHelpIsPrintedOnlyToStandardOutput(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"status", "--help"}} {
		var errs strings.Builder
		cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
		cmd.Env, cmd.Stderr = []string{asProgram + "=1"}, &errs
		if out, err := cmd.Output(); err != nil || !strings.Contains(string(out), "Usage: waystation") || strings.Contains(errs.String(), "Usage") {
			t.Errorf("%q: %v: %s", args, err, errs.String())
		}
	}
}
