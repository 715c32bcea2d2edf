package host

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// Detach runs cmd without this process's console, so that Ctrl-C does not reach it.
func Detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
}

// CloseInheritedFiles does nothing, because on Windows a child gets only the files that are passed to it.
func CloseInheritedFiles() {}
