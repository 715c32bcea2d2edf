//go:build !unix

package host

import "time"

// CPUTime returns 0, because the CPU time is unknown on this system.
func CPUTime() time.Duration { return 0 }
