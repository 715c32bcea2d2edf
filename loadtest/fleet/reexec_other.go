//go:build !linux

package fleet

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
)

// InNamespace always returns false on this system.
func InNamespace() bool { return false }

// ErrNoNamespace means that this user cannot create a network namespace.
var ErrNoNamespace = errors.New("this system has no network namespaces")

// RunInNamespace always returns ErrNoNamespace on this system.
func RunInNamespace(context.Context, []string, bool, io.Writer, io.Writer) (int, error) {
	return 0, ErrNoNamespace
}

// NewNetwork always returns ErrNoNamespace on this system.
func NewNetwork(string, Geography) (Network, error) { return nil, ErrNoNamespace }

func startIn(_ *os.File, cmd *exec.Cmd) error { return cmd.Start() }
