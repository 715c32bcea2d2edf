package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// namespaceVariable is set in a process that RunInNamespace started.
const namespaceVariable = "WAYSTATION_LOADTEST_INSIDE"

// InNamespace reports whether RunInNamespace started this process.
func InNamespace() bool { return os.Getenv(namespaceVariable) != "" }

// ErrNoNamespace means that this user cannot create a network namespace.
var ErrNoNamespace = errors.New("no permission to create a network namespace")

// RunInNamespace runs this program again with args in a new network namespace, and returns its exit
// code. The test's network changes then cannot affect the machine. It returns ErrNoNamespace if the
// user lacks the rights, or, with withSites, cannot connect several sites.
func RunInNamespace(ctx context.Context, args []string, withSites bool, stdout, stderr io.Writer) (int, error) {
	if _, err := exec.LookPath("ip"); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrNoNamespace, err)
	}
	if withSites {
		if err := checkTaps(); err != nil {
			return 0, err
		}
	}
	self, err := os.Executable()
	if err != nil {
		return 0, fmt.Errorf("find this program: %w", err)
	}
	if err := probeNamespace(ctx); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrNoNamespace, err)
	}
	cmd := exec.Command(self, args...) //nolint:gosec // itself
	cmd.Env = append(os.Environ(), namespaceVariable+"=1")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = stdout, stderr, newNamespaceAttr()
	// The child stops when its standard input is closed, which also happens if this process dies.
	hold, err := cmd.StdinPipe()
	if err != nil {
		return 0, fmt.Errorf("start in network namespace: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start in network namespace: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = hold.Close() })()
	err = cmd.Wait()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return 0, fmt.Errorf("run in network namespace: %w", err)
	}
	return cmd.ProcessState.ExitCode(), nil
}

const probeTimeout = 5 * time.Second

// probeNamespace checks that links can be created in a new namespace. Some systems allow the
// namespace but no changes in it.
func probeNamespace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ip", "link", "add", bridgeOf(0), "type", "bridge")
	cmd.SysProcAttr = newNamespaceAttr()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// newNamespaceAttr starts a process in a new network namespace, inside a new user namespace unless
// the user is root.
func newNamespaceAttr() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if uid, gid := os.Geteuid(), os.Getegid(); uid != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: gid, Size: 1}}
	}
	return attr
}
