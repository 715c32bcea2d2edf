//go:build unix

package outbox

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/waystation/waystation/internal/host"
)

// lockDescriptor is the file descriptor under which a child process receives exec.Cmd.ExtraFiles[0].
const lockDescriptor = 3

// detach runs cmd in its own session, and passes it the sender's lock. The lock stays held during the handover, so
// concurrent callers start only one process.
func detach(cmd *exec.Cmd, lock *os.File) {
	host.Detach(cmd)
	cmd.Dir, cmd.ExtraFiles = "/", []*os.File{lock}
	// The child must not get this process's inherited descriptors. If it held a pipe open, the pipe's reader would block until the child exits.
	for _, fd := range host.InheritedFiles() {
		syscall.CloseOnExec(fd)
	}
}

// inheritedLock returns the lock that detach has passed to this process, or nil.
func (o *Outbox) inheritedLock() *os.File {
	var passed, own syscall.Stat_t
	if syscall.Fstat(lockDescriptor, &passed) != nil || syscall.Stat(o.path(lockFile), &own) != nil || passed.Dev != own.Dev || passed.Ino != own.Ino {
		return nil
	}
	return os.NewFile(lockDescriptor, o.path(lockFile))
}
