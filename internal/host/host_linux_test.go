package host

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
)

// child makes the test binary print the effects of RaiseTimerSlack.
const child = "WAYSTATION_TEST_PATIENT"

func TestMain(m *testing.M) {
	if os.Getenv(child) != "" {
		RaiseTimerSlack()
		printSlack()
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

// printSlack prints the process id, the arguments, whether reexecVariable is still set, and each
// thread's slack in nanoseconds.
func printSlack() {
	_, marked := os.LookupEnv(reexecVariable)
	fmt.Println(os.Getpid(), os.Args[1:], marked)
	threads, err := filepath.Glob("/proc/self/task/*")
	if err != nil {
		panic(err)
	}
	for _, thread := range threads {
		slack, err := os.ReadFile(filepath.Join("/proc", filepath.Base(thread), "timerslack_ns"))
		if errors.Is(err, unix.EPERM) { // without privileges a thread can read only its own slack
			continue
		}
		if err != nil {
			panic(err)
		}
		fmt.Println(strings.TrimSpace(string(slack)))
	}
}

func TestPatient(t *testing.T) {
	for _, c := range []struct {
		name        string
		given, want int
	}{
		{"nothing chosen", int(defaultTimerSlack), int(timerSlack)},
		{"chosen by who started it", 70_000, 70_000},
	} {
		t.Run(c.name, func(t *testing.T) {
			// Threads inherit it from the one that starts them.
			runtime.LockOSThread()
			before, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
			if err != nil {
				t.Fatal(err)
			}
			if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(c.given), 0, 0, 0); err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(before), 0, 0, 0); err != nil {
					t.Error(err)
				}
				runtime.UnlockOSThread()
			}()

			command := exec.Command(os.Args[0], "-one", "two words")
			command.Env = append(os.Environ(), child+"=1")
			command.Stderr = os.Stderr
			out, err := command.Output()
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if want := fmt.Sprint(command.Process.Pid, " [-one two words] false"); lines[0] != want {
				t.Errorf("began again as %q, want %q", lines[0], want)
			}
			if len(lines) < 2 {
				t.Fatal("no thread's slack is known")
			}
			for _, line := range lines[1:] {
				if line != strconv.Itoa(c.want) {
					t.Errorf("a thread's slack is %s ns, want %d", line, c.want)
				}
			}
		})
	}
}
