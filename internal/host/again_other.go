//go:build !unix

package host

import "errors"

// Again returns errors.ErrUnsupported on this system.
func Again() error { return errors.ErrUnsupported }
