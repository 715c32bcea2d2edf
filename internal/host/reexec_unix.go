//go:build unix

package host

import (
	"os"
	"syscall"
)

// Reexec re-executes this program in the same process, with the same arguments and environment. Open
// files are closed and their locks released. It returns only on failure.
func Reexec() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}
