package outbox

import (
	"os"
	"os/exec"

	"github.com/waystation/waystation/internal/filelock"
	"github.com/waystation/waystation/internal/host"
)

// detach separates cmd from the console. On Windows a child cannot inherit a lock, so the new process must acquire the lock itself.
func detach(cmd *exec.Cmd, lock *os.File) {
	filelock.Unlock(lock)
	host.Detach(cmd)
	cmd.Dir = os.TempDir()
}

func (*Outbox) inheritedLock() *os.File { return nil }
