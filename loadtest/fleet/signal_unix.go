//go:build !windows

package fleet

import (
	"os"
	"syscall"
)

// CanPause reports whether processes can be paused on this system.
const CanPause = true

func suspend(p *os.Process) error { return p.Signal(syscall.SIGSTOP) }
func resume(p *os.Process) error  { return p.Signal(syscall.SIGCONT) }

// terminate asks a node to drain.
func terminate(p *process) error { return p.cmd.Process.Signal(syscall.SIGTERM) }

// ownProcessGroup keeps a terminal's Ctrl-C away from the node, so that the load test decides when
// the node stops.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
