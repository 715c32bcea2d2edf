//go:build !unix

package host

import "math"

// OpenFiles returns the limit on open files. No limit is known on this system.
func OpenFiles() int { return math.MaxInt32 }
