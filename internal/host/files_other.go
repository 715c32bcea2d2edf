//go:build !unix

package host

import "math"

// OpenFileLimit returns the limit on open files. No limit is known on this system.
func OpenFileLimit() int { return math.MaxInt32 }
