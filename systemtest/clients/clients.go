// Package clients lets `go test` run the tests of the Python and the TypeScript client, and of the console. Each suite
// has its own subpackage, so that the go command's summary shows which suite was skipped.
package clients

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
	"github.com/waystation/waystation/systemtest/production"
)

// required is the name of an environment variable. If the variable is set, a missing interpreter or browser fails the tests instead of skipping them.
const required = "REQUIRE_CLIENT_TESTS"

// Language is a client that is not written in Go.
type Language struct {
	Name string
	Find func(context.Context) (*clientenv.Env, error)
}

// Main is the TestMain of a language's package. When started without the flags of `go test`, the test binary acts as the waystation
// program. This avoids linking a second binary. It also ensures that a change to the node invalidates cached test results.
func (l Language) Main(m *testing.M) {
	production.RunIfNode()
	if !slices.ContainsFunc(os.Args[1:], func(arg string) bool { return strings.HasPrefix(arg, "-test.") }) {
		program.Main()
	}
	if _, err := l.Find(context.Background()); errors.Is(err, clientenv.ErrMissing) {
		if os.Getenv(required) != "" {
			fmt.Printf("the tests of the %s client cannot run, and %s is set: %v\n", l.Name, required, err)
			os.Exit(1)
		}
		l.announceSkip(err)
		return // skip m.Run, so that the go command does not cache the result
	}
	_ = os.Unsetenv("PYTHONDONTWRITEBYTECODE") // or each of the many Python processes compiles all that it imports
	testkit.Main(m)
}

// announceSkip makes a skipped suite visible, although `go test ./...` hides the output of passing packages. It prints a warning,
// so that the go command marks the package with "[no tests to run]". It also writes the reason straight to the terminal.
func (l Language) announceSkip(why error) {
	notice := fmt.Sprintf("SKIPPED: the tests of the %s client: %v\n", l.Name, why)
	fmt.Print(notice, "testing: warning: no tests to run\n")
	if terminal, err := os.OpenFile("/dev/tty", os.O_WRONLY, 0); err == nil {
		_, _ = terminal.WriteString(notice)
		_ = terminal.Close()
	}
}

// Install installs the client. It also lists the client's source files, so that changing one invalidates the cached test result.
func (l Language) Install(t *testing.T) *clientenv.Env {
	t.Helper()
	env, err := l.Find(t.Context())
	testkit.NoError(t, err)
	testkit.NoError(t, env.Install(t.Context()))
	for _, dir := range []string{env.Dir, filepath.Join(env.Root, "client", "conformance"), filepath.Join(env.Root, "docs"), filepath.Join(env.Root, "messages")} {
		testkit.NoError(t, filepath.WalkDir(dir, skipGenerated))
	}
	return env
}

// skipGenerated is a WalkDir callback that skips generated folders. The walk lists the other folders, so a change to their files
// invalidates the go command's cached test result.
func skipGenerated(_ string, entry fs.DirEntry, err error) error {
	if err == nil && entry.IsDir() && (entry.Name()[0] == '.' || slices.Contains([]string{"node_modules", "dist", "build", "__pycache__"}, entry.Name())) {
		return fs.SkipDir
	}
	return err
}

// RunSuite runs a client's test suite in its folder. The suite uses this binary as the waystation program, and gets its clusters from a production.Service.
func RunSuite(t *testing.T, env *clientenv.Env, command ...string) {
	t.Helper()
	self, err := os.Executable()
	testkit.NoError(t, err)
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok { // stop a hanging suite before the test's deadline, so that its output is still shown
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-15*time.Second))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Dir, cmd.WaitDelay = env.Dir, 10*time.Second
	// The user's own address or key must not reach the tests.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WAYSTATION_") })
	cmd.Env = append(cmd.Env, "WAYSTATION_BIN="+self)
	if long := os.Getenv("WAYSTATION_LONG_TESTS"); long != "" {
		cmd.Env = append(cmd.Env, "WAYSTATION_LONG_TESTS="+long)
	}
	clusters := testkit.Must(production.Serve(ctx, t.TempDir()))
	defer clusters.Stop()
	for name, value := range clusters.Variables() {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	t.Logf("%s\n%s", strings.Join(command, " "), out)
	testkit.NoError(t, err)
}
