package fleet

import (
	"errors"
	"os"
	"syscall"
)

// CanPause reports whether processes can be paused on this system.
const CanPause = false

func suspend(*os.Process) error { return errors.ErrUnsupported }
func resume(*os.Process) error  { return errors.ErrUnsupported }

// terminate asks a node to drain, by closing its standard input.
func terminate(p *process) error { return p.stdin.Close() }

// ownProcessGroup keeps a terminal's Ctrl-C away from the node, so that the load test decides when
// the node stops.
func ownProcessGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
