//go:build !unix

package host

import (
	"errors"
	"math"
	"time"
)

// CPUTime returns 0, because the CPU time is unknown on this system.
func CPUTime() time.Duration { return 0 }

// OpenFileLimit returns the limit on open files. No limit is known on this system.
func OpenFileLimit() int { return math.MaxInt32 }

// Reexec returns errors.ErrUnsupported on this system.
func Reexec() error { return errors.ErrUnsupported }

// CreatePrivateFiles does nothing, because new files inherit their folder's permissions on this system.
func CreatePrivateFiles() {}
