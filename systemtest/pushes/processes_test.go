//go:build linux

package pushes

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
	"github.com/waystation/waystation/systemtest/production"
)

// TestMain lets the test binary run as a node. It also runs as the waystation program, unless -program names another binary.
func TestMain(m *testing.M) {
	production.RunIfNode()
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		program.Main()
	}
	testkit.Main(m)
}

// sandbox is the test's folder. Commands that run in it are isolated from the user's settings.
type sandbox string

func (s sandbox) path(name string) string { return filepath.Join(string(s), name) }

func (s sandbox) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = string(s), []string{"PATH=" + os.Getenv("PATH"), "HOME=" + string(s), "GIT_CONFIG_NOSYSTEM=1"}
	return cmd
}

// run returns a command's output without the final newline.
func (s sandbox) run(input []byte, name string, args ...string) (string, error) {
	cmd := s.command(name, args...)
	cmd.Stdin = bytes.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %q: %w: %s", name, args, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (s sandbox) must(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := s.run(nil, name, args...)
	testkit.NoError(t, err)
	return out
}

// killSender kills the process that the hook has started for the sandbox's outbox, and reports whether one ran.
func (s sandbox) killSender() (killed bool) {
	for _, path := range testkit.Must(filepath.Glob("/proc/[0-9]*/cmdline")) {
		line, _ := os.ReadFile(path) // the process may have ended
		if args := strings.Split(string(line), "\x00"); slices.Contains(args, "--background") && slices.Contains(args, s.path(outboxDir)) {
			killed = syscall.Kill(testkit.Must(strconv.Atoi(filepath.Base(filepath.Dir(path)))), syscall.SIGKILL) == nil || killed
		}
	}
	return killed
}
