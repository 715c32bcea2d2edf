//go:build !unix

package host

import "errors"

// Reexec returns errors.ErrUnsupported on this system.
func Reexec() error { return errors.ErrUnsupported }
